# The parts of release 1.20.1 that the stack reads or changes.
apiVersion: apps/v1
kind: Deployment
metadata: {name: messaging-topology-operator, namespace: rabbitmq-system}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: messaging-topology-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: messaging-topology-operator}
    spec:
      serviceAccountName: messaging-topology-operator
      containers:
        - name: manager
          image: ghcr.io/rabbitmq/messaging-topology-operator:1.20.1
          command: [/manager]
          args: ["--metrics-bind-address=:8443", --metrics-secure, --metrics-cert-path=/certs/metrics, --leader-elect]
          ports: [{name: webhook-server, containerPort: 9443}]
          readinessProbe: {httpGet: {path: /readyz, port: 8081}}
          livenessProbe: {httpGet: {path: /healthz, port: 8081}}
          resources:
            limits: {cpu: 500m, memory: 512Mi}
            requests: {cpu: 300m, memory: 128Mi}
          volumeMounts:
            - {name: cert, mountPath: /certs/webhooks}
            - {name: metrics-certs, mountPath: /certs/metrics}
      volumes:
        - {name: cert, secret: {secretName: webhook-server-cert}}
        - {name: metrics-certs, secret: {secretName: metrics-server-cert}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: messaging-topology-operator, namespace: rabbitmq-system}
---
apiVersion: v1
kind: Service
metadata: {name: messaging-topology-webhook-service, namespace: rabbitmq-system}
spec:
  ports: [{port: 443, targetPort: 9443}]
  selector: {app.kubernetes.io/name: messaging-topology-operator}
---
apiVersion: v1
kind: Service
metadata: {name: messaging-topology-controller-metrics-service, namespace: rabbitmq-system}
spec:
  ports: [{port: 8443, targetPort: 8443}]
  selector: {app.kubernetes.io/name: messaging-topology-operator}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: messaging-topology-selfsigned-issuer, namespace: rabbitmq-system}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: messaging-topology-serving-cert, namespace: rabbitmq-system}
spec:
  secretName: webhook-server-cert
  dnsNames: [messaging-topology-webhook-service.rabbitmq-system.svc]
  issuerRef: {kind: Issuer, name: messaging-topology-selfsigned-issuer}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: messaging-topology-metrics-certs, namespace: rabbitmq-system}
spec:
  secretName: metrics-server-cert
  dnsNames: [messaging-topology-controller-metrics-service.rabbitmq-system.svc]
  issuerRef: {kind: Issuer, name: messaging-topology-selfsigned-issuer}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: messaging-topology-validating-webhook-configuration}
webhooks: []
