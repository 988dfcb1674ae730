# Covers items 1 to 3 of docs/reference/api.md#requirements-for-your-own-gateway.
# This example follows the Envoy Gateway documentation and has not been tested with this stack.
#
# The Gateway API has no fields for tokens, so Envoy Gateway's SecurityPolicy adds the checks to one route.
# The other route allows only GET. Both attach only to the HTTPS listener, so tokens are not accepted over plain HTTP.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: eco2-ask, namespace: scan}
spec:
  parentRefs: [{name: public, namespace: envoy-gateway-system, sectionName: https}]
  rules:
    - matches: [{method: POST}, {method: GET, path: {type: PathPrefix, value: /me}}, {method: DELETE}]
      backendRefs: [{name: scan-api, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: eco2-read, namespace: scan}
spec:
  parentRefs: [{name: public, namespace: envoy-gateway-system, sectionName: https}]
  rules:
    - matches: [{method: GET}]
      filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [X-User-ID]}}]
      backendRefs: [{name: scan-api, port: 80}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: eco2-ask, namespace: scan}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: eco2-ask}]
  jwt:
    providers:
      - name: issuer
        issuer: https://issuer.example
        audiences: [eco2]
        remoteJWKS: {uri: https://issuer.example/jwks.json}
        extractFrom: {headers: [{name: Authorization, valuePrefix: "Bearer "}]}
  extAuth:
    headersToExtAuth: [authorization]
    grpc: {backendRefs: [{name: authz, namespace: auth, port: 50052}]}
---
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: {name: eco2-ask, namespace: auth}
spec:
  from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: scan}]
  to: [{group: "", kind: Service, name: authz}]
