# Pulls etcd's official images, so that you only have to provide the cetcd image. See docs/guides/kubernetes.md.
# Load that image into every node, or push it and add --set registry=REGISTRY.
etcd:
  repository: gcr.io/etcd-development/etcd
