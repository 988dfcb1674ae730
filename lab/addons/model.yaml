apiVersion: v1
kind: Namespace
metadata:
  name: model
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: model
  namespace: model
  labels: &labels
    app: model
spec:
  replicas: 1
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      # Otherwise, the Service `model` would set MODEL_PORT.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: model
          image: ${model}
          imagePullPolicy: Never
          ports:
            - {name: http, containerPort: 8000}
          resources:
            requests: {cpu: 50m, memory: 96Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # No readiness probe: an external model would stay reachable while this machine is busy.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            failureThreshold: 60
---
apiVersion: v1
kind: Service
metadata:
  name: model
  namespace: model
spec:
  selector:
    app: model
  ports:
    - {name: http, port: 8000, targetPort: http}
