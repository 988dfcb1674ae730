"""Kafka as the event bus."""
