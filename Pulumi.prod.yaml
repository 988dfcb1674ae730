# A production stack: three brokers on dedicated nodes, and at least two pods of each user-facing service.
# `eco2 setup --stack prod` adds images, secrets, checksums and cluster-specific settings (docs/how-to/production.md).
# It asks for a token issuer, a certificate and backups, and enables a daily limit per user and high availability.
# The API is private until you open it (docs/how-to/production.md#open-the-api).
# Setup's first run sets aws:region and awsClusterName to match the cluster (docs/how-to/aws.md), or disables AWS.
config:
  aws:region: ap-northeast-2
  eco2:awsClusterName: eco2-prod
  eco2:production: true
  eco2:imageDigests: required
  # On AWS, the stack creates this StorageClass, with encrypted gp3 volumes.
  eco2:storageClass: gp3
  # Each broker has its own node, with the label and taint domain=data. On AWS, the stack creates these nodes.
  eco2:rabbitmqNodeDomain: data
  eco2:rabbitmqReplicas: 3
  eco2:rabbitmqStorage: 50Gi
  # The request equals the limit, so a node that runs out of memory kills other pods before a broker.
  eco2:rabbitmqMemoryRequest: 2Gi
  eco2:rabbitmqMemoryLimit: 2Gi
  # RabbitMQ recommends four cores. The default awsDataInstanceType has two, and a broker may use both.
  eco2:rabbitmqCpuLimit: "4"
  # Gives a queue's other members time to catch up before the next broker stops.
  eco2:rabbitmqTerminationGraceSeconds: 600
  eco2:redisStorage: 20Gi
  eco2:redisMemoryRequest: 4Gi
  eco2:redisMemoryLimit: 4Gi
  eco2:redisMaxMemory: 3Gi
  eco2:gatewayReplicas: 2
  eco2:apiReplicas: 2
  eco2:workerReplicas: 2
  eco2:postgresStorage: 20Gi
  # The request equals the limit for the same reason as for the brokers.
  eco2:postgresMemoryRequest: 1Gi
  eco2:postgresMemoryLimit: 1Gi
  eco2:characterReplicas: 2
  eco2:authzReplicas: 2
  # Used when model is builtin.
  eco2:modelReplicas: 2
