---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: prometheuses.monitoring.coreos.com
spec:
  group: monitoring.coreos.com
  names: {kind: Prometheus, plural: prometheuses}
  scope: Namespaced
  versions:
    - name: v1
      schema:
        openAPIV3Schema:
          description: A Prometheus.
          type: object
          properties:
            spec:
              description: What is wanted.
              type: object
              properties:
                description:
                  description: A property that has this name.
                  type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: alertmanagers.monitoring.coreos.com
spec:
  group: monitoring.coreos.com
  names: {kind: Alertmanager, plural: alertmanagers}
  scope: Namespaced
  versions:
    - name: v1
      schema:
        openAPIV3Schema:
          type: object
          properties:
            matchType: {type: string, enum: [!!str "!=", =]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: prometheus-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: prometheus-operator
subjects:
- kind: ServiceAccount
  name: prometheus-operator
  namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: prometheus-operator
rules:
  - apiGroups: [monitoring.coreos.com]
    resources: [prometheuses]
    verbs: ['*']
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: prometheus-operator
  namespace: default
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/component: controller, app.kubernetes.io/name: prometheus-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/component: controller, app.kubernetes.io/name: prometheus-operator}
    spec:
      automountServiceAccountToken: true
      containers:
        - name: prometheus-operator
          image: quay.io/prometheus-operator/prometheus-operator:v0.85.0
          args:
            - --kubelet-service=kube-system/kubelet
            - --prometheus-config-reloader=quay.io/prometheus-operator/prometheus-config-reloader:v0.85.0
            - --kubelet-endpoints=true
            - --kubelet-endpointslice=false
          env: [{name: GOGC, value: "30"}]
          ports: [{containerPort: 8080, name: http}]
          resources:
            limits: {cpu: 200m, memory: 200Mi}
            requests: {cpu: 100m, memory: 100Mi}
      nodeSelector: {kubernetes.io/os: linux}
      serviceAccountName: prometheus-operator
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  name: prometheus-operator
  namespace: default
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/component: controller, app.kubernetes.io/name: prometheus-operator}
  name: prometheus-operator
  namespace: default
spec:
  clusterIP: None
  ports: [{name: http, port: 8080, targetPort: http}]
  selector: {app.kubernetes.io/component: controller, app.kubernetes.io/name: prometheus-operator}
