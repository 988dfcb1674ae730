# One broker, for a cluster on one machine. Also set appImage and the checksums of the operators' manifests.
config:
  eco2:rabbitmqReplicas: 1
  eco2:rabbitmqStorage: 10Gi
