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
    description: Image that all of the application's services run, with a tag or digest. Build it from `app/Dockerfile`.
  gatewayImage:
    type: string
    default: envoyproxy/envoy:distroless-v1.40.2@sha256:09ca6f2140a61ad8df11779a4a30d52b48433d444466328494f9188c9c35eded
    description: Envoy image for the gateway.
  rabbitmqImage:
    type: string
    default: ""
    description: >-
      RabbitMQ image. If empty, a new broker gets the newest release, and a deployed one keeps its series. Before you
      change it on a running stack, check the supported upgrade paths in docs/how-to/upgrade.md.
  redisImage:
    type: string
    default: redis:8.2.13
    description: Redis image.
  postgresImage:
    type: string
    default: postgres:17.12
    description: >-
      PostgreSQL image for the single server, version 17 or later. These versions have a sort order that does not depend
      on the image's C library.
  postgresClusterImage:
    type: string
    default: ghcr.io/cloudnative-pg/postgresql:17.12-system-trixie
    description: >-
      PostgreSQL image used with `highAvailability`. It must be built for CloudNativePG and include Barman Cloud. A tag
      that does not start with a version is treated as version 17.
  postgresOperatorImage:
    type: string
    default: ""
    description: Image of the CloudNativePG operator. Leave empty to use the image in the operator's manifest.
  kafkaConnectImage:
    type: string
    default: quay.io/debezium/connect:3.7.1.Final
    description: Kafka Connect image that includes Debezium. Used when `eventBus` is `kafka`.
  modelImage:
    type: string
    default: ""
    description: >-
      Image of the built-in model, with a tag or digest. Build it from `app/builtin_model/Dockerfile`. Required when
      `model` is `builtin`.
  imageDigests:
    type: string
    default: optional
    description: >-
      Whether images must be pinned by digest. `required` rejects an image that has only a tag; `optional` accepts it.
  imagePullPolicy:
    type: string
    default: Always
    description: >-
      Pull policy of every container: `Always`, `IfNotPresent` or `Never`. With `Always`, the registry authorises every
      pod start. With `IfNotPresent`, pods can start from a cached image while the registry is unavailable.
  clusterOperatorImage:
    type: string
    default: ""
    description: Image of the RabbitMQ cluster operator. Leave empty to use the image in the operator's manifest.
  topologyOperatorImage:
    type: string
    default: ""
    description: Image of the RabbitMQ topology operator. Leave empty to use the image in the operator's manifest.
  prometheusImage:
    type: string
    default: quay.io/prometheus/prometheus:v3.13.7
    description: Prometheus image. If its tag is not a version such as `v3.13.7`, set `prometheusVersion`.
  prometheusOperatorImage:
    type: string
    default: ""
    description: Image of prometheus-operator. Leave empty to use the image in the operator's manifest.
  prometheusConfigReloaderImage:
    type: string
    default: ""
    description: >-
      Image of the sidecar that reloads the Prometheus configuration. Its version must match prometheus-operator. Leave
      empty to use the image in the operator's manifest.
  alertmanagerImage:
    type: string
    default: quay.io/prometheus/alertmanager:v0.34.2
    description: >-
      Alertmanager image. Alertmanager runs only if `alertWebhookUrl` or `alertSlackUrl` is set. If its tag is not a
      version such as `v0.34.2`, set `alertmanagerVersion`.
  nginxImage:
    type: string
    default: nginx:1.30.9-alpine
    description: nginx image. It runs only in your own program, where it serves the `static` files of a `Web`.
  redisExporterImage:
    type: string
    default: oliver006/redis_exporter:v1.99.0
    description: Image of the Prometheus exporter for Redis.
  postgresExporterImage:
    type: string
    default: quay.io/prometheuscommunity/postgres-exporter:v0.19.0
    description: Image of the Prometheus exporter for the single PostgreSQL server.

  # operators
  clusterOperatorManifest:
    type: string
    default: https://github.com/rabbitmq/cluster-operator/releases/download/v2.16.0/cluster-operator.yml
    description: URL or path of the RabbitMQ cluster operator's manifest. A relative path starts at the project root.
  clusterOperatorManifestSha256:
    type: string
    default: ""
    description: >-
      SHA-256 checksum of `clusterOperatorManifest`. `eco2 setup` or `python -m eco2.infra.manifests pin --stack <stack>`
      sets it.
  topologyOperatorManifest:
    type: string
    default: https://github.com/rabbitmq/messaging-topology-operator/releases/download/v1.16.0/messaging-topology-operator.yaml
    description: >-
      URL or path of the RabbitMQ topology operator's manifest. A relative path starts at the project root. With
      `topologyWebhooks`, use the manifest whose name ends in `-with-certmanager.yaml`.
  topologyOperatorManifestSha256:
    type: string
    default: ""
    description: >-
      SHA-256 checksum of `topologyOperatorManifest`. `eco2 setup` or `python -m eco2.infra.manifests pin --stack <stack>`
      sets it.
  topologyWebhooks:
    type: boolean
    default: false
    description: >-
      Install the admission webhooks and certificates that the manifests of the two RabbitMQ operators contain. Requires
      cert-manager in the cluster.
  topologyOperatorVersion:
    type: string
    default: ""
    description: >-
      Version of the cluster's RabbitMQ topology operator, such as 1.20.1, when the stack does not install it. Empty
      means older than 1.20. `eco2 setup` sets it.
  postgresOperator:
    type: string
    default: own
    description: >-
      Which CloudNativePG operator to use with `highAvailability`. `own` installs one; `existing` uses the cluster's.
      An installed operator stays in the cluster.
  postgresOperatorNamespace:
    type: string
    default: cnpg-system
    description: Namespace of the cluster's CloudNativePG operator. Used when `postgresOperator` is `existing`.
  postgresOperatorManifest:
    type: string
    default: https://github.com/cloudnative-pg/cloudnative-pg/releases/download/v1.31.0/cnpg-1.31.0.yaml
    description: URL or path of the CloudNativePG operator's manifest. A relative path starts at the project root.
  postgresOperatorManifestSha256:
    type: string
    default: ""
    description: >-
      SHA-256 checksum of `postgresOperatorManifest`. `eco2 setup` or `python -m eco2.infra.manifests pin --stack <stack>`
      sets it once `highAvailability` is on.
  prometheusOperatorManifest:
    type: string
    default: https://github.com/prometheus-operator/prometheus-operator/releases/download/v0.94.2/bundle.yaml
    description: URL or path of prometheus-operator's manifest. A relative path starts at the project root.
  prometheusOperatorManifestSha256:
    type: string
    default: ""
    description: >-
      SHA-256 checksum of `prometheusOperatorManifest`. `eco2 setup` or `python -m eco2.infra.manifests pin --stack <stack>`
      sets it.

  # network
  clientCidrs:
    type: string
    default: ""
    description: >-
      Comma-separated CIDR ranges of the clients that may call the API. A load balancer uses them as its source ranges.
      If empty, only a port-forward reaches the API, or every address with `authIssuer` or a load balancer.
      Not used with `gatewayNamespace`, because the cluster's gateway then controls access.
  nodeCidrs:
    type: string
    default: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10
    description: >-
      Comma-separated CIDR ranges of the nodes and of the API's load balancer. Pods see client traffic arrive from these
      addresses. Used when `apiServiceType` is `LoadBalancer` and `clientCidrs` restricts the clients.
  gatewayNamespace:
    type: string
    default: ""
    description: >-
      Namespace of an existing gateway that replaces the stack's Envoy gateway. Its pods may call the API and authz.
      Leave empty to deploy the stack's gateway.
  kubernetesApiCidrs:
    type: string
    default: 0.0.0.0/0
    description: >-
      Comma-separated CIDR ranges of the Kubernetes API, which the operators, RabbitMQ, Prometheus, CloudNativePG and
      Kafka call. Include both the API servers and their Service, because network plugins differ in which address they
      check. The default allows every address, because managed clusters replace their API servers.
  kubernetesApiPorts:
    type: string
    default: 443,6443
    description: Comma-separated ports of the Kubernetes API. Include those of both the Service and the API servers.
  webhookNamespace:
    type: string
    default: ""
    description: >-
      Namespace of the proxy pods through which the Kubernetes API server calls admission webhooks. Used with
      `topologyWebhooks` or `highAvailability`. Leave empty if the API server calls webhooks directly.
  dnsPods:
    type: string
    default: kube-system/k8s-app=kube-dns
    description: The cluster's DNS pods, as comma-separated selectors of the form `namespace/label=value`.
  dnsCidrs:
    type: string
    default: ""
    description: >-
      Comma-separated CIDR ranges of DNS servers that are not pods or that listen on the node, such as NodeLocal
      DNSCache.
  dnsPorts:
    type: string
    default: "53"
    description: >-
      Comma-separated ports on which the DNS servers listen. Give the ports of the pods, not of their Service.
  modelCidrs:
    type: string
    default: 0.0.0.0/0
    description: >-
      Comma-separated CIDR ranges in which workers may reach `modelBaseUrl`. Not needed if that URL names a Service in
      the cluster.
  modelPodPort:
    type: integer
    default: 0
    description: >-
      Port of the pods behind `modelBaseUrl`, if that URL names a Service in the cluster whose pods listen on a
      different port. 0 uses the port in the URL.
  authJwksCidrs:
    type: string
    default: 0.0.0.0/0
    description: >-
      Comma-separated CIDR ranges in which the gateway may reach `authJwksUri`. Not needed if that URL names a Service
      in the cluster.
  authJwksPodPort:
    type: integer
    default: 0
    description: >-
      Port of the pods behind `authJwksUri`, if that URL names a Service in the cluster whose pods listen on a different
      port. 0 uses the port in the URL.
  otlpCidrs:
    type: string
    default: 10.0.0.0/8
    description: >-
      Comma-separated CIDR ranges in which pods may reach the trace collector at `otlpEndpoint`. Not needed if that URL
      names a Service in the cluster.
  otlpPodPort:
    type: integer
    default: 0
    description: >-
      Port of the pods behind `otlpEndpoint`, if that URL names a Service in the cluster whose pods listen on a
      different port. 0 uses the port in the URL.
  storeCidrs:
    type: string
    default: 10.0.0.0/8
    description: >-
      Comma-separated CIDR ranges in which pods may reach an external Redis, PostgreSQL or Kafka. Not needed for a
      PostgreSQL or Kafka that is a Service in the cluster.
  prometheusNamespace:
    type: string
    default: monitoring
    description: >-
      Namespace of the cluster's Prometheus, which is allowed to scrape the stack. Used when `monitoringOperator` is
      false.
  kedaNamespace:
    type: string
    default: keda
    description: Namespace of the cluster's KEDA. Used when `workerScaling` is `keda`.
  strimziNamespace:
    type: string
    default: strimzi
    description: >-
      Namespace of the cluster's Strimzi operator. Used when `eventBus` is `kafka` and `kafkaBootstrap` is empty.
  istio:
    type: boolean
    default: false
    description: >-
      Enable Istio sidecar injection for the application's pods, and allow them to reach istiod. Requires the Istio CNI
      plugin. Changing it restarts these pods.

  # storage
  storageClass:
    type: string
    default: gp3
    description: StorageClass of all of the stack's volumes.
  storePriorityClass:
    type: string
    default: ""
    description: >-
      Existing PriorityClass for the pods that have a volume. If empty, the stack creates the class `eco2-stores` with
      the value 1000000, so that these pods can evict stateless pods from a full node.
  protectData:
    type: boolean
    default: true
    description: >-
      Make Pulumi refuse to delete brokers, queues, exchanges, stores, volumes, generated secrets and their namespaces.
      Turn it off only for a disposable stack.
  unprotect:
    type: string
    default: ""
    description: >-
      Comma-separated names of the queues, exchanges and stores that a later update may delete, such as `scan.webhook`.
      See docs/how-to/change-a-stack.md#delete-data-on-purpose.

  # high availability
  production:
    type: boolean
    default: false
    description: >-
      Whether the stack serves real users. The checks then report what production lacks. For Eco²'s own stack, setup
      also asks for a token issuer, a certificate and backups, and `userOpenScans` defaults to 5.
  highAvailability:
    type: boolean
    default: false
    description: >-
      Run Redis and PostgreSQL with replicas and automatic failover, and at least two pods of each service. Requires
      three nodes in addition to the RabbitMQ nodes. To enable it on a running stack, follow
      docs/how-to/high-availability.md.
  workerSurge:
    type: boolean
    default: true
    description: >-
      Stop an old worker only after its replacement is ready. Turn it off if the cluster has no room for an extra pod;
      a bad release then stops one pod of each worker Deployment.
  moveStores:
    type: string
    default: ""
    description: >-
      Set this for the one update that changes `highAvailability` on a running stack. `forward` moves the data to the
      replicated Redis and PostgreSQL; `back` returns to the single servers. Follow docs/how-to/high-availability.md.

  # backups
  backupUrl:
    type: string
    default: ""
    description: >-
      S3 bucket and path for PostgreSQL backups, such as `s3://my-backups/prod`. The path must start out empty, and no
      other stack may write to it. Requires `highAvailability`. If empty, there are no backups unless `awsBackups` is
      on.
  backupEndpoint:
    type: string
    default: ""
    description: URL of the S3-compatible service that stores the backups. Leave empty for Amazon S3.
  backupAccessKeyId:
    type: string
    default: ""
    description: Access key ID for the backup bucket. Set it with `--secret`. Without keys, the pods use their IAM role.
  backupSecretAccessKey:
    type: string
    default: ""
    description: Secret access key for the backup bucket. Set it with `--secret`.
  backupRoleArn:
    type: string
    default: ""
    description: >-
      ARN of an IAM role for backups on EKS, used instead of keys. The ServiceAccount `postgres/postgres-ha` assumes it,
      which requires an OIDC provider (IRSA). To let the stack create a role, use `awsBackups` instead.
  backupCidrs:
    type: string
    default: 0.0.0.0/0
    description: >-
      Comma-separated CIDR ranges in which PostgreSQL may reach the S3 service. Not needed if `backupEndpoint` is a
      Service in the cluster.
  backupSchedule:
    type: string
    default: 0 3 * * *
    description: Schedule of base backups, as a five-field cron expression in UTC. The first backup starts immediately.
  backupRetentionDays:
    type: integer
    default: 30
    description: Length of the point-in-time recovery window, in days.
  backupMaxAgeHours:
    type: integer
    default: 26
    description: >-
      `BackupTooOld` fires when the last successful base backup is older than this many hours.
  restoreUrl:
    type: string
    default: ""
    description: >-
      The `backupUrl` of another stack. A new stack initialises its database from the backups there, using
      `backupEndpoint` and the same credentials as for its own backups.
  restoreTime:
    type: string
    default: ""
    description: >-
      Point in time to recover from `restoreUrl`, such as `2026-03-01T14:30:00Z`. Leave empty to recover to the end of
      the archive.

  # RabbitMQ
  rabbitmqNodeDomain:
    type: string
    default: data
    description: >-
      Reserves nodes for RabbitMQ. Brokers run on the nodes that have the label and taint `domain=VALUE`, and all other
      pods avoid those nodes. Set it to an empty string to run brokers on any node. On AWS, a change replaces the nodes
      and restarts the brokers one at a time.
  rabbitmqReplicas:
    type: integer
    default: 1
    description: >-
      Number of RabbitMQ brokers. It must be odd, and cannot be reduced later. Three brokers tolerate the loss of one.
  rabbitmqStorage:
    type: string
    default: 10Gi
    description: >-
      Volume size of each RabbitMQ broker. It must be at least twice the broker's memory limit, because RabbitMQ blocks
      publishers when free disk space falls below 1.5 times that limit.
  rabbitmqResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each RabbitMQ broker, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and `memoryLimit`.
      An omitted field falls back to its own setting, such as `rabbitmqCpuRequest`. The operator reserves a fifth of the
      memory limit as headroom.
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
    description: >-
      Seconds that a broker waits for its DNS record before it starts. Raise it if your DNS servers cache negative
      answers. The operator's default of 30 seconds would roughly double the time of a restart.
  rabbitmqTerminationGraceSeconds:
    type: integer
    default: 60
    description: >-
      Seconds that a stopping broker has to hand over its queues before it is killed. Killing it loses no messages. The
      operator's default is a week.
  rabbitmqTlsSecret:
    type: string
    default: ""
    description: >-
      Name of a Secret in the `rabbitmq` namespace that holds the brokers' `tls.crt` and `tls.key`. You create and renew
      it. When set, the brokers accept AMQP only over TLS.
  rabbitmqTlsCa:
    type: string
    default: ""
    description: >-
      PEM certificates of the CAs that clients trust for RabbitMQ. Before you change CAs, include both the current and
      the next one. The value is not secret. Requires `rabbitmqTlsSecret` or `rabbitmqExisting`.
  rabbitmqOperators:
    type: string
    default: own
    description: >-
      Which RabbitMQ operators to use. `own` installs them, `shared` installs them and also lets them reach the brokers
      of other stacks, and `existing` uses the cluster's. Installed operators stay in the cluster.
  rabbitmqOperatorsNamespace:
    type: string
    default: rabbitmq-system
    description: Namespace of the cluster's RabbitMQ topology operator. Used when `rabbitmqOperators` is `existing`.
  rabbitmqExisting:
    type: string
    default: ""
    description: >-
      Name of an existing RabbitmqCluster to use. The stack then deploys neither brokers nor RabbitMQ operators, so the
      cluster must have both operators. Set it before the first update. The settings for the brokers' size then have no
      effect, except `rabbitmqReplicas`, which the alerts use. `eco2.infra.restore` does not apply to an existing broker.
  rabbitmqExistingNamespace:
    type: string
    default: ""
    description: Namespace of the RabbitmqCluster that `rabbitmqExisting` names.
  rabbitmqExistingNetworkPolicies:
    type: boolean
    default: false
    description: >-
      Set to true if NetworkPolicies already protect `rabbitmqExisting`. The stack then adds a policy that admits its
      own pods. On brokers without policies, that policy would block all other clients.

  # Redis
  redisPassword:
    type: string
    secret: true
    description: >-
      Redis password, at least 16 characters. With `highAvailability`, Redis accepts the previous password for 15
      minutes after a change, while its clients are replaced.
  redisStorage:
    type: string
    default: 5Gi
    description: >-
      Volume size of each Redis server. It must be at least twice `redisMaxMemory`, because two copies of the
      append-only file exist during a rewrite. With `highAvailability`, allow three times, because a replica stores
      another copy while it synchronises.
  redisResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each Redis server, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and `memoryLimit`. An
      omitted field falls back to its own setting, such as `redisCpuRequest`.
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
    description: >-
      Maximum size of the data in Redis. It must not exceed three quarters of the memory limit of Redis, which forks to
      rewrite its append-only file.

  # PostgreSQL
  postgresHost:
    type: string
    default: ""
    description: >-
      Hostname of an external PostgreSQL server. It must have a database `character` that the user `postgres` owns.
      Leave empty to run PostgreSQL in the cluster.
  postgresPassword:
    type: string
    secret: true
    description: Password of the PostgreSQL user `postgres`, at least 16 characters.
  postgresStorage:
    type: string
    default: 5Gi
    description: Volume size of each PostgreSQL server.
  postgresResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each PostgreSQL server, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and
      `memoryLimit`. An omitted field falls back to its own setting, such as `postgresCpuRequest`.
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
    description: >-
      Maximum number of PostgreSQL connections. Each Character pod uses up to 11, and other pods use a few each.

  # gateway and authentication
  gatewayReplicas:
    type: integer
    default: 1
    description: Number of gateway (Envoy) pods.
  gatewayResources:
    type: object
    default:
      cpuRequest: 50m
      cpuLimit: "2"
      memoryRequest: 128Mi
      memoryLimit: 1Gi
    description: >-
      CPU and memory of each gateway pod. Envoy runs one thread per core of the CPU limit, and rejects requests when it
      uses more than three quarters of the memory limit.
  authIssuer:
    type: string
    default: ""
    description: >-
      Issuer (`iss` claim) of the tokens that the gateway accepts. When set, POST requests and requests for `/me` need a
      valid token. If empty, there is no authentication: the API trusts the `X-User-ID` header, and admits only a
      port-forward and `clientCidrs`.
  authAudience:
    type: string
    default: ""
    description: Audience that tokens must have. Required with `authIssuer`.
  authAudienceClaim:
    type: string
    default: aud
    description: >-
      Token claim that must contain `authAudience`: `aud`, or `client_id` for Amazon Cognito access tokens.
  authJwksUri:
    type: string
    default: ""
    description: >-
      URL of the token issuer's public keys. Use the `jwks_uri` from its `/.well-known/openid-configuration`.
      `authIssuer` requires either this or `authJwks`.
  authJwks:
    type: string
    default: ""
    description: The token issuer's public keys as a JSON Web Key Set. An alternative to `authJwksUri`.
  allowedHosts:
    type: string
    default: ""
    description: >-
      Comma-separated hostnames that an API without `authIssuer` serves besides `localhost`, such as
      `scan.example.com,*.corp.example`. See docs/how-to/authentication.md.
  corsOrigins:
    type: string
    default: ""
    description: Comma-separated origins that may call the API from a browser, such as `https://app.example.com`.
  gatewayTlsSecret:
    type: string
    default: ""
    description: >-
      Name of a `kubernetes.io/tls` Secret in the `scan` namespace. You create and renew it. When set, the gateway
      serves clients only over HTTPS, on port 443.

  # API
  apiReplicas:
    type: integer
    default: 1
    description: Number of API pods. With `apiScaling`, this is the minimum.
  apiServiceType:
    type: string
    default: ""
    description: >-
      Type of the Service that clients call: `ClusterIP` (reachable only inside the cluster) or `LoadBalancer`. A load
      balancer that is not internal needs `authIssuer` and a certificate. Empty means `ClusterIP`, except that the
      update refuses to remove a deployed load balancer.
  apiAllowAnonymous:
    type: boolean
    default: false
    description: >-
      Allows a load balancer without `authIssuer`. Whoever reaches it can read and erase any user's data.
  apiAllowPlainHttp:
    type: boolean
    default: false
    description: >-
      Allows a load balancer that is not internal to serve plain HTTP, as when TLS ends at a CDN. Tokens and photos
      are unencrypted on their way to it.
  apiUrl:
    type: string
    default: ""
    description: >-
      Public URL of the API, such as `https://api.example.com`. It appears in the stack's outputs; you create the DNS
      record. If empty, the outputs use the Service's address, or that of the port-forward.
  apiCertificateArn:
    type: string
    default: ""
    description: >-
      ARN of a certificate in AWS Certificate Manager. When set, the load balancer serves HTTPS on port 443 and closes
      port 80.
  apiLoadBalancerClass:
    type: string
    default: ""
    description: >-
      Class of the API's load balancer, such as `service.k8s.aws/nlb` for the AWS Load Balancer Controller. Kubernetes
      rejects a change while the load balancer exists. Leave empty for the cluster's default.
  apiLoadBalancerScheme:
    type: string
    default: ""
    description: >-
      Scheme of the API's load balancer on AWS: `internet-facing` or `internal`. A different scheme needs a new load
      balancer with a new address; see docs/how-to/aws.md. If empty, an existing load balancer keeps its scheme and a
      new one gets the controller's default.
  apiLoadBalancerTargets:
    type: string
    default: ""
    description: >-
      Set to `ip` to make the AWS Load Balancer Controller send traffic directly to the gateway pods, with readiness
      gates. If empty, traffic goes through the nodes. A change keeps the address but interrupts traffic; see
      docs/how-to/aws.md.
  apiServiceAnnotations:
    type: object
    default: {}
    description: >-
      Annotations for the Service that clients call. They override the stack's annotations of the same name. Set one
      with `--path` and a key such as `'eco2:apiServiceAnnotations["example.com/name"]'`.
  apiResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each API pod, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and `memoryLimit`. An
      omitted field falls back to its own setting, such as `apiCpuRequest`. A pod decodes two photos at a time, and
      large photos need up to 800 MB.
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
      Maximum number of accepted scans, and of webhooks, that wait in Redis to be published to RabbitMQ. Beyond it, the
      API answers 429.
  userOpenScans:
    type: integer
    default: -1
    description: >-
      Maximum number of unfinished scans per user. Beyond it, the API answers 429. 0 means no limit. -1 means 5 if the
      stack sets `authIssuer` or `production`, and otherwise no limit.
  userScansPerDay:
    type: integer
    default: 0
    description: >-
      Maximum number of scans that a user may start in 24 hours. Beyond it, the API answers 429. 0 means no limit.
  stateTtlSeconds:
    type: integer
    default: 3600
    description: Seconds for which a scan's status and result are kept after its last change. At least 60.
  apiScaling:
    type: string
    default: none
    description: >-
      Autoscaler of the API pods: `none`, or `hpa` to scale by CPU usage. `hpa` requires metrics-server.
  apiMaxReplicas:
    type: integer
    default: 6
    description: Maximum number of API pods when `apiScaling` is `hpa`.
  apiCpuTarget:
    type: integer
    default: 70
    description: Target CPU usage of the API pods, in percent of their CPU request. Used when `apiScaling` is `hpa`.

  # scan workers
  workerReplicas:
    type: integer
    default: 2
    description: Number of scan worker pods. With `workerScaling`, this is the minimum.
  workerConcurrency:
    type: integer
    default: 500
    description: >-
      Number of scans that each scan worker pod processes at once, with one thread per scan. It can be high because the
      threads mostly wait for the model.
  workerResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each scan worker pod, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and `memoryLimit`.
      An omitted field falls back to its own setting, such as `workerCpuRequest`.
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
      Autoscaler of the scan worker pods: `none`, `keda` or `hpa`. `keda` scales by queue length and requires KEDA 2.16
      or later. `hpa` scales by CPU usage and requires metrics-server; it suits only a fast model, because waiting
      workers use no CPU.
  workerMaxReplicas:
    type: integer
    default: 6
    description: Maximum number of scan worker pods when `workerScaling` is `keda` or `hpa`.
  workerCpuTarget:
    type: integer
    default: 70
    description: >-
      Target CPU usage of the scan worker pods, in percent of their CPU request. Used when `workerScaling` is `hpa`.
  workerMessagesPerPod:
    type: integer
    default: 400
    description: >-
      Target number of queued and running scans per worker pod when `workerScaling` is `keda`. It must not exceed
      `workerConcurrency`. Keep it lower, because a new pod takes time to start.

  # webhooks
  webhookSecret:
    type: string
    default: ""
    description: >-
      Master secret from which each user's webhook signing secret is derived, at least 16 characters. Set it with
      `--secret`. Changing it changes every user's secret. If empty, webhooks are disabled.
  webhookPrivateCidrs:
    type: string
    default: ""
    description: >-
      Comma-separated private CIDR ranges to which webhooks may be sent. By default, only public addresses are allowed.
      Every user can send webhooks to the ranges that you list.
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
    description: >-
      CPU and memory of each reward worker pod, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and
      `memoryLimit`. An omitted field falls back to its own setting, such as `rewardWorkerCpuRequest`.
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
    description: Seconds between automatic replays of dead-lettered rewards. A message is archived after three replays.
  celeryBeatResources:
    type: object
    default: {}
    description: >-
      CPU and memory of the celery-beat scheduler pod, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and
      `memoryLimit`. An omitted field falls back to its own setting, such as `celeryBeatCpuRequest`.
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
    description: Number of pods of the Character service, which grants rewards.
  eventRetentionDays:
    type: integer
    default: 0
    description: Days for which events stay in the event store. 0 keeps them forever.
  characterResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each Character pod, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and `memoryLimit`.
      An omitted field falls back to its own setting, such as `characterCpuRequest`.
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
    description: >-
      Number of pods of each of the two workers that save rewards to PostgreSQL, character-worker and users-worker.
  saverResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each character-worker and users-worker pod, in the fields `cpuRequest`, `cpuLimit`,
      `memoryRequest` and `memoryLimit`. An omitted field falls back to its own setting, such as `saverCpuRequest`.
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
      Transport that delivers events to their consumers: `rabbitmq` or `kafka`. See docs/how-to/events.md.
  kafkaBootstrap:
    type: string
    default: ""
    description: >-
      Comma-separated bootstrap servers of an existing Kafka, such as `kafka.kafka.svc:9092`. If empty and `eventBus` is
      `kafka`, the stack deploys Kafka, which requires the Strimzi operator.
  kafkaSecret:
    type: string
    default: ""
    description: >-
      Name of a Secret in the `events` namespace with `ca.crt`, `user.crt` and `user.key`, for TLS connections to
      `kafkaBootstrap`. Leave empty to connect without TLS.
  kafkaVersion:
    type: string
    default: 4.3.2
    description: Kafka version that Strimzi runs. The installed Strimzi operator must support it.
  kafkaMetadataVersion:
    type: string
    default: ""
    description: >-
      Version of Kafka's metadata format, such as 4.2. If empty, it follows the major and minor version of
      `kafkaVersion`. Brokers cannot be downgraded below it, so keep the old value until you trust a new `kafkaVersion`.
  kafkaReplicas:
    type: integer
    default: 3
    description: >-
      Number of Kafka brokers, which must be odd if the stack deploys them. Each topic is replicated to up to three
      brokers.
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
    description: Number of events-worker pods, which consume events from Kafka. More than 3 pods add no throughput.
  eventsWorkerResources:
    type: object
    default: {cpuRequest: 50m, cpuLimit: "1", memoryRequest: 128Mi, memoryLimit: 512Mi}
    description: CPU and memory of each events-worker pod, and of the `outbox` pod that supervises Debezium.

  # token block list
  authzReplicas:
    type: integer
    default: 1
    description: Number of pods of authz, the service that rejects blocked tokens.
  authzResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each authz pod, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and `memoryLimit`. An
      omitted field falls back to its own setting, such as `authzCpuRequest`.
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
      Which model classifies photos. `external` calls the endpoint at `modelBaseUrl` and requires `modelApiKey`.
      `builtin` runs a model in the cluster and requires `modelImage`.
  modelBaseUrl:
    type: string
    default: https://api.openai.com/v1
    description: >-
      Base URL of the external model's OpenAI-compatible API. It may include a query, such as Azure's `api-version`.
  modelApiKey:
    type: string
    default: unset
    description: API key for `modelBaseUrl`. Required when `model` is `external`. Set it with `--secret`.
  modelVision:
    type: string
    default: gpt-5.2
    description: Name of the external model that classifies the photo.
  modelAnswer:
    type: string
    default: gpt-5.2
    description: Name of the external model that writes the answer.
  modelTimeoutSeconds:
    type: integer
    default: 60
    description: >-
      Timeout of one call to the model. A longer one also extends the scan workers' grace period. For a slow server,
      also lower `workerConcurrency`.
  modelRequestFields:
    type: string
    default: ""
    description: >-
      JSON object whose fields are added to each request to the external model, such as `{"temperature": 0}`. It is not
      treated as a secret.
  imageUrlDownloader:
    type: string
    default: ""
    description: >-
      Who downloads a scan's `image_url`. `worker` lets the scan workers connect to port 443 of public addresses.
      `model` passes the URL on, and `none` accepts only uploads. Empty means `worker`, or `none` if `modelCidrs`
      restricts the workers' access to an external model.
  modelReplicas:
    type: integer
    default: 1
    description: Number of pods of the built-in model.
  modelThreads:
    type: integer
    default: 1
    description: >-
      Number of photos that each pod of the built-in model processes at once. Each photo uses one core, or up to four
      while they are idle.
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
    description: >-
      Install prometheus-operator and Prometheus. Set to false if the cluster already has both. The stack creates its
      ServiceMonitors, alert rules and dashboards either way.
  prometheusRelease:
    type: string
    default: prometheus
    description: >-
      Value of the `release` label by which Prometheus selects ServiceMonitors and rules. With kube-prometheus-stack,
      use the name of its Helm release.
  prometheusVersion:
    type: string
    default: ""
    description: >-
      Version of Prometheus in `prometheusImage`. The operator uses it to choose command-line flags.
      Empty means the version in the image's tag, or 3.13.4 if the tag has none.
  prometheusRetentionDays:
    type: integer
    default: 15
    description: Days for which Prometheus keeps metrics. At least 3, the longest window of an alert.
  prometheusStorage:
    type: string
    default: 10Gi
    description: Volume size of each Prometheus pod. 6,000 series scraped every 15 seconds need about 70 MB per day.
  prometheusResources:
    type: object
    default: {}
    description: >-
      CPU and memory of each Prometheus pod, in the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and `memoryLimit`.
      An omitted field falls back to its own setting, such as `prometheusCpuRequest`.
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
    description: >-
      `QueueTooLong` fires when a work queue holds more than this many messages, and `EventsWait` when more events wait
      in Kafka. With 0, it is twice the number of worker threads, and at least 1000.
  alertUnackedMessages:
    type: integer
    default: 0
    description: >-
      `TooManyUnacked` fires when the work queues together have more than this many unacknowledged messages. With 0, it
      is 1.5 times the number of worker threads, and at least 100.
  alertActiveTasks:
    type: integer
    default: 0
    description: >-
      `WorkersFull` fires when more than this many tasks are running. With 0, it is 95% of the number of worker threads.
  alertFailuresPerMinute:
    type: integer
    default: 10
    description: >-
      `TasksFail` fires when failed tasks and rejected messages together exceed this many per minute.
  alertOutboxSeconds:
    type: integer
    default: 120
    description: >-
      `OutboxWaits` fires when an accepted scan has waited more than this many seconds to be published to RabbitMQ. Keep
      it longer than a broker restart.
  alertRewardPendingSeconds:
    type: integer
    default: 300
    description: >-
      `RewardsPending` fires when rewards have been waiting for this many seconds. Keep it longer than the web page
      waits for a reward, and shorter than all retries plus one replay.
  alertReplaySeconds:
    type: integer
    default: 1200
    description: >-
      `DeadLettersStay` fires when an automatically replayed dead-letter queue has not been empty for this many seconds.
      Allow enough time for three replays and their retries.
  alertRunbooks:
    type: string
    default: docs/runbooks.md
    description: URL at which you publish docs/runbooks.md. Each alert links to it, with the alert's name as the anchor.
  alertWebhookUrl:
    type: string
    default: ""
    description: URL that receives every alert as Alertmanager's webhook JSON. Set it with `--secret`.
  alertSlackUrl:
    type: string
    default: ""
    description: URL of a Slack incoming webhook that receives every alert. Set it with `--secret`.
  alertReceiverPorts:
    type: string
    default: "443"
    description: >-
      Comma-separated ports on which Alertmanager may call its receivers. For a Service in the cluster, give the port of
      its pods.
  alertReceiverCidrs:
    type: string
    default: ""
    description: >-
      Comma-separated CIDR ranges in which Alertmanager may call its receivers. If this and `alertReceiverNamespace` are
      both empty, it may call any public address.
  alertReceiverNamespace:
    type: string
    default: ""
    description: Namespace of an alert receiver that is a Service in the cluster.
  alertmanagerVersion:
    type: string
    default: ""
    description: >-
      Version of Alertmanager in `alertmanagerImage`. The operator uses it to choose command-line flags.
      Empty means the version in the image's tag, or 0.28.1 if the tag has none.

  # AWS
  awsClusterName:
    type: string
    default: ""
    description: >-
      Name of the existing EKS cluster. When set, the stack creates a node group for RabbitMQ, EBS storage and an ECR
      repository. Leave empty to create no AWS resources.
  awsVpcId:
    type: string
    default: ""
    description: ID of the EKS cluster's VPC. Required only for ElastiCache and RDS.
  awsSubnetIds:
    type: string
    default: ""
    description: >-
      Comma-separated IDs of three or more private subnets with outbound access, each in a different availability zone.
      An update that changes them is rejected; see docs/how-to/aws.md.
  awsClusterSecurityGroupId:
    type: string
    default: ""
    description: ID of the cluster security group that EKS created for the nodes and pods.
  awsDataInstanceType:
    type: string
    default: m7i.large
    description: >-
      EC2 instance type of the RabbitMQ nodes. The default has two cores. RabbitMQ's production checklist asks for four,
      which `m7i.xlarge` has.
  awsDataAmiType:
    type: string
    default: AL2023_x86_64_STANDARD
    description: >-
      AMI type of the RabbitMQ nodes. It must match the CPU architecture of `awsDataInstanceType` and of the images. An
      update that changes it is rejected; see docs/how-to/aws.md.
  awsDataDiskGib:
    type: integer
    default: 50
    description: >-
      Root disk size of each RabbitMQ node, in GiB. It holds images and logs; the brokers have their own volumes.
  awsCniOnNodes:
    type: boolean
    default: true
    description: >-
      Give the RabbitMQ nodes the IAM permissions of the VPC CNI. Set to false if the vpc-cni add-on has its own role.
  awsEbsCsi:
    type: boolean
    default: true
    description: Install the EBS CSI driver and create the StorageClass. Set to false if the cluster already has both.
  awsPodIdentityAgent:
    type: boolean
    default: true
    description: Install the EKS Pod Identity agent. Set to false if the cluster already has it.
  awsBackups:
    type: boolean
    default: false
    description: >-
      Back up PostgreSQL to S3 without access keys. The stack creates an IAM role, its Pod Identity association and,
      unless `backupUrl` is set, a bucket. Requires `highAvailability`.
  awsRepository:
    type: string
    default: eco2-app
    description: >-
      Name of the ECR repository to create for the application's image. Set it to an empty string to create none.
  elasticacheTokenUpdate:
    type: string
    default: ""
    description: >-
      How ElastiCache applies a new `redisPassword`. First use `ROTATE`, which accepts both passwords, then `SET`, which
      accepts only the new one. Empty keeps the current strategy. See docs/how-to/aws.md.
  elasticacheNodeType:
    type: string
    default: ""
    description: >-
      ElastiCache node type, such as `cache.m7g.large`. When set, the stack uses ElastiCache instead of running Redis in
      the cluster.
  rdsInstanceClass:
    type: string
    default: ""
    description: >-
      RDS instance class, such as `db.m7g.large`. When set, the stack uses RDS instead of running PostgreSQL in the
      cluster.

  # logs and traces
  logLevel:
    type: string
    default: INFO
    description: >-
      Log level of the application's services: `DEBUG`, `INFO`, `WARNING` or `ERROR`.
  otlpEndpoint:
    type: string
    default: ""
    description: >-
      URL of a collector that accepts traces as OTLP over HTTP, such as `http://collector.tracing.svc:4318`. If empty,
      tracing is disabled.
