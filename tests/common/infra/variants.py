"""Defines the settings of the stacks that several files share, because each recording takes about two seconds.

A variant combines settings that do not affect each other. Add yours to one of them before you record another stack.
"""

BUILTIN_MODEL = {"model": "builtin", "modelImage": f"registry.example/eco2-app:model-1@sha256:{'2' * 64}"}
COLLECTOR = "http://collector.tracing.svc:4318"
RECEIVER_TOKEN = "t0ken-of-the-receiver"

# Variants of dev.

NEW_IMAGE_AND_KEY = {
    "appImage": "registry.example/eco2-app:2",
    "modelApiKey": "another-key",
    "postgresMaxConnections": "50",
}
NEW_DATABASE_PASSWORD = {"postgresPassword": "another-password-of-postgres", "apiReplicas": "2"}
MESH = BUILTIN_MODEL | {"istio": "true", "eventBus": "kafka", "topologyWebhooks": "true", "otlpEndpoint": COLLECTOR}
TRACED_AND_AUTOSCALED = {
    "otlpEndpoint": COLLECTOR,
    "apiScaling": "hpa",
    "apiMaxReplicas": "3",
    "workerScaling": "hpa",
    "workerMaxReplicas": "5",
    "postgresHost": "db.example.com",
    "redisPassword": "another-password-of-redis",
}
SHARED_CLUSTER = {
    "monitoringOperator": "false",
    "prometheusRelease": "kube-prometheus-stack",
    "postgresHost": "main-rw.databases.svc",
    "rabbitmqOperators": "shared",
    "eventBus": "kafka",
    "kafkaBootstrap": "a.queues.svc:9092,b.queues.svc:9094",
}

# Variants of prod.

OPEN_LOAD_BALANCER = {"apiServiceType": "LoadBalancer", "apiAllowAnonymous": "true", "apiAllowPlainHttp": "true"}
HIGH_AVAILABILITY = {"highAvailability": "true"}
HIGH_AVAILABILITY_WITH_EXTRAS = {
    **HIGH_AVAILABILITY,
    **BUILTIN_MODEL,
    "backupUrl": "s3://eco2-backups/prod",
    "alertWebhookUrl": f"https://pager.example/{RECEIVER_TOKEN}",
    "alertSlackUrl": f"https://hooks.slack.example/services/{RECEIVER_TOKEN}",
}
RESTORED_WITH_KEYS = HIGH_AVAILABILITY | {
    "backupUrl": "s3://backups/new",
    "backupAccessKeyId": "not-a-real-id",
    "backupSecretAccessKey": "not-a-real-key",
    "restoreUrl": "s3://backups/old",
    "restoreTime": "2026-03-01T14:30:00+09:00",
}
KAFKA = {"eventBus": "kafka", "kafkaConnectImage": f"registry.example/connect:1@sha256:{'1' * 64}"}
KAFKA_AND_BACKUP_ROLE = {
    **HIGH_AVAILABILITY,
    **KAFKA,
    "kafkaVersion": "4.10.0",
    "kafkaMetadataVersion": "4.3-IV0",
    "backupUrl": "s3://theirs/new/",
    "backupRoleArn": "arn:aws:iam::123456789012:role/backups",
}
WITH_TOKENS = {
    "authIssuer": "https://issuer.example",
    "authAudience": "eco2",
    "authJwksUri": "https://issuer.example/jwks.json",
    "authAudienceClaim": "client_id",
    "corsOrigins": "https://App.example/, http://b:81",
}
GATEWAY_TLS = WITH_TOKENS | {"apiServiceType": "LoadBalancer", "gatewayTlsSecret": "gateway-tls"}

EXISTING_PROMETHEUS = {
    "monitoringOperator": "false",
    "postgresHost": "main-rw.databases.svc",
    "workerScaling": "hpa",
    "workerMaxReplicas": "8",
    "apiScaling": "hpa",
    "apiMaxReplicas": "3",
}
KEDA = {"workerScaling": "keda", "workerMaxReplicas": "8", "kedaNamespace": "scalers"}
LOAD_BALANCER_CONTROLLER = OPEN_LOAD_BALANCER | {
    "apiLoadBalancerClass": "service.k8s.aws/nlb",
    "clientCidrs": "203.0.113.0/24, 198.51.100.7",
}
