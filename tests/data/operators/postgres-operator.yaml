# A shortened version of CloudNativePG's released manifest.
apiVersion: v1
kind: Namespace
metadata: {name: cnpg-system}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: clusters.postgresql.cnpg.io}
spec:
  group: postgresql.cnpg.io
  names: {kind: Cluster, plural: clusters}
  scope: Namespaced
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: cnpg-manager, namespace: cnpg-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: cnpg-manager}
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: cnpg-viewer-role}
rules:
  - apiGroups: [postgresql.cnpg.io]
    resources: ["*"]
    verbs: [get, list, watch]
---
apiVersion: v1
kind: Service
metadata: {name: cnpg-webhook-service, namespace: cnpg-system}
spec:
  ports: [{port: 443, targetPort: 9443}]
  selector: {app.kubernetes.io/name: cloudnative-pg}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cnpg-controller-manager, namespace: cnpg-system}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cloudnative-pg}
  template:
    metadata:
      labels: {app.kubernetes.io/name: cloudnative-pg}
    spec:
      serviceAccountName: cnpg-manager
      containers:
        - name: manager
          image: ghcr.io/cloudnative-pg/cloudnative-pg:1.31.0
          env: [{name: OPERATOR_IMAGE_NAME, value: "ghcr.io/cloudnative-pg/cloudnative-pg:1.31.0"}]
          ports:
            - {name: metrics, containerPort: 8080}
            - {name: webhook-server, containerPort: 9443}
          startupProbe: {httpGet: {path: /readyz, port: 9443, scheme: HTTPS}}
          readinessProbe: {httpGet: {path: /readyz, port: 9443, scheme: HTTPS}}
          livenessProbe: {httpGet: {path: /readyz, port: 9443, scheme: HTTPS}}
          resources:
            requests: {cpu: 100m, memory: 100Mi}
            limits: {cpu: 100m, memory: 200Mi}
