# The registry that has the cetcd image as REGISTRY/cetcd. `localhost` is for an image that you load into the nodes.
# etcd's images are REGISTRY/etcd, unless `etcd.repository` or `etcd.images` names others.
registry: localhost
# The full name of the cetcd image. If empty, it is REGISTRY/cetcd:VERSION.
# A chart from a registry uses the image that was published with it, unless you set `image` or another `registry`.
image: ""

etcd:
  # The etcd versions that instances can use. Each needs the image REPOSITORY:VERSION.
  # If null, it is [v3.5.37, v3.6.18]. `helm upgrade` keeps the default that the release was installed with.
  # Set it if you render the chart without access to the cluster, as Argo CD does: see docs/guides/containers.md.
  # If you remove a version, the instances that run it keep their image.
  versions: null
  # If empty, it is REGISTRY/etcd. A new installation of a chart from a registry uses etcd's official images instead,
  # unless you set another `registry`.
  repository: ""
  # Images for more versions, or replacements for the images above. Prefer digests.
  # Example: {v3.6.18: "example.com/etcd@sha256:…"}
  images: {}

# An etcd cluster to create with the service, as an EtcdInstance in its network's namespace. See docs/guides/etcd-chart.md.
# Uninstalling the chart, or changing the name, keeps the resource and its instance.
instance:
  # The name of the resource and of its Service. If empty, the chart creates no instance.
  name: ""
  # Fields of the resource's spec, such as {size: 5}. By default, it has three members and requires client certificates.
  # Its version is the newest in `etcd.versions`, and an upgrade keeps it. With Argo CD, set `version` yourself.
  spec: {}
  # The ID of an imported instance for the resource to take over.
  id: ""
  # Start an empty instance although the PVC data-NAME-0 of an earlier etcd exists.
  startEmpty: false

# Each network (VPC) has a namespace for its instances. cetcd can manage objects only in these namespaces.
networks:
  - id: vpc-abcd1234
    namespace: etcd
    # The storage class of new members' volumes. If empty, the default storage class is used. A change moves no member.
    storageClass: ""
    # `service` or `proxy`. `proxy` runs two proxy pods in front of each instance, which shortens the pause for clients during planned changes.
    endpoint: service
    # Give public Services node ports, which some load balancers need. The allowed networks do not protect a node port:
    # anyone who can reach a node can connect to it, and only the client certificate is then checked.
    nodePorts: false
    # Annotations of the Services that clients connect to, for example to make their load balancers internal.
    serviceAnnotations: {}
    # The keys of the annotations that an instance may set itself. One that ends in * is a prefix.
    instanceServiceAnnotations: []
    # A network can also set `members` and `instancePodSettings`, which add to or replace the values below.
    # A subnet can also set `storageClass`, and `nodeZone` to select nodes by the label topology.kubernetes.io/zone.
    subnets:
      - {id: subnet-abcd1234, zone: 1}
      - {id: subnet-abcd2345, zone: 2}
      - {id: subnet-abcd3456, zone: 3}
# Settings for the pods of all instances: members, proxies and jobs. Labels, annotations and added tolerations are applied in
# place. Any other change replaces the members one at a time.
members:
  tolerations: []
  nodeSelector: {}
  affinity: {}
  priorityClassName: ""
  # Secrets in the instances' namespace. Example: [{name: registry}]
  imagePullSecrets: []
  labels: {}
  annotations: {}
  # A numeric user ID, or `platform` to let OpenShift assign one. `auto` is `platform` on OpenShift and 65532 elsewhere.
  podUser: 65532
# Let each instance add its own pod settings. Its owner can then use any node and any priority class.
instancePodSettings: false
# The pods that test a restore or replay an archive.
jobs:
  # Their disk space, such as 8Gi. Allow three times the largest database. If empty, the platform's default applies.
  storage: ""
  # Take that space from a temporary volume of this storage class instead of the node's disk.
  storageClass: ""
