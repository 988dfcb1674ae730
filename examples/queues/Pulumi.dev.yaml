# `eco2 lab up` and `eco2 preview` set the image and the operators' manifests. For another cluster, `eco2 setup` does.
config:
  # The broker runs on the lab's node with the label domain=data. Without this line, it runs on any node.
  eco2:rabbitmqNodeDomain: data
