"""A model of RabbitMQ's routing, and the mistakes that it reveals. It knows neither Pulumi nor Kubernetes.

The package also holds the parsers of versions and quantities, because the policy pack may import nothing else.
tests/containers/test_routing_model.py compares the model with a real broker.
"""
