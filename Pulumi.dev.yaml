# One broker, one API pod, two workers: a cluster on one machine (kind, or a node labelled domain=data).
# `eco2 setup --stack dev` adds images, secrets, checksums, and what depends on the cluster (docs/how-to/production.md).
config:
  eco2:rabbitmqReplicas: 1
  eco2:rabbitmqStorage: 10Gi
  # Requests for a node of two cores, with room for an update's new pods beside the old ones.
  eco2:workerCpuRequest: 150m
  eco2:postgresCpuRequest: 100m
  eco2:rewardWorkerCpuRequest: 50m
  eco2:webhookWorkerResources: {cpuRequest: 10m}
  eco2:celeryBeatCpuRequest: 10m
  eco2:characterCpuRequest: 50m
  eco2:saverCpuRequest: 20m
  eco2:authzCpuRequest: 20m
  eco2:gatewayResources: {cpuRequest: 20m}
  # For model builtin, which needs modelImage in place of modelApiKey.
  eco2:modelResources: {cpuRequest: 50m, memoryRequest: 640Mi}
  # For eventBus kafka.
  eco2:kafkaReplicas: 1
  eco2:kafkaResources: {cpuRequest: 50m}
  eco2:kafkaConnectResources: {cpuRequest: 50m}
  eco2:eventsWorkerResources: {cpuRequest: 20m}
  # Alerts: two workers of 500 slots. Reward worker and savers hold a few hundred messages more when they are busy.
  eco2:alertQueueMessages: 2000
  eco2:alertUnackedMessages: 1500
  eco2:alertActiveTasks: 950