# The access mode of new members' PVCs. If empty, it is ReadWriteOncePod, or ReadWriteOnce before Kubernetes 1.32.
accessMode: ""
# The cluster's DNS domain, for the names in server certificates.
clusterDomain: cluster.local
# Create the networks' namespaces. Uninstalling the chart keeps them and the instances in them.
createNamespaces: true
# How long a member may be unreachable before it is replaced.
replaceAfter: 5m
# Let cetcd list and watch nodes. It can then transfer leadership when a node is cordoned. Otherwise, leadership moves only
# when the pod is evicted. The same ClusterRole lets it see that a network's namespace is gone.
# Members that share a node are moved to a free one only with this.
# The snapshot of a single member at a cordon also needs it, as does removing members on cordoned nodes first.
readNodes: true
# The keys of taints that count as a cordon, besides those of Karpenter and the cluster autoscaler.
drainTaints: []
# Manage instances from EtcdInstance and EtcdBackup resources.
customResources: true
# Application namespaces in which those resources are served, besides the networks' namespaces. They must already exist.
# cetcd may get, create and patch Secrets and Services there. Their resources may use every network.
resourceNamespaces: []
# Let cetcd read and patch those resources in all namespaces. It can then explain why it does not serve one, and finish
# a resource's deletion while its namespace is being deleted. If null, this follows readNodes.
clusterWideResources: null
# The ClusterRoles NAMESPACE-RELEASE-view and NAMESPACE-RELEASE-edit, for the people who use those resources.
userRoles:
  # If null, they are created if `clusterWideResources` is on or `aggregate` is true.
  create: null
  # Add them to Kubernetes' roles view, edit and admin. If null, a new installation does so, and an upgrade changes nothing.
  # Set it if you render the chart without access to the cluster, as Argo CD does. Null then means false.
  aggregate: null
# Allow only pods with the label client.cetcd/ID=true to connect to the instance with that ID.
labelledClients: false
# Reject manual deletion of a member's pod or PVC and of an instance's ConfigMap, unless it has the label
# cetcd/may-delete=true. Evictions still work.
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
  # If empty, it is the newest version in the default of `etcd.versions`, so an upgrade keeps it.
  version: ""
  # Set this if one of those pods lost its PVC, after you have removed and added its member with etcdctl.
  joining: false
  # The size and storage class of the store's PVCs.
  size: 10Gi
  storageClass: ""
  # The access mode of the store's PVCs. If empty, an existing PVC keeps its mode, and a new one is ReadWriteOncePod, or
  # ReadWriteOnce before Kubernetes 1.32. With Argo CD, set ReadWriteOnce yourself for a new installation before 1.32.
  accessMode: ""
  # Secrets with ca.crt, tls.crt and tls.key for the chart's etcd pods, each from its own CA. If empty, the chart generates
  # them. The certificates must cover *.RELEASE-store.NAMESPACE.svc, and allow both server and client authentication.
  clientSecret: ""
  peerSecret: ""
  # The resources of each of the chart's etcd pods.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  # Options for those pods. Each key replaces the same key of `controlPlane`.
  pods: {}
  # The next three values take effect once, and can stay set. See docs/guides/kubernetes.md.
  # Recover a lost store from its newest copy in backup storage. Use a new name for each recovery, such as the date.
  recover: ""
  # When you change `kind`, set this to the previous kind to move the records.
  migrateFrom: ""
  # Start with an empty store although members or copies of an earlier one exist. The log of the refused start gives the code.
  startEmpty: ""
  # With `recover`: the store ID or the location, if other installations or clones share backup.url. The refusal lists them.
  recoverFrom: ""

# Stop the service but keep one pod, in which you can run commands such as `cetcd store rotate-key` with `kubectl exec`.
maintenance: false

