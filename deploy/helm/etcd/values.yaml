# Apart from `instance`, these values have the names that Bitnami's etcd chart uses.
# docs/guides/etcd-chart.md lists those of its other values that are refused. The rest are ignored.

instance:
  # Fields of the EtcdInstance's spec. They override the values below. Example: {backup: {intervalSeconds: 3600}}
  # An upgrade keeps the etcd version unless you set `version` here. With Argo CD, always set it.
  spec: {}
  # The applications, each with its own etcd user and the Secret NAME-user-USER. They need root's password below.
  # Example: [{name: web, readPrefixes: [/config/], writePrefixes: [/web/]}]. `[]` removes all, and null changes nothing.
  users: null
  # The ID of an imported instance for the resource to take over.
  id: ""
  # Start an empty instance although the PVC data-NAME-0 of an earlier etcd exists.
  startEmpty: false

# The resource, its Service and the password's Secret are named RELEASE-etcd, or RELEASE if that contains "etcd".
nameOverride: ""
fullnameOverride: ""
namespaceOverride: ""
# Labels and annotations of the resource and of the password's Secret.
commonLabels: {}
commonAnnotations: {}

# 1, 3, 5, 7 or 9 members.
replicaCount: 3

image:
  # Only the minor version counts, and only for a new instance: 3.5.21-debian-12-r5 selects this chart's patch of 3.5.
  # The service provides the image.
  tag: ""

auth:
  rbac:
    # Require root's password. If the chart is installed by itself and clients need certificates, there is a password only
    # if you set `rootPassword` or `existingSecret`.
    create: true
    # If empty, the password in the Secret NAME is kept, or one is generated. With Argo CD, set this or `existingSecret`.
    rootPassword: ""
    # A Secret of your own with the password, and its key. The default key is etcd-root-password.
    existingSecret: ""
    existingSecretPasswordKey: ""
  # These two cannot be changed later. If null, they are on if the chart is installed by itself, and off in a dependency.
  client:
    # Serve TLS. The Secret NAME-connection has the CA.
    secureTransport: null
    # With TLS, require client certificates. The Secret NAME-connection has one.
    enableAuthentication: null

persistence:
  # Each member's volume, rounded up to whole GB. etcd's quota is half of it. If empty, it is 20G, or twice a larger quota.
  size: ""
  # If empty, the class of the service's network is used.
  storageClass: ""

# `periodic` with a duration or a number of hours, or `revision` with a number of revisions.
# A retention of 0 keeps all history. If it is empty, cetcd's history budget applies.
autoCompactionMode: ""
autoCompactionRetention: ""

# `requests` and `limits` of each member's CPU and memory.
resources: {}

# etcd's settings as ETCD_* variables, such as [{name: ETCD_MAX_TXN_OPS, value: "1000"}].
extraEnvVars: []

# These need `instancePodSettings` in the service's chart.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# Parent charts read these to build etcd's address. The port cannot be changed, and the domain must be the service's.
clusterDomain: cluster.local
service:
  type: ClusterIP
  ports:
    client: 2379
