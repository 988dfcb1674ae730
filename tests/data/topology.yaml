---
# Source: shop/templates/empty.yaml
---
apiVersion: rabbitmq.com/v1beta1
kind: Queue
metadata:
  name: invoices
spec:
  name: invoices
  durable: true
  arguments:
    x-dead-letter-exchange: dead
    x-message-ttl: 8.64e+07
  rabbitmqClusterReference: {name: mq}
---
apiVersion: rabbitmq.com/v1beta1
kind: Queue
metadata: {name: parked, namespace: shop}
spec: {name: parked, durable: true, rabbitmqClusterReference: {name: mq}}
---
apiVersion: rabbitmq.com/v1beta1
kind: Exchange
metadata: {name: dead}
spec: {name: dead, durable: true, rabbitmqClusterReference: {name: mq}}
---
apiVersion: rabbitmq.com/v1beta1
kind: Binding
metadata: {name: parked}
spec:
  source: dead
  destination: parked
  destinationType: queue
  routingKey: invoices
  rabbitmqClusterReference: {name: mq}
---
apiVersion: sqs.services.k8s.aws/v1alpha1
kind: Queue
metadata: {name: other}
---
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: not-a-real-secret}
---
apiVersion: rabbitmq.com/v1beta1
kind: RabbitmqCluster
metadata: {name: mq}
spec:
  image: rabbitmq:4.2.9-management
  rabbitmq:
    additionalConfig: default_pass = not-a-real-secret
