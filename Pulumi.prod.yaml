# Three brokers on three data nodes, at least two pods of everything that answers users.
# `eco2 setup --stack prod` adds images, secrets, checksums, and what depends on the cluster (docs/how-to/production.md). It asks
# for an issuer of tokens, a certificate and backups, and switches on the users' limits and high availability.
# Its first run replaces aws:region and awsClusterName by those of the cluster (docs/how-to/aws.md), or switches AWS off.
config:
  aws:region: ap-northeast-2
  eco2:awsClusterName: eco2-prod
  eco2:protectData: true
  eco2:imageDigests: required
  eco2:rabbitmqReplicas: 3
  eco2:rabbitmqStorage: 50Gi
  # Request and limit are the same, so that a broker is never the one that the kernel kills for memory.
  eco2:rabbitmqMemoryRequest: 2Gi
  eco2:rabbitmqMemoryLimit: 2Gi
  # Room for a queue's other members to catch up before the next broker goes.
  eco2:rabbitmqTerminationGraceSeconds: 600
  eco2:redisStorage: 20Gi
  eco2:redisMemoryRequest: 4Gi
  eco2:redisMemoryLimit: 4Gi
  eco2:redisMaxMemory: 3Gi
  eco2:gatewayReplicas: 2
  eco2:apiReplicas: 2
  eco2:apiServiceType: LoadBalancer
  eco2:workerReplicas: 2
  eco2:postgresStorage: 20Gi
  # As of the brokers: never the one that the kernel kills.
  eco2:postgresMemoryRequest: 1Gi
  eco2:postgresMemoryLimit: 1Gi
  eco2:characterReplicas: 2
  eco2:authzReplicas: 2
  # For model builtin, which needs modelImage in place of modelApiKey.
  eco2:modelReplicas: 2
  # Alerts: two workers of 500 slots. Reward worker and savers hold a few hundred messages more when they are busy.
  eco2:alertQueueMessages: 2000
  eco2:alertUnackedMessages: 1500
  eco2:alertActiveTasks: 950
