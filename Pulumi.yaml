name: eco2
description: Message-driven waste advice on Kubernetes - RabbitmqCluster, quorum queues, Celery workers, Redis, API
main: stacks
runtime:
  name: python
  options:
    toolchain: pip
    # `pulumi install` fills it from stacks/requirements.txt, and `make` from the lock files.
    virtualenv: .venv

# Every key with its default, read by infra/config/settings.py. The stack files hold what differs between stacks.
# A key without a default must be set: pulumi config set [--secret] <key> <value>
config:
  # The provider, the same for every stack. A rotated password is written into its Secret in place: replaced, the Secret
  # would be missing for a moment. With enablePatchForce, the plugin (from 4.29 on) sets back a field that someone has
  # changed by hand, when it updates that object; see docs/how-to/operations.md.
  kubernetes:enableSecretMutable:
    value: "true"
  kubernetes:enableConfigMapMutable:
    value: "true"
  kubernetes:enablePatchForce:
    value: "true"

  # images
  appImage:
    type: string
    description: Image built from app/Dockerfile, with a tag or digest; all services of the app run it
  gatewayImage:
    type: string
    default: envoyproxy/envoy:distroless-v1.40.2@sha256:09ca6f2140a61ad8df11779a4a30d52b48433d444466328494f9188c9c35eded
    description: Image of Envoy, the gateway
  rabbitmqImage:
    type: string
    default: rabbitmq:4.2.9-management
    description: Image of the brokers; docs/how-to/upgrade.md says which versions brokers with data can move to
  redisImage:
    type: string
    default: redis:8.2.10
    description: Image of Redis
  postgresImage:
    type: string
    default: postgres:17.12
    description: Image of PostgreSQL, 17 or later, whose sort order does not change with the image's C library
  postgresClusterImage:
    type: string
    default: ghcr.io/cloudnative-pg/postgresql:17.12-system-trixie
    description: Image of PostgreSQL with highAvailability, made for CloudNativePG and with Barman Cloud; a tag that begins with no version means 17
  postgresOperatorImage:
    type: string
    default: ""
    description: Image of CloudNativePG's operator, empty for the one in its manifest
  kafkaConnectImage:
    type: string
    default: quay.io/debezium/connect:3.7.1.Final
    description: Image of Kafka Connect with Debezium, for eventBus kafka
  modelImage:
    type: string
    default: ""
    description: Image built from app/builtin_model/Dockerfile, with a tag or digest; must be set for model builtin
  imageDigests:
    type: string
    default: optional
    description: required refuses images that are named by a tag alone; or optional
  imagePullPolicy:
    type: string
    default: Always
    description: Always, IfNotPresent or Never, for every container; with Always a node asks the registry whether it may have the image, with IfNotPresent pods start without the registry
  clusterOperatorImage:
    type: string
    default: ""
    description: Image of the RabbitMQ cluster operator, empty for the one in its manifest
  topologyOperatorImage:
    type: string
    default: ""
    description: Image of the RabbitMQ topology operator, empty for the one in its manifest
  prometheusImage:
    type: string
    default: quay.io/prometheus/prometheus:v3.13.4
    description: Image of Prometheus
  prometheusOperatorImage:
    type: string
    default: ""
    description: Image of prometheus-operator, empty for the one in its manifest
  prometheusConfigReloaderImage:
    type: string
    default: ""
    description: Image of what reloads Prometheus' configuration, of the operator's version; empty for the one in the operator's manifest
  alertmanagerImage:
    type: string
    default: quay.io/prometheus/alertmanager:v0.28.1
    description: Image of Alertmanager, which runs only with alertWebhookUrl or alertSlackUrl
  redisExporterImage:
    type: string
    default: oliver006/redis_exporter:v1.69.0
    description: Image of the exporter of Redis' metrics
  postgresExporterImage:
    type: string
    default: quay.io/prometheuscommunity/postgres-exporter:v0.17.1
    description: Image of the exporter of PostgreSQL's metrics

  # operators
  clusterOperatorManifest:
    type: string
    default: https://github.com/rabbitmq/cluster-operator/releases/download/v2.16.0/cluster-operator.yml
    description: URL or file of the cluster operator's manifest; a relative file starts at the project's root
  clusterOperatorManifestSha256:
    type: string
    default: ""
    description: Checksum of that manifest; `eco2 setup` or `python -m infra.manifests pin --stack <stack>` writes it
  topologyOperatorManifest:
    type: string
    default: https://github.com/rabbitmq/messaging-topology-operator/releases/download/v1.16.0/messaging-topology-operator.yaml
    description: URL or file of the topology operator's manifest; the -with-certmanager one for topologyWebhooks
  topologyOperatorManifestSha256:
    type: string
    default: ""
    description: Checksum of that manifest; `eco2 setup` or `python -m infra.manifests pin --stack <stack>` writes it
  topologyWebhooks:
    type: boolean
    default: false
    description: Keep the admission webhooks and certificates in the manifests of both RabbitMQ operators; needs cert-manager in the cluster
  topologyOperatorVersion:
    type: string
    default: ""
    description: Version of a topology operator that the stack does not install, such as 1.20.1; empty means older than 1.20. `eco2 setup` writes it
  postgresOperator:
    type: string
    default: own
    description: With highAvailability, own installs CloudNativePG's operator and existing uses the cluster's; removing an own operator deletes every database of CloudNativePG
  postgresOperatorNamespace:
    type: string
    default: cnpg-system
    description: Where the operator runs, for postgresOperator existing
  postgresOperatorManifest:
    type: string
    default: https://github.com/cloudnative-pg/cloudnative-pg/releases/download/v1.30.2/cnpg-1.30.2.yaml
    description: URL or file of the manifest of CloudNativePG's operator; a relative file starts at the project's root
  postgresOperatorManifestSha256:
    type: string
    default: ""
    description: Checksum of that manifest; `eco2 setup` or `python -m infra.manifests pin --stack <stack>` writes it once highAvailability is set
  prometheusOperatorManifest:
    type: string
    default: https://github.com/prometheus-operator/prometheus-operator/releases/download/v0.85.0/bundle.yaml
    description: URL or file of prometheus-operator's manifest; a relative file starts at the project's root
  prometheusOperatorManifestSha256:
    type: string
    default: ""
    description: Checksum of that manifest; `eco2 setup` or `python -m infra.manifests pin --stack <stack>` writes it

  # network
  clientCidrs:
    type: string
    default: 0.0.0.0/0
    description: Address ranges of the clients that may call the API, separated by commas; a load balancer gets them as its source ranges. Not used with gatewayNamespace, whose gateway chooses the clients
  nodeCidrs:
    type: string
    default: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10
    description: Address ranges of the nodes and of the API's load balancer, from which pods see its clients come; for apiServiceType LoadBalancer with clientCidrs
  gatewayNamespace:
    type: string
    default: ""
    description: Namespace of a gateway of the cluster, whose pods may call the API and authz; it takes the place of the stack's own. Empty for none
  kubernetesApiCidrs:
    type: string
    default: 0.0.0.0/0
    description: Address ranges of the Kubernetes API servers and of their Service, for the operators, the brokers, Prometheus, CloudNativePG's instances and Kafka; network plugins judge by one or the other
  kubernetesApiPorts:
    type: string
    default: 443,6443
    description: Ports of the Kubernetes API's Service and of its servers, separated by commas
  webhookNamespace:
    type: string
    default: ""
    description: Namespace of the pods through which the Kubernetes API calls webhooks, for topologyWebhooks and for CloudNativePG with highAvailability; empty where it calls them itself
  dnsPods:
    type: string
    default: kube-system/k8s-app=kube-dns
    description: DNS servers of the cluster, as namespace/label=value, separated by commas
  dnsCidrs:
    type: string
    default: ""
    description: Address ranges of DNS servers that are no pods or listen on their node, such as NodeLocal DNSCache; empty for none
  dnsPorts:
    type: string
    default: "53"
    description: Ports on which the DNS servers themselves listen, separated by commas
  modelCidrs:
    type: string
    default: 0.0.0.0/0
    description: Address ranges of a model outside of the cluster; one that is a Service is found by its namespace
  modelPodPort:
    type: integer
    default: 0
    description: Port of the model's pods, where it is a Service of the cluster with another port; 0 for the port in modelBaseUrl
  authJwksCidrs:
    type: string
    default: 0.0.0.0/0
    description: Address ranges of the server of authJwksUri outside of the cluster; one that is a Service is found by its namespace
  authJwksPodPort:
    type: integer
    default: 0
    description: Port of that server's pods, where it is a Service of the cluster with another port; 0 for the port in authJwksUri
  otlpCidrs:
    type: string
    default: 10.0.0.0/8
    description: Address ranges of a collector of traces outside of the cluster; one that is a Service is found by its namespace
  otlpPodPort:
    type: integer
    default: 0
    description: Port of the collector's pods, where it is a Service of the cluster with another port; 0 for the port in otlpEndpoint
  storeCidrs:
    type: string
    default: 10.0.0.0/8
    description: Address ranges of an external Redis, PostgreSQL and Kafka; a PostgreSQL or Kafka that is a Service is found by its namespace
  prometheusNamespace:
    type: string
    default: monitoring
    description: Namespace of the cluster's own Prometheus, without monitoringOperator
  kedaNamespace:
    type: string
    default: keda
    description: Namespace of the cluster's KEDA, for workerScaling keda
  strimziNamespace:
    type: string
    default: strimzi
    description: Namespace of the cluster's Strimzi operator, for eventBus kafka without kafkaBootstrap
  istio:
    type: boolean
    default: false
    description: Istio puts sidecars into the app's pods, and they may reach istiod; needs Istio's CNI plugin

  # storage
  storageClass:
    type: string
    default: gp3
    description: StorageClass of all volumes of the stack
  storePriorityClass:
    type: string
    default: ""
    description: >-
      An existing PriorityClass for the pods that have a volume. Empty: the stack creates the class eco2-stores with
      the value 1000000, so that these pods can evict stateless ones from a full node
  protectData:
    type: boolean
    default: false
    description: Refuse to delete namespaces, the RabbitmqCluster, the vhost, its queues, Redis and PostgreSQL

  # availability
  highAvailability:
    type: boolean
    default: false
    description: Redis and PostgreSQL with replicas that take over, and at least two pods of each service; needs three nodes beside those of the brokers; docs/how-to/high-availability.md has the steps for a running stack
  moveStores:
    type: string
    default: ""
    description: For one update of a running stack, forward takes its data along into highAvailability and back returns to the single stores; docs/how-to/high-availability.md has the steps

  # backups
  backupUrl:
    type: string
    default: ""
    description: Bucket and path for PostgreSQL's backups, such as s3://my-backups/prod, empty at first and this stack's alone; needs highAvailability. Empty for no backups, or for the bucket that awsBackups creates
  backupEndpoint:
    type: string
    default: ""
    description: Address of the S3 service, empty for that of AWS
  backupAccessKeyId:
    type: string
    default: ""
    description: Access key for the bucket, set with --secret; without keys the pods' IAM role is used
  backupSecretAccessKey:
    type: string
    default: ""
    description: Secret key for the bucket, set with --secret
  backupRoleArn:
    type: string
    default: ""
    description: IAM role for the ServiceAccount postgres/postgres-ha on EKS, in place of keys; needs an OIDC provider (IRSA). awsBackups creates a role instead
  backupCidrs:
    type: string
    default: 0.0.0.0/0
    description: Address ranges of the S3 service, unless backupEndpoint names a Service of the cluster
  backupSchedule:
    type: string
    default: 0 3 * * *
    description: When a base backup is made, as five fields of cron in UTC; the first one is made at once
  backupRetentionDays:
    type: integer
    default: 30
    description: Any moment of so many days can be restored
  backupMaxAgeHours:
    type: integer
    default: 26
    description: An alert fires when the last good base backup is older
  restoreUrl:
    type: string
    default: ""
    description: The backupUrl of another stack, from whose backups a new stack's database starts; it is read with backupEndpoint and the backups' keys or role
  restoreTime:
    type: string
    default: ""
    description: The moment that restoreUrl returns to, such as 2026-03-01T14:30:00Z; empty for the end of the archive

  # brokers
  rabbitmqNodeDomain:
    type: string
    default: data
    description: Brokers run on the nodes labelled and tainted domain=<this>, everything else on the others; empty for any
  rabbitmqReplicas:
    type: integer
    default: 1
    description: Number of brokers, odd
  rabbitmqStorage:
    type: string
    default: 10Gi
    description: Volume of each broker, at least twice its memory limit; below 1.5 times the limit of free disk all publishers are blocked
  rabbitmqResources:
    type: object
    default: {}
    description: CPU and memory of each broker, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out. The operator keeps a fifth of the memory limit free
  rabbitmqCpuRequest:
    type: string
    default: 500m
    description: CPU request of each broker; older way to set rabbitmqResources.cpuRequest
  rabbitmqCpuLimit:
    type: string
    default: "1"
    description: CPU limit of each broker; older way to set rabbitmqResources.cpuLimit
  rabbitmqMemoryRequest:
    type: string
    default: 1Gi
    description: Memory request of each broker; older way to set rabbitmqResources.memoryRequest
  rabbitmqMemoryLimit:
    type: string
    default: 2Gi
    description: Memory limit of each broker; older way to set rabbitmqResources.memoryLimit
  rabbitmqDelayStartSeconds:
    type: integer
    default: 3
    description: Seconds that a broker waits for its DNS name before it starts; the operator's own 30 s, for DNS servers that cache missing names, would be half of a restart
  rabbitmqTerminationGraceSeconds:
    type: integer
    default: 60
    description: Seconds that a broker may take to hand over its queues before it is killed, which loses no message; the operator's own default is a week
  rabbitmqTlsSecret:
    type: string
    default: ""
    description: Secret in the namespace rabbitmq with the brokers' tls.crt and tls.key, which you make and renew; AMQP then goes by TLS alone. Empty for plain
  rabbitmqTlsCa:
    type: string
    default: ""
    description: PEM certificates of who has signed tls.crt, and of who will sign the next one; public, and given to every client. Needs rabbitmqTlsSecret or rabbitmqExisting
  rabbitmqOperators:
    type: string
    default: own
    description: own installs RabbitMQ's two operators; shared also lets them reach the brokers of other stacks; existing uses those that the cluster has. Going to existing uninstalls the stack's own, which deletes every broker of the cluster
  rabbitmqOperatorsNamespace:
    type: string
    default: rabbitmq-system
    description: Namespace of the cluster's topology operator, for rabbitmqOperators existing
  rabbitmqExisting:
    type: string
    default: ""
    description: Name of a RabbitmqCluster that the cluster has, with both operators; the stack then has neither broker nor operators of its own. Empty for none. Choose before the first update
  rabbitmqExistingNamespace:
    type: string
    default: ""
    description: Namespace of rabbitmqExisting
  rabbitmqExistingNetworkPolicies:
    type: boolean
    default: false
    description: NetworkPolicies protect rabbitmqExisting, so the stack adds one that lets its pods in; for brokers without any, that one would shut out all other clients

  # Redis
  redisPassword:
    type: string
    secret: true
    description: Password of Redis, at least 16 characters
  redisStorage:
    type: string
    default: 5Gi
    description: Volume of Redis, at least twice redisMaxMemory; while the append-only file is rewritten there are two
  redisResources:
    type: object
    default: {}
    description: CPU and memory of Redis, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  redisCpuRequest:
    type: string
    default: 200m
    description: CPU request of Redis; older way to set redisResources.cpuRequest
  redisCpuLimit:
    type: string
    default: "1"
    description: CPU limit of Redis; older way to set redisResources.cpuLimit
  redisMemoryRequest:
    type: string
    default: 256Mi
    description: Memory request of Redis; older way to set redisResources.memoryRequest
  redisMemoryLimit:
    type: string
    default: 1Gi
    description: Memory limit of Redis; older way to set redisResources.memoryLimit
  redisMaxMemory:
    type: string
    default: 640Mi
    description: What Redis may hold; at most three quarters of its memory limit, because it forks to rewrite its file
  redisWaitAof:
    type: boolean
    default: false
    description: Answer 202 only after Redis has written the scan to disk, which costs an fsync each; without it a power loss of Redis' node may lose the last second of scans

  # PostgreSQL
  postgresHost:
    type: string
    default: ""
    description: Name of an external server, whose database character the user postgres owns; empty for one in the cluster
  postgresPassword:
    type: string
    secret: true
    description: Password of PostgreSQL's user postgres, at least 16 characters
  postgresStorage:
    type: string
    default: 5Gi
    description: Volume of PostgreSQL
  postgresResources:
    type: object
    default: {}
    description: CPU and memory of PostgreSQL, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  postgresCpuRequest:
    type: string
    default: 200m
    description: CPU request of PostgreSQL; older way to set postgresResources.cpuRequest
  postgresCpuLimit:
    type: string
    default: "1"
    description: CPU limit of PostgreSQL; older way to set postgresResources.cpuLimit
  postgresMemoryRequest:
    type: string
    default: 256Mi
    description: Memory request of PostgreSQL; older way to set postgresResources.memoryRequest
  postgresMemoryLimit:
    type: string
    default: 1Gi
    description: Memory limit of PostgreSQL; older way to set postgresResources.memoryLimit
  postgresMaxConnections:
    type: integer
    default: 100
    description: Connections that PostgreSQL takes; each Character pod keeps up to 11, other pods a few

  # gateway
  gatewayReplicas:
    type: integer
    default: 1
    description: Number of gateway pods
  gatewayResources:
    type: object
    default:
      cpuRequest: 50m
      cpuLimit: "2"
      memoryRequest: 128Mi
      memoryLimit: 1Gi
    description: CPU and memory of a gateway pod. It has a thread for each core of the CPU limit, and refuses requests above three quarters of the memory limit
  authIssuer:
    type: string
    default: ""
    description: Whose tokens are good, as their `iss` says; POSTs and requests for /me then need such a token. Empty to believe the user id in X-User-ID, whoever sends it
  authAudience:
    type: string
    default: ""
    description: The audience that tokens must have, for authIssuer
  authAudienceClaim:
    type: string
    default: aud
    description: The claim that holds authAudience, aud or client_id (Amazon Cognito's access tokens)
  authJwksUri:
    type: string
    default: ""
    description: Where the issuer publishes its keys, the `jwks_uri` of its /.well-known/openid-configuration; for authIssuer, unless authJwks has them
  authJwks:
    type: string
    default: ""
    description: The issuer's public keys themselves, a JSON Web Key Set, in place of authJwksUri
  corsOrigins:
    type: string
    default: ""
    description: Origins whose pages may call the API from a browser, like https://app.example.com, separated by commas; empty for none
  gatewayTlsSecret:
    type: string
    default: ""
    description: Secret of type kubernetes.io/tls in the namespace scan, which you make and renew; clients then reach the gateway by HTTPS on port 443 only. Empty for none

  # API
  apiReplicas:
    type: integer
    default: 1
    description: Number of API pods
  apiServiceType:
    type: string
    default: ClusterIP
    description: ClusterIP or LoadBalancer
  apiUrl:
    type: string
    default: ""
    description: Address that clients call, like https://api.example.com, for the outputs; you make its DNS record. Empty for the Service's own address
  apiCertificateArn:
    type: string
    default: ""
    description: ARN of a certificate in AWS Certificate Manager; the load balancer then takes HTTPS on port 443, and nothing on port 80. Empty for none
  apiLoadBalancerClass:
    type: string
    default: ""
    description: Controller that makes the load balancer, like service.k8s.aws/nlb for the AWS Load Balancer Controller; Kubernetes refuses to change it while the load balancer exists. Empty for the cluster's default
  apiLoadBalancerScheme:
    type: string
    default: ""
    description: On AWS, internet-facing or internal; another scheme takes another load balancer, with another address (docs/how-to/aws.md). Empty to keep the scheme, or to take the controller's default
  apiLoadBalancerTargets:
    type: string
    default: ""
    description: Set to ip to have the AWS Load Balancer Controller send clients straight to the gateway's pods, with readiness gates; a change keeps the address but interrupts traffic (docs/how-to/aws.md). Empty for the controller's default, which is the nodes
  apiServiceAnnotations:
    type: object
    default: {}
    description: Annotations of the Service that clients call; they take the place of the stack's own with the same names
  apiResources:
    type: object
    default: {}
    description: CPU and memory of an API pod, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out. Beside its event loop it prepares two photos at a time, and decoding large ones takes up to 600 MB
  apiCpuRequest:
    type: string
    default: 250m
    description: CPU request of an API pod; older way to set apiResources.cpuRequest
  apiCpuLimit:
    type: string
    default: "2"
    description: CPU limit of an API pod; older way to set apiResources.cpuLimit
  apiMemoryRequest:
    type: string
    default: 256Mi
    description: Memory request of an API pod; older way to set apiResources.memoryRequest
  apiMemoryLimit:
    type: string
    default: 1Gi
    description: Memory limit of an API pod; older way to set apiResources.memoryLimit
  outboxMaxEntries:
    type: integer
    default: 5000
    description: Scans that may wait for the broker, in Redis; more are answered with 429
  userOpenScans:
    type: integer
    default: 0
    description: Scans that one user may have open at the same time; more are answered with 429. 0 for no limit
  userScansPerDay:
    type: integer
    default: 0
    description: Scans that one user may start within 24 hours; more are answered with 429. 0 for no limit
  stateTtlSeconds:
    type: integer
    default: 3600
    description: Seconds that a scan's state is kept after its last change
  apiScaling:
    type: string
    default: none
    description: none, or hpa by CPU (needs metrics-server); apiReplicas are then the least
  apiMaxReplicas:
    type: integer
    default: 6
    description: Most API pods that apiScaling may make
  apiCpuTarget:
    type: integer
    default: 70
    description: Percent of their CPU request that API pods use on average, for apiScaling

  # workers
  workerReplicas:
    type: integer
    default: 2
    description: Number of worker pods
  workerConcurrency:
    type: integer
    default: 500
    description: Scans that one worker pod holds at the same time, a thread for each; nearly all of them wait for the model
  workerResources:
    type: object
    default: {}
    description: CPU and memory of a worker pod, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  workerCpuRequest:
    type: string
    default: 500m
    description: CPU request of a worker pod; older way to set workerResources.cpuRequest
  workerCpuLimit:
    type: string
    default: "2"
    description: CPU limit of a worker pod; older way to set workerResources.cpuLimit
  workerMemoryRequest:
    type: string
    default: 1Gi
    description: Memory request of a worker pod; older way to set workerResources.memoryRequest
  workerMemoryLimit:
    type: string
    default: 4Gi
    description: Memory limit of a worker pod; older way to set workerResources.memoryLimit
  workerScaling:
    type: string
    default: none
    description: none, hpa by CPU (needs metrics-server, and a quick model, because workers that wait use no CPU), or keda by the length of queues (needs KEDA 2.16 or later); workerReplicas are then the least
  workerMaxReplicas:
    type: integer
    default: 6
    description: Most worker pods that workerScaling may make
  workerCpuTarget:
    type: integer
    default: 70
    description: Percent of their CPU request that worker pods use on average, for workerScaling hpa
  workerMessagesPerPod:
    type: integer
    default: 400
    description: Scans that wait or are worked on for each worker pod, for workerScaling keda; at most workerConcurrency, and less because a new pod takes a while

  # webhooks
  webhookSecret:
    type: string
    default: ""
    description: Secret of which the users' secrets for webhooks are made, at least 16 characters, to be set with --secret; another one changes all of them. Empty for no webhooks
  webhookPrivateCidrs:
    type: string
    default: ""
    description: Ranges of private addresses that webhooks may go to all the same, separated by commas. Every user may then have them sent there
  webhookWorkerReplicas:
    type: integer
    default: 1
    description: Number of webhook worker pods
  webhookWorkerResources:
    type: object
    default:
      cpuRequest: 50m
      cpuLimit: "1"
      memoryRequest: 128Mi
      memoryLimit: 512Mi
    description: CPU and memory of a webhook worker pod

  # rewards
  rewardWorkerReplicas:
    type: integer
    default: 1
    description: Number of reward worker pods
  rewardWorkerResources:
    type: object
    default: {}
    description: CPU and memory of a reward worker pod, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  rewardWorkerCpuRequest:
    type: string
    default: 100m
    description: CPU request of a reward worker pod; older way to set rewardWorkerResources.cpuRequest
  rewardWorkerCpuLimit:
    type: string
    default: "1"
    description: CPU limit of a reward worker pod; older way to set rewardWorkerResources.cpuLimit
  rewardWorkerMemoryRequest:
    type: string
    default: 128Mi
    description: Memory request of a reward worker pod; older way to set rewardWorkerResources.memoryRequest
  rewardWorkerMemoryLimit:
    type: string
    default: 512Mi
    description: Memory limit of a reward worker pod; older way to set rewardWorkerResources.memoryLimit
  deadletterReplaySeconds:
    type: integer
    default: 300
    description: Seconds between two attempts to put dead letters of rewards back; after three attempts a message is archived
  celeryBeatResources:
    type: object
    default: {}
    description: CPU and memory of the timer, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  celeryBeatCpuRequest:
    type: string
    default: 20m
    description: CPU request of the timer; older way to set celeryBeatResources.cpuRequest
  celeryBeatCpuLimit:
    type: string
    default: 500m
    description: CPU limit of the timer; older way to set celeryBeatResources.cpuLimit
  celeryBeatMemoryRequest:
    type: string
    default: 96Mi
    description: Memory request of the timer; older way to set celeryBeatResources.memoryRequest
  celeryBeatMemoryLimit:
    type: string
    default: 256Mi
    description: Memory limit of the timer; older way to set celeryBeatResources.memoryLimit

  # Character
  characterReplicas:
    type: integer
    default: 1
    description: Number of Character pods
  eventRetentionDays:
    type: integer
    default: 0
    description: Days after which events leave the event store; 0 keeps them for ever
  characterResources:
    type: object
    default: {}
    description: CPU and memory of a Character pod, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  characterCpuRequest:
    type: string
    default: 100m
    description: CPU request of a Character pod; older way to set characterResources.cpuRequest
  characterCpuLimit:
    type: string
    default: "1"
    description: CPU limit of a Character pod; older way to set characterResources.cpuLimit
  characterMemoryRequest:
    type: string
    default: 128Mi
    description: Memory request of a Character pod; older way to set characterResources.memoryRequest
  characterMemoryLimit:
    type: string
    default: 512Mi
    description: Memory limit of a Character pod; older way to set characterResources.memoryLimit
  saverReplicas:
    type: integer
    default: 1
    description: Number of pods of character-worker and of users-worker
  saverResources:
    type: object
    default: {}
    description: CPU and memory of a pod of character-worker or users-worker, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  saverCpuRequest:
    type: string
    default: 50m
    description: CPU request of a pod of character-worker or users-worker; older way to set saverResources.cpuRequest
  saverCpuLimit:
    type: string
    default: "1"
    description: CPU limit of a pod of character-worker or users-worker; older way to set saverResources.cpuLimit
  saverMemoryRequest:
    type: string
    default: 128Mi
    description: Memory request of a pod of character-worker or users-worker; older way to set saverResources.memoryRequest
  saverMemoryLimit:
    type: string
    default: 512Mi
    description: Memory limit of a pod of character-worker or users-worker; older way to set saverResources.memoryLimit

  # events by Kafka
  eventBus:
    type: string
    default: rabbitmq
    description: What brings events to those who work on them, rabbitmq or kafka (docs/how-to/events.md)
  kafkaBootstrap:
    type: string
    default: ""
    description: Servers of a Kafka that is there, like kafka.kafka.svc:9092, separated by commas; empty for one that the stack declares, which needs Strimzi's operator
  kafkaSecret:
    type: string
    default: ""
    description: Secret in the namespace events by which clients of kafkaBootstrap use TLS, with ca.crt, user.crt and user.key; empty for a Kafka without TLS
  kafkaVersion:
    type: string
    default: 4.3.1
    description: Version of the Kafka that Strimzi runs, which its operator must support; its first two numbers are the format of the metadata unless kafkaMetadataVersion is set
  kafkaMetadataVersion:
    type: string
    default: ""
    description: Format of Kafka's metadata, such as 4.2; empty for that of kafkaVersion. Brokers cannot go back below it, so keep the old one until a new kafkaVersion has proved itself
  kafkaReplicas:
    type: integer
    default: 3
    description: Kafka brokers; up to three of them have a copy of each topic
  kafkaStorage:
    type: string
    default: 10Gi
    description: Volume of each Kafka broker
  kafkaResources:
    type: object
    default: {cpuRequest: 250m, cpuLimit: "2", memoryRequest: 1Gi, memoryLimit: 1Gi}
    description: CPU and memory of a Kafka broker, as cpuRequest, cpuLimit, memoryRequest and memoryLimit
  kafkaConnectResources:
    type: object
    default: {cpuRequest: 100m, cpuLimit: "1", memoryRequest: 768Mi, memoryLimit: 768Mi}
    description: CPU and memory of Kafka Connect, which runs Debezium, as cpuRequest, cpuLimit, memoryRequest and memoryLimit
  eventsWorkerReplicas:
    type: integer
    default: 1
    description: Pods that work on the events in Kafka; more than 3 have nothing to do
  eventsWorkerResources:
    type: object
    default: {cpuRequest: 50m, cpuLimit: "1", memoryRequest: 128Mi, memoryLimit: 512Mi}
    description: CPU and memory of such a pod, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the pod that watches over Debezium has as much

  # authorisation
  authzReplicas:
    type: integer
    default: 1
    description: Number of authz pods
  authzResources:
    type: object
    default: {}
    description: CPU and memory of an authz pod, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  authzCpuRequest:
    type: string
    default: 50m
    description: CPU request of an authz pod; older way to set authzResources.cpuRequest
  authzCpuLimit:
    type: string
    default: "1"
    description: CPU limit of an authz pod; older way to set authzResources.cpuLimit
  authzMemoryRequest:
    type: string
    default: 96Mi
    description: Memory request of an authz pod; older way to set authzResources.memoryRequest
  authzMemoryLimit:
    type: string
    default: 256Mi
    description: Memory limit of an authz pod; older way to set authzResources.memoryLimit

  # model
  model:
    type: string
    default: external
    description: external for the endpoint that the next four keys describe, or builtin for a model in the cluster that needs modelImage and no key
  modelBaseUrl:
    type: string
    default: https://api.openai.com/v1
    description: Base URL of an OpenAI-compatible endpoint; it may have a query, such as Azure's api-version
  modelApiKey:
    type: string
    default: unset
    description: Key for that endpoint; model external needs it, and in a stack's file it is set with --secret
  modelVision:
    type: string
    default: gpt-5.2
    description: Model that classifies the photo
  modelAnswer:
    type: string
    default: gpt-5.2
    description: Model that writes the answer
  modelReplicas:
    type: integer
    default: 1
    description: Number of pods of the built-in model
  modelThreads:
    type: integer
    default: 1
    description: Photos that one pod of the built-in model works on at the same time; each takes a core
  modelResources:
    type: object
    default:
      cpuRequest: 500m
      cpuLimit: "2"
      memoryRequest: 768Mi
      memoryLimit: 1280Mi
    description: CPU and memory of a pod of the built-in model; what a stack leaves out stays as it is here

  # monitoring
  monitoringOperator:
    type: boolean
    default: true
    description: Install prometheus-operator and a Prometheus; false where the cluster has both already. Monitors, rules and dashboards are made either way
  prometheusRelease:
    type: string
    default: prometheus
    description: Label release by which a Prometheus finds monitors and rules; the name of the Helm release of kube-prometheus-stack
  prometheusVersion:
    type: string
    default: 3.13.4
    description: Version of Prometheus in its image, by which the operator chooses flags
  prometheusRetentionDays:
    type: integer
    default: 15
    description: Days that measurements are kept, 3 or more
  prometheusStorage:
    type: string
    default: 10Gi
    description: Volume of Prometheus; 6,000 series every 15 s take 70 MB a day
  prometheusResources:
    type: object
    default: {}
    description: CPU and memory of Prometheus, as cpuRequest, cpuLimit, memoryRequest and memoryLimit; the next four keys say what it leaves out
  prometheusCpuRequest:
    type: string
    default: 100m
    description: CPU request of Prometheus; older way to set prometheusResources.cpuRequest
  prometheusCpuLimit:
    type: string
    default: "1"
    description: CPU limit of Prometheus; older way to set prometheusResources.cpuLimit
  prometheusMemoryRequest:
    type: string
    default: 256Mi
    description: Memory request of Prometheus; older way to set prometheusResources.memoryRequest
  prometheusMemoryLimit:
    type: string
    default: 1Gi
    description: Memory limit of Prometheus; older way to set prometheusResources.memoryLimit

  # alerts
  alertQueueMessages:
    type: integer
    default: 1000
    description: Messages in one work queue above which it is told; more than workerReplicas times workerConcurrency
  alertUnackedMessages:
    type: integer
    default: 100
    description: Unacknowledged messages of all work queues above which it is told; more than the workers' slots, so that it means workers which do not get on
  alertActiveTasks:
    type: integer
    default: 50
    description: Running tasks above which it is told; just below workerReplicas times workerConcurrency
  alertFailuresPerMinute:
    type: integer
    default: 10
    description: Failed tasks and rejected messages a minute above which it is told
  alertOutboxSeconds:
    type: integer
    default: 120
    description: Age in seconds of the oldest scan that the broker has not got above which it is told; longer than a broker's restart
  alertRewardPendingSeconds:
    type: integer
    default: 300
    description: Seconds that rewards may wait for Character before it is told; longer than the page waits, shorter than the retries and a replay
  alertReplaySeconds:
    type: integer
    default: 1200
    description: Seconds that dead letters which are replayed by themselves may be there before it is told; enough for three replays and their retries
  alertRunbooks:
    type: string
    default: docs/runbooks.md
    description: "URL of docs/runbooks.md, as alerts name it; the alert's name follows as #anchor"
  alertWebhookUrl:
    type: string
    default: ""
    description: URL that gets every alert as Alertmanager's JSON; in a stack's file it is set with --secret; empty for none
  alertSlackUrl:
    type: string
    default: ""
    description: Incoming webhook of Slack that gets every alert; in a stack's file it is set with --secret; empty for none
  alertReceiverPorts:
    type: string
    default: "443"
    description: Ports of those receivers, separated by commas; for a Service of the cluster, the port of its pods
  alertReceiverCidrs:
    type: string
    default: ""
    description: Address ranges of those receivers; without these and alertReceiverNamespace they may have any public address
  alertReceiverNamespace:
    type: string
    default: ""
    description: Namespace of a receiver that is a Service of the cluster
  alertmanagerVersion:
    type: string
    default: 0.28.1
    description: Version of Alertmanager in its image, by which the operator chooses flags

  # AWS
  awsClusterName:
    type: string
    default: ""
    description: Name of the EKS cluster that gets data nodes, volumes and a registry; empty for no AWS
  awsVpcId:
    type: string
    default: ""
    description: VPC of that cluster, for ElastiCache and RDS alone
  awsSubnetIds:
    type: string
    default: ""
    description: Three or more private subnets with a way out, one in each zone, separated by commas; an update with other ones is refused (docs/how-to/aws.md)
  awsClusterSecurityGroupId:
    type: string
    default: ""
    description: Security group that EKS made for the cluster, which its nodes and pods are in
  awsDataInstanceType:
    type: string
    default: m7i.large
    description: Instance type of the data nodes
  awsDataAmiType:
    type: string
    default: AL2023_x86_64_STANDARD
    description: AMI type of the data nodes, for the processor of the instance type and of the images; an update with another one is refused (docs/how-to/aws.md)
  awsDataDiskGib:
    type: integer
    default: 50
    description: GiB of a data node's root disk, for images and logs; the brokers have volumes of their own
  awsCniOnNodes:
    type: boolean
    default: true
    description: Give the data nodes the CNI's rights; false where the vpc-cni add-on has a role of its own
  awsEbsCsi:
    type: boolean
    default: true
    description: Install the EBS driver and the storage class; false where the cluster has both
  awsPodIdentityAgent:
    type: boolean
    default: true
    description: Install EKS' pod identity agent; false where the cluster has it
  awsBackups:
    type: boolean
    default: false
    description: Back up PostgreSQL to S3 without keys; creates an IAM role, its Pod Identity association and, unless backupUrl is set, a bucket. Needs highAvailability
  awsRepository:
    type: string
    default: eco2-app
    description: Name of the ECR repository for the app's image; empty for none
  elasticacheTokenUpdate:
    type: string
    default: ""
    description: How ElastiCache takes a new redisPassword, ROTATE beside the old one and then SET alone (docs/how-to/aws.md); empty changes nothing
  elasticacheNodeType:
    type: string
    default: ""
    description: Node type of ElastiCache instead of Redis in the cluster, like cache.m7g.large; empty for the latter
  rdsInstanceClass:
    type: string
    default: ""
    description: Class of an RDS instance instead of PostgreSQL in the cluster, like db.m7g.large; empty for the latter

  # logs and traces
  logLevel:
    type: string
    default: INFO
    description: DEBUG, INFO, WARNING or ERROR
  otlpEndpoint:
    type: string
    default: ""
    description: Collector that takes traces by OTLP over HTTP, like http://collector.tracing.svc:4318; empty for none
