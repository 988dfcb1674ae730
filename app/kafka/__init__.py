"""Event delivery through Kafka. Debezium reads events from PostgreSQL, and events-worker processes them."""
