# `eco2 setup --stack prod` adds the image and the cluster's settings.
config:
  # Pulumi refuses to delete queues, stores, volumes and generated secrets.
  eco2:protectData: true
