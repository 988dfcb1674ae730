# SeaweedFS provides S3 storage for backups. It is not part of any stack, so its data outlives the stack.
apiVersion: v1
kind: Namespace
metadata:
  name: s3
---
apiVersion: v1
kind: Secret
metadata:
  name: s3
  namespace: s3
stringData:
  AWS_ACCESS_KEY_ID: "${access_key_id}"
  AWS_SECRET_ACCESS_KEY: "${secret_access_key}"
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: s3
  namespace: s3
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: gp3
  resources:
    requests: {storage: 10Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: s3
  namespace: s3
  labels: &labels
    app: s3
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: s3
          image: ${seaweedfs}
          imagePullPolicy: Never
          args:
            - server
            - -dir=/data
            # The master, volume server and filer have no authentication, so only the S3 gateway is exposed.
            - -ip=127.0.0.1
            - -s3
            - -s3.ip.bind=0.0.0.0
            - -s3.port.iceberg=0
            - -master.telemetry=false
            - -master.volumeSizeLimitMB=256
            - -volume.max=40
            - -volume.preStopSeconds=0
          envFrom:
            - secretRef: {name: s3}
          ports:
            - {name: s3, containerPort: 8333}
          resources:
            requests: {cpu: 20m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          startupProbe:
            tcpSocket: {port: s3}
            periodSeconds: 1
            failureThreshold: 120
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: s3}
        - name: tmp
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: s3
  namespace: s3
spec:
  selector:
    app: s3
  ports:
    - {name: s3, port: 8333, targetPort: s3}
