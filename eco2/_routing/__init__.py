"""A model of RabbitMQ's routing, and the mistakes that it reveals. It knows neither Pulumi nor Kubernetes.

tests/containers/test_routing_model.py compares it with a real broker.
"""
