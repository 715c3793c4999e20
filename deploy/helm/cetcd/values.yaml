# Where the images are: REGISTRY/cetcd from `make image`, and REGISTRY/etcd, the etcd project's own, unmodified.
registry: localhost
# The whole name of cetcd's image, in place of REGISTRY/cetcd:VERSION.
image: ""

etcd:
  # The versions on offer, each as REGISTRY/etcd:VERSION.
  versions: [v3.5.30, v3.6.17]
  # Further versions, or other images for those, best by digest: {v3.6.17: "example.com/etcd@sha256:…"}
  images: {}

# Each network is a namespace for instances. The service has rights there, and nowhere else.
networks:
  - id: vpc-abcd1234
    namespace: etcd
    # The cluster's default where empty.
    storageClass: ""
    # `proxy` puts two pods in front of each instance, so that clients do not notice planned changes.
    endpoint: service
    # A subnet may have `nodeZone`, the label topology.kubernetes.io/zone of its nodes, and a `storageClass`.
    subnets:
      - {id: subnet-abcd1234, zone: 1}
      - {id: subnet-abcd2345, zone: 2}
      - {id: subnet-abcd3456, zone: 3}
# They stay when the chart is uninstalled, and so do the instances in them.
createNamespaces: true
# How long a member may be unreachable before it is replaced.
replaceAfter: 5m
# The one right in the whole cluster. Without it, leadership moves at an eviction and not at the cordon before.
readNodes: true
# Follow resources of the kind EtcdInstance.
customResources: true
# Only pods with the label client.cetcd/INSTANCE=true may connect to an instance.
labelledClients: false
# Refuse that people delete the pods and claims of members. Evictions go on.
protectMembers: false

store:
  # sqlite: one replica, on a claim. etcd: several, over the etcd at `url`; over three pods of this chart where that is empty.
  kind: sqlite
  replicas: 3
  url: ""
  # A Secret with ca.crt, tls.crt and tls.key for that URL.
  tlsSecret: ""
  # Of the chart's own etcd; 3.6 or later.
  version: v3.6.17
  # One of its members lost its claim, and was removed and added again with etcdctl.
  joining: false
  size: 10Gi
  storageClass: ""

backup:
  # s3://BUCKET/PREFIX?… or cos://…. Needed with several replicas; with SQLite, backups are on its claim otherwise.
  url: ""
  # A Secret with CETCD_BACKUP_ACCESS_KEY_ID and CETCD_BACKUP_SECRET_ACCESS_KEY.
  secret: ""

# The chart makes these two where they are empty. Name them where it is rendered without a cluster, as by Argo CD.
# A Secret with master.key, 32 random bytes. Keep a copy elsewhere: no backup can be read without it.
masterKeySecret: ""
# A Secret with ca.crt, tls.crt and tls.key of the API, for RELEASE.NAMESPACE.svc and localhost.
tlsSecret: ""

# Further settings, as TOML: docs/settings.md.
settings: ""
resources:
  requests: {cpu: 100m, memory: 256Mi}

# A ServiceMonitor for the service and a PodMonitor for members, and the namespace of the Prometheus that reads them.
monitoring:
  enabled: false
  namespace: monitoring
