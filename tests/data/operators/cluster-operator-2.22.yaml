# The parts of release 2.22.3 that the stack reads or changes.
apiVersion: apps/v1
kind: Deployment
metadata: {name: rabbitmq-cluster-operator, namespace: rabbitmq-system}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: rabbitmq-cluster-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: rabbitmq-cluster-operator}
    spec:
      serviceAccountName: rabbitmq-cluster-operator
      containers:
        - name: operator
          image: ghcr.io/rabbitmq/cluster-operator:2.22.3
          command: [/manager]
          ports:
            - {name: metrics, containerPort: 8080}
            - {name: webhook-server, containerPort: 9443}
          readinessProbe: {httpGet: {path: /readyz, port: 8081}}
          livenessProbe: {httpGet: {path: /healthz, port: 8081}}
          resources:
            limits: {cpu: 200m, memory: 500Mi}
            requests: {cpu: 200m, memory: 500Mi}
          volumeMounts:
            - {name: webhook-certs, mountPath: /tmp/k8s-webhook-server/serving-certs}
      volumes:
        - {name: webhook-certs, secret: {secretName: cluster-operator-webhook-server-cert}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: rabbitmq-cluster-operator, namespace: rabbitmq-system}
---
apiVersion: v1
kind: Service
metadata: {name: cluster-operator-webhook-service, namespace: rabbitmq-system}
spec:
  ports: [{port: 443, targetPort: 9443}]
  selector: {app.kubernetes.io/name: rabbitmq-cluster-operator}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: selfsigned-issuer, namespace: rabbitmq-system}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: cluster-operator-serving-cert, namespace: rabbitmq-system}
spec:
  secretName: cluster-operator-webhook-server-cert
  dnsNames: [cluster-operator-webhook-service.rabbitmq-system.svc]
  issuerRef: {kind: Issuer, name: selfsigned-issuer}
---
# No pod mounts this one.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: metrics-certs, namespace: rabbitmq-system}
spec:
  secretName: metrics-server-cert
  dnsNames: [placeholder.svc]
  issuerRef: {kind: Issuer, name: selfsigned-issuer}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: cluster-operator-mutating-webhook-configuration}
webhooks: []