backup:
  # Where backups are stored: s3://BUCKET/PREFIX?…, cos://BUCKET/PREFIX?… or
  # azblob://CONTAINER/PREFIX?endpoint=https://ACCOUNT.blob.core.windows.net
  # Required with several replicas. If empty, backups are stored on the PVC of the SQLite store.
  url: ""
  # A Secret with CETCD_BACKUP_ACCESS_KEY_ID and CETCD_BACKUP_SECRET_ACCESS_KEY. A change of them needs no restart.
  # For Azure, they are the storage account's name, and an account key or a SAS token.
  secret: ""
  # A Secret with the same keys, for storage without POST uploads. Every archived member's pod gets these credentials, so
  # allow them only to read and write PREFIX/archive/. If empty, a pod gets only a signed policy for its own archive.
  # With Azure, the archive needs this Secret, with a SAS token that cannot delete: permissions rc or rcw.
  podSecret: ""
  # The server-side encryption that uploads to S3 request: AES256, aws:kms or aws:kms:dsse.
  serverSideEncryption: ""
  # The key for aws:kms and aws:kms:dsse. If empty, the storage chooses it.
  kmsKeyId: ""
  # Set this to false if the storage rejects uploads with a checksum. Object Lock needs one.
  checksum: true

# An HTTP proxy for backup storage and identity providers. The archivers in the members' pods use it too.
proxy:
  # For example http://proxy.example.com:3128. With a user and a password, use `secret` instead.
  url: ""
  # A Secret whose key `url` has the proxy's URL. Restart the Deployment after you change it.
  secret: ""
  # More hosts, domains and networks to reach directly. Services of the cluster and the clouds' metadata addresses always are.
  noProxy: []

serviceAccount:
  # Annotations for cetcd's ServiceAccount, such as a cloud identity for the backup bucket.
  # Example: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/cetcd"}
  annotations: {}

# The chart generates the next two Secrets unless you name your own. You must name your own if the chart is rendered
# without access to the cluster, as Argo CD does.
# A Secret with master.key, which is 32 random bytes. Keep a copy elsewhere. Backups cannot be read without it.
masterKeySecret: ""
# A Secret with ca.crt, tls.crt and tls.key for the API. The certificate must cover RELEASE.NAMESPACE.svc and localhost.
tlsSecret: ""

# A Secret with the client secrets for single sign-on. Its key NAME is the file /secrets/sign-in/NAME. Give that path as
# `client_secret_file` in `settings`, which are stored in a ConfigMap. A change of the Secret needs no restart.
signInSecret: ""

# More cetcd settings, as TOML. See docs/settings.md.
settings: ""
# The resources of each cetcd container, including init containers and the migration Job. Under a ResourceQuota on limits,
# add `limits` here and in `store.resources`.
resources:
  requests: {cpu: 100m, memory: 256Mi}

# Options for the chart's own pods: cetcd, the store's etcd pods and the migration Job.
controlPlane:
  tolerations: []
  nodeSelector: {}
  affinity: {}
  priorityClassName: ""
  # Example: [{name: registry}]
  imagePullSecrets: []
  labels: {}
  annotations: {}
  # A numeric user ID, or `platform` to let OpenShift assign one. With `auto`, existing pods keep their user, and a new
  # installation uses `platform` on OpenShift and 65532 elsewhere. Do not change it later: the store's files keep their owner.
  podUser: auto

monitoring:
  # Create a ServiceMonitor and alerts for cetcd, and a PodMonitor for the members. Requires the Prometheus Operator.
  enabled: false
  # Labels for these objects, if your Prometheus selects them by label.
  labels: {}
  # The namespace of your Prometheus. Network policies allow it to scrape the members.
  namespace: monitoring
  # The URL of that Prometheus, such as http://prometheus-operated.monitoring:9090. If set, an instance can name it in
  # `MonitorSettings` by `prometheusId`, and cetcd checks that it scrapes every member.
  prometheusUrl: ""
  prometheusId: prom-abcd1234
  # The Prometheus job that discovers the members' pods. If empty, it is the job of the chart's PodMonitor.
  scrapePool: ""
