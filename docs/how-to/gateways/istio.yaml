# Covers items 1 to 3 of docs/reference/api.md#requirements-for-your-own-gateway.
# This example follows the Istio documentation and has not been tested with this stack.
#
# First, register authz in the mesh configuration:
#
#   extensionProviders:
#     - name: eco2-authz
#       envoyExtAuthzGrpc: {service: authz.auth.svc.cluster.local, port: 50052, timeout: 0.5s}
#
# Then apply these objects in the namespace of the ingress gateway. They assume a Gateway named `public`.
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: eco2}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  jwtRules:
    - issuer: https://issuer.example
      audiences: [eco2]
      jwksUri: https://issuer.example/jwks.json
      fromHeaders: [{name: Authorization, prefix: "Bearer "}]
      forwardOriginalToken: true
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: eco2-needs-token}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: DENY
  rules:
    - from: [{source: {notRequestPrincipals: ["*"]}}]
      to:
        - operation: {hosts: [eco2.example.com, "eco2.example.com:*"], notMethods: [GET, HEAD, OPTIONS]}
        - operation: {hosts: [eco2.example.com, "eco2.example.com:*"], paths: [/me, /me/*], notMethods: [OPTIONS]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: eco2-authz}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: CUSTOM
  provider: {name: eco2-authz}
  rules:
    - to:
        - operation: {hosts: [eco2.example.com, "eco2.example.com:*"], notMethods: [GET, HEAD, OPTIONS]}
        - operation: {hosts: [eco2.example.com, "eco2.example.com:*"], paths: [/me, /me/*], notMethods: [OPTIONS]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: eco2}
spec:
  hosts: [eco2.example.com]
  gateways: [public]
  http:
    - match: [{method: {exact: POST}}, {uri: {exact: /me}}, {uri: {prefix: /me/}}]
      route: [{destination: {host: scan-api.scan.svc.cluster.local}}]
    - headers: {request: {remove: [x-user-id]}}
      route: [{destination: {host: scan-api.scan.svc.cluster.local}}]
