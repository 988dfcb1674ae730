"""A consumer and a publisher that use only pika, a RabbitMQ client."""
