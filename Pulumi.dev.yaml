# A small stack for one machine: one broker, one API pod and two workers.
# The broker needs a node with the label domain=data. If there is none, setup proposes to drop that requirement.
# `eco2 setup --stack dev` adds images, secrets, checksums and cluster-specific settings (docs/how-to/production.md).
config:
  eco2:rabbitmqReplicas: 1
  eco2:rabbitmqStorage: 10Gi
  # These requests fit a 2-core node and leave room for the extra pods of a rolling update.
  eco2:workerResources: {cpuRequest: 150m}
  eco2:postgresResources: {cpuRequest: 100m}
  eco2:rewardWorkerResources: {cpuRequest: 50m}
  eco2:webhookWorkerResources: {cpuRequest: 10m}
  eco2:celeryBeatResources: {cpuRequest: 10m}
  eco2:characterResources: {cpuRequest: 50m}
  eco2:saverResources: {cpuRequest: 20m}
  eco2:authzResources: {cpuRequest: 20m}
  eco2:gatewayResources: {cpuRequest: 20m}
  # Used when model is builtin.
  eco2:modelResources: {cpuRequest: 50m, memoryRequest: 640Mi}
  # Used when eventBus is kafka.
  eco2:kafkaReplicas: 1
  eco2:kafkaResources: {cpuRequest: 50m}
  eco2:kafkaConnectResources: {cpuRequest: 50m}
  eco2:eventsWorkerResources: {cpuRequest: 20m}
