"""The services' AMQP layer: connections, publishing with confirms, and task messages."""
