# The registry that has the cetcd image (`make image`) as REGISTRY/cetcd, and the official etcd images as REGISTRY/etcd.
registry: localhost
# The full name of the cetcd image. If empty, it is REGISTRY/cetcd:VERSION.
image: ""

etcd:
  # The etcd versions that instances can use. Each needs the image REGISTRY/etcd:VERSION.
  versions: [v3.5.30, v3.6.17]
  # Images for more versions, or replacements for the images above. Prefer digests.
  # Example: {v3.6.17: "example.com/etcd@sha256:…"}
  images: {}

# Each network (VPC) has a namespace for its instances. cetcd can manage objects only in these namespaces.
networks:
  - id: vpc-abcd1234
    namespace: etcd
    # The storage class of the members' volumes. If empty, the default storage class is used.
    storageClass: ""
    # `service` or `proxy`. `proxy` runs two proxy pods in front of each instance, so that no request fails during planned changes.
    endpoint: service
    # A subnet can also set `storageClass`, and `nodeZone` to select nodes by the label topology.kubernetes.io/zone.
    subnets:
      - {id: subnet-abcd1234, zone: 1}
      - {id: subnet-abcd2345, zone: 2}
      - {id: subnet-abcd3456, zone: 3}
# Create the networks' namespaces. Uninstalling the chart keeps them and the instances in them.
createNamespaces: true
# How long a member may be unreachable before it is replaced.
replaceAfter: 5m
# Let cetcd list and watch nodes. It can then transfer leadership when a node is cordoned.
# Otherwise, leadership moves only when the pod is evicted.
readNodes: true
# Manage instances from EtcdInstance and EtcdBackup resources.
customResources: true
# Application namespaces in which those resources are served, besides the networks' namespaces. They must already exist.
# cetcd may get, create and patch Secrets and Services there. Their resources may use every network.
resourceNamespaces: []
# Let cetcd list and patch those resources in all namespaces. It can then explain why it does not serve one, and finish
# a resource's deletion while its namespace is being deleted. If null, this follows readNodes.
clusterWideResources: null
# Allow only pods with the label client.cetcd/ID=true to connect to the instance with that ID.
labelledClients: false
# Reject manual deletion of a member's pod or PVC, unless it has the label cetcd/may-delete=true. Evictions still work.
protectMembers: false

# The metadata store, in which cetcd keeps its own records.
store:
  # `sqlite` runs one cetcd replica with a PVC. `etcd` runs several replicas that share an etcd cluster.
  kind: sqlite
  # The number of cetcd replicas if `kind` is `etcd`.
  replicas: 3
  # Your own etcd cluster, as etcd://HOST:2379,…. If empty, the chart runs three etcd pods.
  url: ""
  # A Secret with ca.crt, tls.crt and tls.key for connecting to `url`.
  tlsSecret: ""
  # The version of the chart's etcd pods. It must be 3.6 or later.
  version: v3.6.17
  # Set this if one of those pods lost its PVC, after you have removed and added its member with etcdctl.
  joining: false
  # The size and storage class of the store's PVCs.
  size: 10Gi
  storageClass: ""

backup:
  # Where backups are stored: s3://BUCKET/PREFIX?… or cos://BUCKET/PREFIX?…
  # Required with several replicas. If empty, backups are stored on the PVC of the SQLite store.
  url: ""
  # A Secret with CETCD_BACKUP_ACCESS_KEY_ID and CETCD_BACKUP_SECRET_ACCESS_KEY.
  secret: ""

# The chart generates the next two Secrets unless you name your own. Name your own if the chart is rendered without
# access to the cluster, as Argo CD does.
# A Secret with master.key, which is 32 random bytes. Keep a copy elsewhere. Backups cannot be read without it.
masterKeySecret: ""
# A Secret with ca.crt, tls.crt and tls.key for the API. The certificate must cover RELEASE.NAMESPACE.svc and localhost.
tlsSecret: ""

# More cetcd settings, as TOML. See docs/settings.md.
settings: ""
# The resources of each cetcd pod.
resources:
  requests: {cpu: 100m, memory: 256Mi}

monitoring:
  # Create a ServiceMonitor for cetcd and a PodMonitor for the members. Requires the Prometheus Operator.
  enabled: false
  # The namespace of your Prometheus. Network policies allow it to scrape the members.
  namespace: monitoring
