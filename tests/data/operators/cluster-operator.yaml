apiVersion: v1
kind: Namespace
metadata:
  name: rabbitmq-system
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rabbitmq-cluster-operator
  namespace: rabbitmq-system
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: rabbitmq-cluster-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: rabbitmq-cluster-operator}
    spec:
      containers:
        - name: operator
          image: rabbitmqoperator/cluster-operator:2.16.0
          command: [/manager]
          env:
            - name: OPERATOR_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          ports: [{containerPort: 9782, name: metrics, protocol: TCP}]
          resources:
            limits: {cpu: 200m, memory: 500Mi}
            requests: {cpu: 200m, memory: 500Mi}
      serviceAccountName: rabbitmq-cluster-operator
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: rabbitmq-cluster-operator
  namespace: rabbitmq-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: rabbitmq-cluster-operator-role
rules:
  - apiGroups: [rabbitmq.com]
    resources: [rabbitmqclusters]
    verbs: [get, list, watch, update]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rabbitmqclusters.rabbitmq.com
spec:
  group: rabbitmq.com
  names: {kind: RabbitmqCluster, plural: rabbitmqclusters}
  scope: Namespaced
  versions: []
