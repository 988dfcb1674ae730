name: eco2
description: Message-driven waste advice on Kubernetes - RabbitmqCluster, quorum queues, Celery workers, Redis, API
main: stacks
runtime:
  name: python
  options:
    toolchain: pip
    # `pulumi install` installs stacks/requirements.txt into it; `make` installs the lock files.
    virtualenv: .venv

# All settings and their defaults. infra/config/settings.py reads them, and each stack file holds its overrides.
# A setting without a default is required: pulumi config set [--secret] <key> <value>
# A setting whose name ends in Cidrs takes comma-separated CIDR ranges.
# After you edit this section, run `make settings`. Each comment that follows a blank line becomes a heading there.
config:
  # Provider options for every stack. Secrets are updated in place, because a replaced Secret is briefly missing.
  # With enablePatchForce (plugin 4.29 or later), updating an object overwrites manual changes to its fields.
  # See docs/how-to/operations.md. Upserts let stacks share operators; see docs/how-to/several-stacks.md.
  kubernetes:upsertExistingObjects:
    value: "true"
  kubernetes:enableSecretMutable:
    value: "true"
  kubernetes:enableConfigMapMutable:
    value: "true"
  kubernetes:enablePatchForce:
    value: "true"

  # images
  appImage:
    type: string
    description: Image of the application's services, with a tag or digest.
  gatewayImage:
    type: string
    default: envoyproxy/envoy:distroless-v1.40.2@sha256:09ca6f2140a61ad8df11779a4a30d52b48433d444466328494f9188c9c35eded
    description: Envoy image for the gateway.
  rabbitmqImage:
    type: string
    default: ""
    description: >-
      RabbitMQ image. If empty, a new broker gets the newest release, and a deployed one keeps its series. See
      docs/how-to/upgrade.md.
  redisImage:
    type: string
    default: redis:8.2.13
    description: Redis image.
  postgresImage:
    type: string
    default: postgres:17.12
    description: Image of the single PostgreSQL server, version 17 or later.
    # From version 17 on, the sort order does not depend on the image's C library.
  postgresClusterImage:
    type: string
    default: ghcr.io/cloudnative-pg/postgresql:17.12-system-trixie
    description: PostgreSQL image for `highAvailability`. It must be built for CloudNativePG and include Barman Cloud.
    # A tag that does not start with a version is treated as version 17.
  postgresOperatorImage:
    type: string
    default: ""
    description: Overrides the image in CloudNativePG's manifest.
  kafkaConnectImage:
    type: string
    default: quay.io/debezium/connect:3.7.1.Final
    description: Kafka Connect image that includes Debezium.
  modelImage:
    type: string
    default: ""
    description: Image of the built-in model, with a tag or digest.
  imageDigests:
    type: string
    default: optional
    description: >-
      `required` rejects images without a digest.
  imagePullPolicy:
    type: string
    default: Always
    description: >-
      `Always`, `IfNotPresent` or `Never`. With `IfNotPresent`, cached images start while the registry is unavailable.
    # With Always, the registry authorises every pod start.
  clusterOperatorImage:
    type: string
    default: ""
    description: Overrides the image in the cluster operator's manifest.
  topologyOperatorImage:
    type: string
    default: ""
    description: Overrides the image in the topology operator's manifest.
  prometheusImage:
    type: string
    default: quay.io/prometheus/prometheus:v3.13.7
    description: Prometheus image.
  prometheusOperatorImage:
    type: string
    default: ""
    description: Overrides the image in prometheus-operator's manifest.
  prometheusConfigReloaderImage:
    type: string
    default: ""
    description: Overrides the config reloader's image. Its version must match prometheus-operator.
  alertmanagerImage:
    type: string
    default: quay.io/prometheus/alertmanager:v0.34.2
    description: Alertmanager image. It runs only with an alert receiver.
  nginxImage:
    type: string
    default: nginx:1.30.9-alpine
    description: nginx image, which serves the `static` files of a `Web`.
  redisExporterImage:
    type: string
    default: oliver006/redis_exporter:v1.99.0
    description: Image of the Redis exporter.
  postgresExporterImage:
    type: string
    default: quay.io/prometheuscommunity/postgres-exporter:v0.19.0
    description: Image of the PostgreSQL exporter.

  # operators
  clusterOperatorManifest:
    type: string
    default: https://github.com/rabbitmq/cluster-operator/releases/download/v2.16.0/cluster-operator.yml
    description: URL or path of the RabbitMQ cluster operator's manifest. A relative path starts at the project root.
  clusterOperatorManifestSha256:
    type: string
    default: ""
    description: Checksum of that manifest. Setup sets it.
    # Without setup, set the checksums with: python -m eco2.infra.manifests pin --stack <stack>
  topologyOperatorManifest:
    type: string
    default: https://github.com/rabbitmq/messaging-topology-operator/releases/download/v1.16.0/messaging-topology-operator.yaml
    description: URL or path of the RabbitMQ topology operator's manifest.
  topologyOperatorManifestSha256:
    type: string
    default: ""
    description: Checksum of that manifest. Setup sets it.
  topologyWebhooks:
    type: boolean
    default: false
    description: >-
      Install the RabbitMQ operators' admission webhooks. Requires cert-manager, and the topology operator's
      `-with-certmanager.yaml` manifest.
  topologyOperatorVersion:
    type: string
    default: ""
    description: >-
      Version of a topology operator that the stack does not install. Empty means older than 1.20. Setup sets it.
  postgresOperator:
    type: string
    default: own
    description: >-
      `own` installs CloudNativePG when it is needed. `existing` uses the cluster's.
  postgresOperatorNamespace:
    type: string
    default: cnpg-system
    description: Namespace of an existing CloudNativePG operator.
  postgresOperatorManifest:
    type: string
    default: https://github.com/cloudnative-pg/cloudnative-pg/releases/download/v1.31.0/cnpg-1.31.0.yaml
    description: URL or path of CloudNativePG's manifest.
  postgresOperatorManifestSha256:
    type: string
    default: ""
    description: Checksum of that manifest. Setup sets it.
  prometheusOperatorManifest:
    type: string
    default: https://github.com/prometheus-operator/prometheus-operator/releases/download/v0.94.2/bundle.yaml
    description: URL or path of prometheus-operator's manifest.
  prometheusOperatorManifestSha256:
    type: string
    default: ""
    description: Checksum of that manifest. Setup sets it.

  # network
  clientCidrs:
    type: string
    default: ""
    description: >-
      Ranges of the clients that may call the API. If empty, the API is private, unless it has `authIssuer` or a load
      balancer. Ignored with `gatewayNamespace`.
  nodeCidrs:
    type: string
    default: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10
    description: Ranges of the nodes and the load balancer. Behind one, the gateway admits these besides `clientCidrs`.
    # Behind a load balancer, pods see the clients' traffic arrive from these addresses.
  gatewayNamespace:
    type: string
    default: ""
    description: Namespace of an existing gateway that replaces the stack's own. Its pods may call the API and authz.
  kubernetesApiCidrs:
    type: string
    default: 0.0.0.0/0
    description: Ranges of the Kubernetes API. Include both its servers and its Service.
    # Network plugins differ in which address they check. The default allows every address, because managed clusters
    # replace their API servers.
  kubernetesApiPorts:
    type: string
    default: 443,6443
    description: Comma-separated ports of the Kubernetes API's servers and Service.
  webhookNamespace:
    type: string
    default: ""
    description: >-
      Namespace of the proxy through which the Kubernetes API server calls admission webhooks, if it uses one.
  dnsPods:
    type: string
    default: kube-system/k8s-app=kube-dns
    description: The cluster's DNS pods, as comma-separated `namespace/label=value` selectors.
  dnsCidrs:
    type: string
    default: ""
    description: >-
      Ranges of other DNS servers, such as NodeLocal DNSCache. Add a new one before the cluster switches to it.
  dnsPorts:
    type: string
    default: "53"
    description: Comma-separated ports of the DNS pods.
  modelCidrs:
    type: string
    default: 0.0.0.0/0
    description: Ranges in which workers may reach `modelBaseUrl` outside the cluster.
  modelPodPort:
    type: integer
    default: 0
    description: Port of the pods behind `modelBaseUrl`, if it differs from their Service's.
  authJwksCidrs:
    type: string
    default: 0.0.0.0/0
    description: Ranges in which the gateway may reach `authJwksUri` outside the cluster.
  authJwksPodPort:
    type: integer
    default: 0
    description: Port of the pods behind `authJwksUri`, if it differs from their Service's.
  otlpCidrs:
    type: string
    default: 10.0.0.0/8
    description: Ranges in which pods may reach `otlpEndpoint` outside the cluster.
  otlpPodPort:
    type: integer
    default: 0
    description: Port of the pods behind `otlpEndpoint`, if it differs from their Service's.
  storeCidrs:
    type: string
    default: 10.0.0.0/8
    description: Ranges in which pods may reach Redis, PostgreSQL or Kafka outside the cluster.
  prometheusNamespace:
    type: string
    default: monitoring
    description: Namespace of the cluster's Prometheus, if `monitoringOperator` is false.
  kedaNamespace:
    type: string
    default: keda
    description: Namespace of the cluster's KEDA.
  strimziNamespace:
    type: string
    default: strimzi
    description: Namespace of the cluster's Strimzi operator.
  istio:
    type: boolean
    default: false
    description: Give the application's pods Istio sidecars, which restarts them. Requires the Istio CNI plugin.

  # storage
  storageClass:
    type: string
    default: gp3
    description: StorageClass of all of the stack's volumes.
  storePriorityClass:
    type: string
    default: ""
    description: >-
      Existing PriorityClass for pods with a volume. If empty, the stack creates `eco2-stores`, whose pods can evict
      others.
  protectData:
    type: boolean
    default: true
    description: Refuse to delete brokers, queues, stores and other data. Turn it off only for a disposable stack.
  unprotect:
    type: string
    default: ""
    description: >-
      Comma-separated names of the queues, exchanges and stores that a later update may delete. See
      docs/how-to/change-a-stack.md#delete-data-on-purpose.

  # high availability
  production:
    type: boolean
    default: false
    description: Whether the stack serves real users. Setup and doctor then report what production lacks.
  highAvailability:
    type: boolean
    default: false
    description: >-
      Replicate Redis, PostgreSQL and the services across at least three nodes. See docs/how-to/high-availability.md.
  workerSurge:
    type: boolean
    default: true
    description: >-
      Stop an old worker only after its replacement is ready. Turn it off if the cluster has no room for an extra pod.
    # Without it, a bad release stops one pod of each worker Deployment.
  moveStores:
    type: string
    default: ""
    description: >-
      `forward` or `back`, for the one update that changes `highAvailability` on a running stack.

  # backups
  backupUrl:
    type: string
    default: ""
    description: >-
      Empty S3 path for this stack's PostgreSQL backups, such as `s3://my-backups/prod`. Requires `highAvailability`.
  backupEndpoint:
    type: string
    default: ""
    description: URL of an S3-compatible service. Leave empty for Amazon S3.
  backupAccessKeyId:
    type: string
    default: ""
    description: Access key ID for the bucket. Set it with `--secret`. Without keys, the pods use their IAM role.
  backupSecretAccessKey:
    type: string
    default: ""
    description: Secret access key for the bucket. Set it with `--secret`.
  backupRoleArn:
    type: string
    default: ""
    description: >-
      Your own IAM role for backups on EKS. It must trust the ServiceAccount `postgres/postgres-ha` through OIDC.
    # If that ServiceAccount has a Pod Identity association, set only backupUrl.
  backupCidrs:
    type: string
    default: 0.0.0.0/0
    description: Ranges in which PostgreSQL may reach S3 outside the cluster.
  backupSchedule:
    type: string
    default: 0 3 * * *
    description: Schedule of base backups, as a five-field cron expression in UTC.
  backupRetentionDays:
    type: integer
    default: 30
    description: Length of the point-in-time recovery window.
  backupMaxAgeHours:
    type: integer
    default: 26
    description: Age of the last base backup at which `BackupTooOld` fires.
  restoreUrl:
    type: string
    default: ""
    description: Another stack's `backupUrl`, from which a new stack restores its database.
  restoreTime:
    type: string
    default: ""
    description: Point in time to restore, such as `2026-03-01T14:30:00Z`. Empty means the latest.

  # RabbitMQ
  rabbitmqNodeDomain:
    type: string
    default: data
    description: >-
      Reserves the nodes with the label and taint `domain=VALUE` for the brokers. If empty, brokers run on any node. On
      AWS, a change replaces the nodes.
  rabbitmqReplicas:
    type: integer
    default: 1
    description: Number of brokers. It must be odd, and cannot be reduced later.
  rabbitmqStorage:
    type: string
    default: 10Gi
    description: Volume size of each broker, at least twice its memory limit.
    # RabbitMQ blocks publishers when the free disk space falls below 1.5 times the memory limit.
  rabbitmqResources:
    type: object
    default: {}
    description: CPU and memory of each broker.
    # The operator reserves a fifth of the memory limit as headroom.
  rabbitmqCpuRequest:
    type: string
    default: 500m
    description: CPU request of each RabbitMQ broker, in cores. `rabbitmqResources.cpuRequest` overrides it.
  rabbitmqCpuLimit:
    type: string
    default: "1"
    description: CPU limit of each RabbitMQ broker, in cores. `rabbitmqResources.cpuLimit` overrides it.
  rabbitmqMemoryRequest:
    type: string
    default: 1Gi
    description: Memory request of each RabbitMQ broker, in bytes. `rabbitmqResources.memoryRequest` overrides it.
  rabbitmqMemoryLimit:
    type: string
    default: 2Gi
    description: Memory limit of each RabbitMQ broker, in bytes. `rabbitmqResources.memoryLimit` overrides it.
  rabbitmqDelayStartSeconds:
    type: integer
    default: 3
    description: How long a starting broker waits for its DNS record. Raise it if your DNS caches negative answers.
    # The operator's default of 30 seconds would roughly double the time of a restart.
  rabbitmqTerminationGraceSeconds:
    type: integer
    default: 60
    description: How long a stopping broker has to hand over its queues.
    # Killing it loses no messages. The operator's default is a week.
  rabbitmqTlsSecret:
    type: string
    default: ""
    description: Name of your TLS Secret in the namespace `rabbitmq`. The brokers then accept AMQP only over TLS.
  rabbitmqTlsCa:
    type: string
    default: ""
    description: PEM certificates of the CAs that the brokers' clients trust. Before you change CAs, include both.
  rabbitmqOperators:
    type: string
    default: own
    description: >-
      `own` installs RabbitMQ's operators. `shared` also lets them reach other stacks' brokers. `existing` uses the
      cluster's.
  rabbitmqOperatorsNamespace:
    type: string
    default: rabbitmq-system
    description: Namespace of an existing topology operator.
  rabbitmqExisting:
    type: string
    default: ""
    description: >-
      Name of an existing RabbitmqCluster to use. The cluster must have both operators. Set it before the first update.
    # The settings for the brokers' size then have no effect, except rabbitmqReplicas, which the alerts use.
    # eco2.infra.restore does not apply to an existing broker.
  rabbitmqExistingNamespace:
    type: string
    default: ""
    description: Namespace of `rabbitmqExisting`.
  rabbitmqExistingNetworkPolicies:
    type: boolean
    default: false
    description: >-
      Add a NetworkPolicy that admits the stack to `rabbitmqExisting`. If the brokers have no other policies, this
      blocks all other clients.

  # Redis
  redisPassword:
    type: string
    secret: true
    description: Redis password, at least 16 characters.
    # With highAvailability, Redis accepts the previous password for 15 minutes, while its clients are replaced.
  redisStorage:
    type: string
    default: 5Gi
    description: Volume size of each Redis server, at least four times `redisMaxMemory`.
    # Several copies of the data exist while Redis rewrites its files.
  redisResources:
    type: object
    default: {}
    description: CPU and memory of each Redis server.
  redisCpuRequest:
    type: string
    default: 200m
    description: CPU request of each Redis server, in cores. `redisResources.cpuRequest` overrides it.
  redisCpuLimit:
    type: string
    default: "1"
    description: CPU limit of each Redis server, in cores. `redisResources.cpuLimit` overrides it.
  redisMemoryRequest:
    type: string
    default: 256Mi
    description: Memory request of each Redis server, in bytes. `redisResources.memoryRequest` overrides it.
  redisMemoryLimit:
    type: string
    default: 1Gi
    description: Memory limit of each Redis server, in bytes. `redisResources.memoryLimit` overrides it.
  redisMaxMemory:
    type: string
    default: 640Mi
    description: Maximum size of the data, at most three quarters of the memory limit.
    # Redis needs the rest when it forks to rewrite its append-only file.

  # PostgreSQL
  postgresHost:
    type: string
    default: ""
    description: Hostname of an external server. It needs a database `character` that the user `postgres` owns.
  postgresPassword:
    type: string
    secret: true
    description: Password of the user `postgres`, at least 16 characters.
  postgresStorage:
    type: string
    default: 5Gi
    description: Volume size of each PostgreSQL server.
  postgresResources:
    type: object
    default: {}
    description: CPU and memory of each PostgreSQL server.
  postgresCpuRequest:
    type: string
    default: 200m
    description: CPU request of each PostgreSQL server, in cores. `postgresResources.cpuRequest` overrides it.
  postgresCpuLimit:
    type: string
    default: "1"
    description: CPU limit of each PostgreSQL server, in cores. `postgresResources.cpuLimit` overrides it.
  postgresMemoryRequest:
    type: string
    default: 256Mi
    description: Memory request of each PostgreSQL server, in bytes. `postgresResources.memoryRequest` overrides it.
  postgresMemoryLimit:
    type: string
    default: 1Gi
    description: Memory limit of each PostgreSQL server, in bytes. `postgresResources.memoryLimit` overrides it.
  postgresMaxConnections:
    type: integer
    default: 100
    description: Connection limit. Each Character pod uses up to 11, and other pods use a few.

  # gateway and authentication
  gatewayReplicas:
    type: integer
    default: 1
    description: Number of gateway pods.
  gatewayResources:
    type: object
    default:
      cpuRequest: 50m
      cpuLimit: "2"
      memoryRequest: 128Mi
      memoryLimit: 1Gi
    description: CPU and memory of each gateway pod. It rejects requests above three quarters of its memory limit.
    # Envoy runs one thread per core of the CPU limit.
  authIssuer:
    type: string
    default: ""
    description: >-
      Issuer (`iss` claim) of the tokens that the gateway requires. If empty, the API trusts the `X-User-ID` header. See
      docs/how-to/authentication.md.
  authAudience:
    type: string
    default: ""
    description: Audience that tokens must have. Required with `authIssuer`.
  authAudienceClaim:
    type: string
    default: aud
    description: >-
      Claim that contains the audience: `aud`, or `client_id` for Amazon Cognito access tokens.
  authJwksUri:
    type: string
    default: ""
    description: URL of the issuer's public keys. `authIssuer` requires this or `authJwks`.
  authJwks:
    type: string
    default: ""
    description: The issuer's public keys, as a JSON Web Key Set.
  allowedHosts:
    type: string
    default: ""
    description: >-
      Comma-separated hostnames that an API without `authIssuer` serves besides `localhost`, such as
      `scan.example.com,*.corp.example`.
  corsOrigins:
    type: string
    default: ""
    description: Comma-separated origins that may call the API from a browser, such as `https://app.example.com`.
  gatewayTlsSecret:
    type: string
    default: ""
    description: Name of your TLS Secret in the namespace `scan`. The gateway then serves only HTTPS, on port 443.
    # If a renewed certificate is unusable, running pods keep the old one, and new pods do not become ready.

  # API
  apiReplicas:
    type: integer
    default: 1
    description: Number of API pods. With `apiScaling`, this is the minimum.
  apiServiceType:
    type: string
    default: ""
    description: >-
      `ClusterIP` or `LoadBalancer`. Empty means `ClusterIP`, but never removes a deployed load balancer. See
      docs/how-to/production.md#open-the-api.
  apiAllowAnonymous:
    type: boolean
    default: false
    description: Allow a load balancer without `authIssuer`. Anyone who reaches it can read and erase any user's data.
  apiAllowPlainHttp:
    type: boolean
    default: false
    description: Allow a public load balancer without TLS, as behind a CDN. Tokens and photos reach it unencrypted.
  apiUrl:
    type: string
    default: ""
    description: Public URL of the API, for the stack's outputs. You create the DNS record.
  apiCertificateArn:
    type: string
    default: ""
    description: Certificate in AWS Certificate Manager. The load balancer then serves only HTTPS.
  apiLoadBalancerClass:
    type: string
    default: ""
    description: Class of the load balancer, such as `service.k8s.aws/nlb`. A change needs a new load balancer.
  apiLoadBalancerScheme:
    type: string
    default: ""
    description: >-
      `internet-facing` or `internal`, on AWS. A change needs a new load balancer.
    # If empty, an existing load balancer keeps its scheme, and a new one gets the controller's default.
  apiLoadBalancerTargets:
    type: string
    default: ""
    description: >-
      With `ip`, the AWS Load Balancer Controller sends traffic to pods instead of nodes. A change interrupts traffic
      for minutes.
  apiServiceAnnotations:
    type: object
    default: {}
    description: >-
      Annotations that override those of the API's Service. Set one with `--path
      'eco2:apiServiceAnnotations["example.com/name"]'`.
  apiResources:
    type: object
    default: {}
    description: CPU and memory of each API pod. Large photos need up to 800 MB.
  apiCpuRequest:
    type: string
    default: 250m
    description: CPU request of each API pod, in cores. `apiResources.cpuRequest` overrides it.
  apiCpuLimit:
    type: string
    default: "2"
    description: CPU limit of each API pod, in cores. `apiResources.cpuLimit` overrides it.
  apiMemoryRequest:
    type: string
    default: 256Mi
    description: Memory request of each API pod, in bytes. `apiResources.memoryRequest` overrides it.
  apiMemoryLimit:
    type: string
    default: 1Gi
    description: Memory limit of each API pod, in bytes. `apiResources.memoryLimit` overrides it.
  outboxMaxEntries:
    type: integer
    default: 5000
    description: >-
      Maximum number of scans, and of webhooks, that wait to be published to RabbitMQ. Beyond it, the API answers 429.
  userOpenScans:
    type: integer
    default: -1
    description: >-
      Maximum number of unfinished scans per user. 0 means no limit. -1 means 5 with `authIssuer` or `production`, and
      otherwise no limit.
  userScansPerDay:
    type: integer
    default: 0
    description: Maximum number of scans per user in 24 hours. 0 means no limit.
  stateTtlSeconds:
    type: integer
    default: 3600
    description: How long a scan's result is kept after its last change. At least 60.
  apiScaling:
    type: string
    default: none
    description: >-
      `none`, or `hpa` to scale by CPU usage, which requires metrics-server.
  apiMaxReplicas:
    type: integer
    default: 6
    description: Maximum number of autoscaled API pods.
  apiCpuTarget:
    type: integer
    default: 70
    description: Target CPU usage for `hpa`, in percent of the request.

  # scan workers
  workerReplicas:
    type: integer
    default: 2
    description: Number of scan worker pods. With `workerScaling`, this is the minimum.
  workerConcurrency:
    type: integer
    default: 500
    description: Number of scans that each pod processes at once, with one thread each.
    # It can be high, because the threads mostly wait for the model.
  workerResources:
    type: object
    default: {}
    description: CPU and memory of each scan worker pod.
  workerCpuRequest:
    type: string
    default: 500m
    description: CPU request of each scan worker pod, in cores. `workerResources.cpuRequest` overrides it.
  workerCpuLimit:
    type: string
    default: "2"
    description: CPU limit of each scan worker pod, in cores. `workerResources.cpuLimit` overrides it.
  workerMemoryRequest:
    type: string
    default: 1Gi
    description: Memory request of each scan worker pod, in bytes. `workerResources.memoryRequest` overrides it.
  workerMemoryLimit:
    type: string
    default: 4Gi
    description: Memory limit of each scan worker pod, in bytes. `workerResources.memoryLimit` overrides it.
  workerScaling:
    type: string
    default: none
    description: >-
      `none`, `keda` to scale by queue length, or `hpa` to scale by CPU usage. `hpa` suits only a fast model.
    # A worker that waits for the model uses no CPU.
  workerMaxReplicas:
    type: integer
    default: 6
    description: Maximum number of autoscaled scan worker pods.
  workerCpuTarget:
    type: integer
    default: 70
    description: Target CPU usage for `hpa`, in percent of the request.
  workerMessagesPerPod:
    type: integer
    default: 400
    description: Target number of queued and running scans per pod for `keda`. Keep it below `workerConcurrency`.
    # The margin covers the time that a new pod takes to start. Scans that wait for a retry do not count.

  # webhooks
  webhookSecret:
    type: string
    default: ""
    description: >-
      Enables webhooks. Set at least 16 characters with `--secret`. Changing it changes every user's signing secret.
  webhookPrivateCidrs:
    type: string
    default: ""
    description: Private ranges to which every user may send webhooks.
  webhookWorkerReplicas:
    type: integer
    default: 1
    description: Number of webhook worker pods.
  webhookWorkerResources:
    type: object
    default:
      cpuRequest: 50m
      cpuLimit: "1"
      memoryRequest: 128Mi
      memoryLimit: 512Mi
    description: CPU and memory of each webhook worker pod.

  # rewards
  rewardWorkerReplicas:
    type: integer
    default: 1
    description: Number of reward worker pods.
  rewardWorkerResources:
    type: object
    default: {}
    description: CPU and memory of each reward worker pod.
  rewardWorkerCpuRequest:
    type: string
    default: 100m
    description: CPU request of each reward worker pod, in cores. `rewardWorkerResources.cpuRequest` overrides it.
  rewardWorkerCpuLimit:
    type: string
    default: "1"
    description: CPU limit of each reward worker pod, in cores. `rewardWorkerResources.cpuLimit` overrides it.
  rewardWorkerMemoryRequest:
    type: string
    default: 128Mi
    description: Memory request of each reward worker pod, in bytes. `rewardWorkerResources.memoryRequest` overrides it.
  rewardWorkerMemoryLimit:
    type: string
    default: 512Mi
    description: Memory limit of each reward worker pod, in bytes. `rewardWorkerResources.memoryLimit` overrides it.
  deadletterReplaySeconds:
    type: integer
    default: 300
    description: Interval between automatic replays of dead-lettered rewards. After three, a message is archived.
  celeryBeatResources:
    type: object
    default: {}
    description: CPU and memory of the celery-beat pod.
  celeryBeatCpuRequest:
    type: string
    default: 20m
    description: CPU request of the celery-beat scheduler pod, in cores. `celeryBeatResources.cpuRequest` overrides it.
  celeryBeatCpuLimit:
    type: string
    default: 500m
    description: CPU limit of the celery-beat scheduler pod, in cores. `celeryBeatResources.cpuLimit` overrides it.
  celeryBeatMemoryRequest:
    type: string
    default: 96Mi
    description: >-
      Memory request of the celery-beat scheduler pod, in bytes. `celeryBeatResources.memoryRequest` overrides it.
  celeryBeatMemoryLimit:
    type: string
    default: 256Mi
    description: >-
      Memory limit of the celery-beat scheduler pod, in bytes. `celeryBeatResources.memoryLimit` overrides it.

  # Character service
  characterReplicas:
    type: integer
    default: 1
    description: Number of Character pods, which grant rewards.
  eventRetentionDays:
    type: integer
    default: 0
    description: How long events stay in the event store. 0 keeps them forever.
  characterResources:
    type: object
    default: {}
    description: CPU and memory of each Character pod.
  characterCpuRequest:
    type: string
    default: 100m
    description: CPU request of each Character pod, in cores. `characterResources.cpuRequest` overrides it.
  characterCpuLimit:
    type: string
    default: "1"
    description: CPU limit of each Character pod, in cores. `characterResources.cpuLimit` overrides it.
  characterMemoryRequest:
    type: string
    default: 128Mi
    description: Memory request of each Character pod, in bytes. `characterResources.memoryRequest` overrides it.
  characterMemoryLimit:
    type: string
    default: 512Mi
    description: Memory limit of each Character pod, in bytes. `characterResources.memoryLimit` overrides it.
  saverReplicas:
    type: integer
    default: 1
    description: Number of pods each of character-worker and users-worker, which save rewards.
  saverResources:
    type: object
    default: {}
    description: CPU and memory of each character-worker and users-worker pod.
  saverCpuRequest:
    type: string
    default: 50m
    description: >-
      CPU request of each character-worker and users-worker pod, in cores. `saverResources.cpuRequest` overrides it.
  saverCpuLimit:
    type: string
    default: "1"
    description: >-
      CPU limit of each character-worker and users-worker pod, in cores. `saverResources.cpuLimit` overrides it.
  saverMemoryRequest:
    type: string
    default: 128Mi
    description: >-
      Memory request of each character-worker and users-worker pod, in bytes. `saverResources.memoryRequest` overrides
      it.
  saverMemoryLimit:
    type: string
    default: 512Mi
    description: >-
      Memory limit of each character-worker and users-worker pod, in bytes. `saverResources.memoryLimit` overrides it.

  # events and Kafka
  eventBus:
    type: string
    default: rabbitmq
    description: >-
      Transport for events: `rabbitmq` or `kafka`. See docs/how-to/events.md.
  kafkaBootstrap:
    type: string
    default: ""
    description: >-
      Comma-separated bootstrap servers of an existing Kafka. If empty, the stack deploys Kafka, which requires Strimzi.
  kafkaSecret:
    type: string
    default: ""
    description: Secret in the namespace `events` with `ca.crt`, `user.crt` and `user.key`, for TLS to `kafkaBootstrap`.
  kafkaVersion:
    type: string
    default: 4.3.2
    description: Kafka version. Your Strimzi operator must support it.
  kafkaMetadataVersion:
    type: string
    default: ""
    description: >-
      Version of Kafka's metadata, below which brokers cannot be downgraded. If empty, it follows `kafkaVersion`.
  kafkaReplicas:
    type: integer
    default: 3
    description: Number of Kafka brokers, which must be odd if the stack deploys them.
    # Each topic is replicated to up to three brokers.
  kafkaStorage:
    type: string
    default: 10Gi
    description: Volume size of each Kafka broker.
  kafkaResources:
    type: object
    default: {cpuRequest: 250m, cpuLimit: "2", memoryRequest: 1Gi, memoryLimit: 1Gi}
    description: CPU and memory of each Kafka broker.
  kafkaConnectResources:
    type: object
    default: {cpuRequest: 100m, cpuLimit: "1", memoryRequest: 768Mi, memoryLimit: 768Mi}
    description: CPU and memory of each Kafka Connect pod, which runs Debezium.
  eventsWorkerReplicas:
    type: integer
    default: 1
    description: Number of events-worker pods. More than 3 add no throughput.
  eventsWorkerResources:
    type: object
    default: {cpuRequest: 50m, cpuLimit: "1", memoryRequest: 128Mi, memoryLimit: 512Mi}
    description: CPU and memory of each events-worker pod, and of the `outbox` pod.

  # token block list
  authzReplicas:
    type: integer
    default: 1
    description: Number of authz pods, which reject blocked tokens.
  authzResources:
    type: object
    default: {}
    description: CPU and memory of each authz pod.
  authzCpuRequest:
    type: string
    default: 50m
    description: CPU request of each authz pod, in cores. `authzResources.cpuRequest` overrides it.
  authzCpuLimit:
    type: string
    default: "1"
    description: CPU limit of each authz pod, in cores. `authzResources.cpuLimit` overrides it.
  authzMemoryRequest:
    type: string
    default: 96Mi
    description: Memory request of each authz pod, in bytes. `authzResources.memoryRequest` overrides it.
  authzMemoryLimit:
    type: string
    default: 256Mi
    description: Memory limit of each authz pod, in bytes. `authzResources.memoryLimit` overrides it.

  # model
  model:
    type: string
    default: external
    description: >-
      `external` calls `modelBaseUrl`, and requires `modelApiKey`. `builtin` runs `modelImage` in the cluster.
  modelBaseUrl:
    type: string
    default: https://api.openai.com/v1
    description: Base URL of an OpenAI-compatible API. It may include a query, such as Azure's `api-version`.
  modelApiKey:
    type: string
    default: unset
    description: API key for `modelBaseUrl`. Set it with `--secret`.
  modelVision:
    type: string
    default: gpt-5.2
    description: External model that classifies the photo.
  modelAnswer:
    type: string
    default: gpt-5.2
    description: External model that writes the answer.
  modelTimeoutSeconds:
    type: integer
    default: 60
    description: Timeout of one model call. For a slow server, also lower `workerConcurrency`.
    # A longer timeout also extends the scan workers' grace period.
  modelRequestFields:
    type: string
    default: ""
    description: >-
      JSON fields to add to each request, such as `{"temperature": 0}`. They are not secret.
  imageUrlDownloader:
    type: string
    default: ""
    description: >-
      Who downloads a scan's `image_url`: `worker`, `model` or `none`. Empty means `worker`, or `none` if `modelCidrs`
      restricts an external model.
    # With worker, the scan workers may connect to port 443 of public addresses.
  modelReplicas:
    type: integer
    default: 1
    description: Number of pods of the built-in model.
  modelThreads:
    type: integer
    default: 1
    description: Number of photos that each built-in model pod processes at once. Allow one core for each.
    # A photo uses up to four cores while they are idle.
  modelResources:
    type: object
    default:
      cpuRequest: 500m
      cpuLimit: "2"
      memoryRequest: 768Mi
      memoryLimit: 1280Mi
    description: CPU and memory of each pod of the built-in model.

  # monitoring
  monitoringOperator:
    type: boolean
    default: true
    description: Install prometheus-operator and Prometheus. Set to false if the cluster has both.
    # The stack creates its ServiceMonitors, alert rules and dashboards either way.
  prometheusRelease:
    type: string
    default: prometheus
    description: >-
      The `release` label by which Prometheus selects monitors and rules. With kube-prometheus-stack, use its Helm
      release's name.
  prometheusVersion:
    type: string
    default: ""
    description: Version of `prometheusImage`, if its tag has none. The fallback is 3.13.4.
    # The operator chooses command-line flags by the version.
  prometheusRetentionDays:
    type: integer
    default: 15
    description: How long Prometheus keeps metrics. At least 3, the longest window of an alert.
  prometheusStorage:
    type: string
    default: 10Gi
    description: Volume size of each Prometheus pod. 6,000 series scraped every 15 seconds need about 70 MB per day.
  prometheusResources:
    type: object
    default: {}
    description: CPU and memory of each Prometheus pod.
  prometheusCpuRequest:
    type: string
    default: 100m
    description: CPU request of each Prometheus pod, in cores. `prometheusResources.cpuRequest` overrides it.
  prometheusCpuLimit:
    type: string
    default: "1"
    description: CPU limit of each Prometheus pod, in cores. `prometheusResources.cpuLimit` overrides it.
  prometheusMemoryRequest:
    type: string
    default: 256Mi
    description: Memory request of each Prometheus pod, in bytes. `prometheusResources.memoryRequest` overrides it.
  prometheusMemoryLimit:
    type: string
    default: 1Gi
    description: Memory limit of each Prometheus pod, in bytes. `prometheusResources.memoryLimit` overrides it.

  # alerts
  alertQueueMessages:
    type: integer
    default: 0
    description: Threshold of `QueueTooLong` and `EventsWait`. 0 means twice the worker threads, and at least 1000.
  alertUnackedMessages:
    type: integer
    default: 0
    description: Threshold of `TooManyUnacked`. 0 means 1.5 times the worker threads, and at least 100.
  alertActiveTasks:
    type: integer
    default: 0
    description: Threshold of `WorkersFull`. 0 means 95% of the worker threads.
  alertFailuresPerMinute:
    type: integer
    default: 10
    description: Threshold of `TasksFail`, which counts failed tasks and rejected messages.
  alertOutboxSeconds:
    type: integer
    default: 120
    description: Threshold of `OutboxWaits`. Keep it longer than a broker restart.
  alertRewardPendingSeconds:
    type: integer
    default: 300
    description: Threshold of `RewardsPending`. Keep it shorter than all retries plus one replay.
    # It should also be longer than the web page waits for a reward.
  alertReplaySeconds:
    type: integer
    default: 1200
    description: Threshold of `DeadLettersStay`. Allow enough time for three replays and their retries.
  alertRunbooks:
    type: string
    default: docs/runbooks.md
    description: URL at which you publish docs/runbooks.md. Each alert links to it.
  alertWebhookUrl:
    type: string
    default: ""
    description: URL that receives alerts as Alertmanager's webhook JSON. Set it with `--secret`.
  alertSlackUrl:
    type: string
    default: ""
    description: Slack webhook URL that receives alerts. Set it with `--secret`.
  alertReceiverPorts:
    type: string
    default: "443"
    description: Comma-separated ports of the receivers. For a Service, give the port of its pods.
  alertReceiverCidrs:
    type: string
    default: ""
    description: Ranges of the receivers. Without this or `alertReceiverNamespace`, any public address is allowed.
  alertReceiverNamespace:
    type: string
    default: ""
    description: Namespace of a receiver in the cluster.
  alertmanagerVersion:
    type: string
    default: ""
    description: Version of `alertmanagerImage`, if its tag has none. The fallback is 0.28.1.

  # AWS
  awsClusterName:
    type: string
    default: ""
    description: >-
      Name of the existing EKS cluster. If empty, the stack creates no AWS resources. See docs/reference/aws.md.
  awsVpcId:
    type: string
    default: ""
    description: ID of the cluster's VPC, for ElastiCache and RDS.
  awsSubnetIds:
    type: string
    default: ""
    description: Comma-separated IDs of three or more private subnets with outbound access, each in a different zone.
  awsClusterSecurityGroupId:
    type: string
    default: ""
    description: ID of the cluster security group that EKS created.
  awsDataInstanceType:
    type: string
    default: m7i.large
    description: >-
      Instance type of the brokers' nodes. The default has two cores; RabbitMQ recommends four, as in `m7i.xlarge`.
  awsDataAmiType:
    type: string
    default: AL2023_x86_64_STANDARD
    description: AMI type of the brokers' nodes. It must match the architecture of the instances and the images.
  awsDataDiskGib:
    type: integer
    default: 50
    description: Root disk size of each broker's node, for images and logs.
  awsCniOnNodes:
    type: boolean
    default: true
    description: Give the brokers' nodes the VPC CNI's IAM permissions. Turn it off only if vpc-cni has its own role.
  awsEbsCsi:
    type: boolean
    default: true
    description: Install the EBS CSI driver and the StorageClass. Set to false if the cluster has both.
  awsPodIdentityAgent:
    type: boolean
    default: true
    description: Install the EKS Pod Identity agent. Set to false if the cluster has it.
  awsBackups:
    type: boolean
    default: false
    description: >-
      Create an IAM role for PostgreSQL's backups, and a bucket unless `backupUrl` is set. Requires `highAvailability`.
  awsRepository:
    type: string
    default: eco2-app
    description: Name of the ECR repository to create. If empty, the stack creates none.
  elasticacheTokenUpdate:
    type: string
    default: ""
    description: >-
      How ElastiCache applies a new `redisPassword`: first `ROTATE`, which accepts both passwords, then `SET`.
    # Empty keeps the current strategy.
  elasticacheNodeType:
    type: string
    default: ""
    description: >-
      Replaces Redis with ElastiCache of this type, such as `cache.m7g.large`. Read
      docs/how-to/aws.md#use-elasticache-and-rds first.
  rdsInstanceClass:
    type: string
    default: ""
    description: >-
      Replaces PostgreSQL with RDS of this class, such as `db.m7g.large`. Read
      docs/how-to/aws.md#use-elasticache-and-rds first.

  # logs and traces
  logLevel:
    type: string
    default: INFO
    description: >-
      `DEBUG`, `INFO`, `WARNING` or `ERROR`.
  otlpEndpoint:
    type: string
    default: ""
    description: Enables tracing to this OTLP collector over HTTP, such as `http://collector.tracing.svc:4318`.
