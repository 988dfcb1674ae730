"""Generates Envoy's configuration, for Compose and Kubernetes alike. It does not depend on the application's code.

Field reference: https://www.envoyproxy.io/docs/envoy/latest/api-v3/api
"""
