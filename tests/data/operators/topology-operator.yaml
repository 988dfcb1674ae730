apiVersion: v1
kind: Namespace
metadata:
  name: rabbitmq-system
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: messaging-topology-operator
  namespace: rabbitmq-system
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: messaging-topology-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: messaging-topology-operator}
    spec:
      containers:
        - name: manager
          image: rabbitmqoperator/messaging-topology-operator:1.16.0
          imagePullPolicy: Always
          command: [/manager]
          env:
            - name: OPERATOR_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          ports: [{containerPort: 9443, name: webhook-server, protocol: TCP}]
          resources:
            limits: {cpu: 300m, memory: 500Mi}
            requests: {cpu: 100m, memory: 100Mi}
          volumeMounts:
            - {mountPath: /tmp/k8s-webhook-server/serving-certs, name: cert, readOnly: true}
      serviceAccountName: messaging-topology-operator
      volumes:
        - name: cert
          secret: {defaultMode: 420, secretName: webhook-server-cert}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: messaging-topology-operator
  namespace: rabbitmq-system
---
apiVersion: v1
kind: Service
metadata:
  name: webhook-service
  namespace: rabbitmq-system
spec:
  ports: [{port: 443, targetPort: 9443}]
  selector: {app.kubernetes.io/name: messaging-topology-operator}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: serving-cert
  namespace: rabbitmq-system
spec:
  secretName: webhook-server-cert
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: selfsigned-issuer
  namespace: rabbitmq-system
spec:
  selfSigned: {}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: topology.rabbitmq.com
webhooks: []
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: queues.rabbitmq.com
spec:
  group: rabbitmq.com
  names: {kind: Queue, plural: queues}
  scope: Namespaced
  versions: []
