apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: etcdinstances.cetcd.io}
spec:
  group: cetcd.io
  scope: Namespaced
  names: {kind: EtcdInstance, plural: etcdinstances, singular: etcdinstance}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Instance, type: string, jsonPath: .status.instanceId}
        - {name: Phase, type: string, jsonPath: .status.phase}
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
        - {name: Size, type: integer, jsonPath: .spec.size}
        - {name: Version, type: string, jsonPath: .status.version}
        - {name: Heartbeat, type: date, jsonPath: .status.lastHeartbeatTime, description: The age of the status. Above two minutes it is stale.}
        - {name: Address, type: string, jsonPath: .status.address, priority: 1}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Restorable, type: date, jsonPath: .status.recovery.newest.time, priority: 1, description: The age of the newest restorable data.}
      schema:
        openAPIV3Schema:
          description: An etcd cluster that cetcd manages. The Secret NAME-connection has what its clients need.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [version]
              x-kubernetes-validations:
                - {rule: "has(self.vpcId) == has(oldSelf.vpcId) && (!has(self.vpcId) || self.vpcId == oldSelf.vpcId)", message: vpcId cannot be changed}
                - rule: "(has(self.clientAuth) ? self.clientAuth : 'certificate') == (has(oldSelf.clientAuth) ? oldSelf.clientAuth : 'certificate')"
                  message: clientAuth cannot be changed
                - rule: "(!has(self.tls) || !has(self.tls.enabled) || self.tls.enabled) == (!has(oldSelf.tls) || !has(oldSelf.tls.enabled) || oldSelf.tls.enabled)"
                  message: tls.enabled cannot be changed
                - rule: "!has(self.tls) || !has(self.tls.enabled) || self.tls.enabled || (has(self.clientAuth) && self.clientAuth != 'certificate')"
                  message: client certificates need TLS, so tls.enabled can be false only if clientAuth is password or none
                - rule: "!has(self.clientAuth) || self.clientAuth != 'password' || (has(self.auth) && self.auth.enabled)"
                  message: if clientAuth is password, auth must be enabled and have a rootPasswordSecret
              properties:
                version:
                  description: The version of etcd. An upgrade goes to a later patch, or to the next minor version. A lower version also needs downgradeTo.
                  type: string
                  maxLength: 32
                  pattern: ^v3\.[0-9]+\.[0-9]+$
                downgradeTo: {description: Confirms a downgrade. Set it to the same value as version., type: string, maxLength: 32}
                size: {description: The number of members., type: integer, enum: [1, 3, 5, 7, 9], default: 3}
                diskSizeGB:
                  description: The volume of each member. It can be lowered again only while no volume has grown.
                  type: integer
                  minimum: 1
                  maximum: 32000
                  default: 20
                storageClass: {description: The storage class of the volumes. Defaults to that of the subnet or network. A change replaces the members one at a time., type: string, minLength: 1, maxLength: 253}
                vpcId: {description: The network. Defaults to the first one that this namespace may use., type: string, maxLength: 64}
                subnetIds:
                  description: The subnets that members are spread over; all of the network where absent.
                  type: array
                  minItems: 1
                  items: {type: string}
                  x-kubernetes-list-type: set
                resources:
                  description: The CPU and memory of each member, as requests and limits, or as cpu and memoryGiB for both.
                  type: object
                  x-kubernetes-validations:
                    - {rule: has(self.cpu) == has(self.memoryGiB), message: cpu and memoryGiB must be set together}
                    - rule: "!has(self.cpu) || !(has(self.requests) || has(self.limits))"
                      message: set either requests and limits, or cpu and memoryGiB
                  properties:
                    cpu: {description: Whole cores., type: integer, minimum: 1, maximum: 128}
                    memoryGiB: {type: integer, minimum: 1, maximum: 1024}
                    requests:
                      description: The reserved amounts. An absent one equals its limit.
                      type: object
                      properties:
                        cpu: {description: "10m to 128, such as 500m.", x-kubernetes-preserve-unknown-fields: true}
                        memory: {description: "64Mi to 1Ti, such as 512Mi.", x-kubernetes-preserve-unknown-fields: true}
                    limits:
                      description: The amounts that a member cannot exceed.
                      type: object
                      properties:
                        cpu: {description: "10m to 128, such as 500m.", x-kubernetes-preserve-unknown-fields: true}
                        memory: {description: "64Mi to 1Ti, such as 512Mi.", x-kubernetes-preserve-unknown-fields: true}
                pods:
                  description: Settings of the instance's pods, in Kubernetes' form. The network must have instancePodSettings.
                  type: object
                  properties:
                    tolerations: {type: array, maxItems: 32, items: {type: object, x-kubernetes-preserve-unknown-fields: true}}
                    nodeSelector: {type: object, additionalProperties: {type: string}}
                    affinity: {type: object, x-kubernetes-preserve-unknown-fields: true}
                    priorityClassName: {type: string}
                    imagePullSecrets:
                      description: Secrets in the namespace of the members.
                      type: array
                      maxItems: 32
                      items: {type: object, required: [name], properties: {name: {type: string}}}
                    labels: {type: object, additionalProperties: {type: string}}
                    annotations: {type: object, additionalProperties: {type: string}}
                serviceAnnotations:
                  description: Annotations of the instance's Services in the network's namespace. The network must list each key in instanceServiceAnnotations.
                  type: object
                  maxProperties: 32
                  additionalProperties: {type: string, maxLength: 16384}
                compaction:
                  description: Automatic compaction of the key history.
                  type: object
                  required: [mode]
                  x-kubernetes-validations:
                    - {rule: "self.mode == 'disabled' || has(self.retention)", message: retention is required unless mode is disabled}
                  properties:
                    mode: {type: string, enum: [periodic, revision, disabled]}
                    retention: {description: "A duration such as 1h, a number of revisions in quotes, or auto for cetcd's history budget.", type: string, minLength: 1, maxLength: 32}
                tuning:
                  description: etcd's limits and timeouts. A change restarts the members one at a time.
                  type: object
                  properties:
                    maxRequestBytes: {type: integer, minimum: 1024, maximum: 10485760}
                    maxTxnOps: {type: integer, minimum: 1, maximum: 10000}
                    snapshotCount: {type: integer, minimum: 1000, maximum: 100000}
                    heartbeatIntervalMs: {type: integer, minimum: 10, maximum: 10000}
                    electionTimeoutMs: {description: At least five heartbeat intervals., type: integer, minimum: 50, maximum: 50000}
                    leaseCheckpoints: {type: boolean}
                options:
                  description: Options of etcd, such as tls-min-version. Those that are not listed are removed. A change restarts the members one at a time.
                  type: object
                  maxProperties: 16
                  additionalProperties: {type: string, maxLength: 512}
                clientAuth:
                  description: The credentials that clients need. It cannot be changed. Defaults to certificate, or to the choice of the source in bootstrap.
                  type: string
                  enum: [certificate, password, none]
                auth:
                  description: etcd's own authentication.
                  type: object
                  x-kubernetes-validations:
                    - {rule: "!self.enabled || has(self.rootPasswordSecret)", message: rootPasswordSecret is required while enabled is true}
                  properties:
                    enabled: {type: boolean, default: true}
                    rootPasswordSecret:
                      description: A Secret in this namespace with the password of the etcd user root. Changes are applied.
                      type: object
                      required: [name]
                      properties:
                        name: {type: string, maxLength: 253, pattern: "^[a-z0-9][a-z0-9.-]*$"}
                        key: {type: string, minLength: 1, maxLength: 253, default: password}
                users:
                  description: The applications. Each gets an etcd user, and the Secret NAME-user-USER. Removing an entry ends its access. An absent list changes nothing. Needs auth.
                  type: array
                  maxItems: 64
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    type: object
                    required: [name]
                    x-kubernetes-validations:
                      - rule: "(has(self.readPrefixes) && size(self.readPrefixes) > 0) || (has(self.writePrefixes) && size(self.writePrefixes) > 0)"
                        message: a user needs readPrefixes or writePrefixes
                      - rule: "(has(self.password) && self.password) == (has(oldSelf.password) && oldSelf.password)"
                        message: password cannot be changed. Add a user with another name
                    properties:
                      name: {description: The name of the etcd user and of its role., type: string, maxLength: 63, pattern: "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$"}
                      readPrefixes:
                        description: The user may read the keys with these prefixes. A prefix has no final star.
                        type: array
                        maxItems: 50
                        items: {type: string, minLength: 1, maxLength: 1024, pattern: "[^*]$"}
                      writePrefixes:
                        description: The user may read, write and delete the keys with these prefixes.
                        type: array
                        maxItems: 50
                        items: {type: string, minLength: 1, maxLength: 1024, pattern: "[^*]$"}
                      password:
                        description: The user gets a password and a certificate without a name, as clients of the JSON gateway need. Without client certificates, every user gets a password.
                        type: boolean
                      acceptBypass: {description: Grants access although the version of etcd lets users bypass their permissions., type: boolean}
                connectionSecret:
                  description: Options for the Secret NAME-connection.
                  type: object
                  properties:
                    annotations:
                      description: Annotations of the Secret. The prefix cetcd.io/ is reserved.
                      type: object
                      maxProperties: 32
                      additionalProperties: {type: string, maxLength: 4096}
                tls:
                  type: object
                  x-kubernetes-validations:
                    - {rule: "!has(self.overlapSeconds) || has(self.caSecret)", message: overlapSeconds needs caSecret}
                    - {rule: "!has(self.enabled) || self.enabled || !has(self.caSecret)", message: caSecret needs TLS}
                  properties:
                    enabled: {description: Whether clients connect with TLS. It cannot be changed. False needs clientAuth password or none., type: boolean}
                    overlapSeconds:
                      description: How long the previous CA stays trusted after a change of the CA. A lower value also shortens a running overlap.
                      type: integer
                      minimum: 0
                      maximum: 2592000
                    caSecret:
                      description: A Secret in this namespace with a CA in tls.crt and tls.key. It issues the client and server certificates.
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9][a-z0-9.-]*$
                backup:
                  description: The schedule and retention of the default backup policy.
                  type: object
                  x-kubernetes-validations:
                    - {rule: "!has(self.timeOfDay) || (has(self.intervalSeconds) && self.intervalSeconds % 86400 == 0)", message: timeOfDay needs an intervalSeconds of whole days}
                  properties:
                    intervalSeconds: {type: integer, minimum: 60, maximum: 31536000}
                    timeOfDay:
                      description: When the backup runs, such as "02:30" in UTC or "02:30 Asia/Shanghai".
                      type: string
                      maxLength: 80
                      pattern: ^([01]?[0-9]|2[0-3]):[0-5][0-9]( [A-Za-z0-9_+/-]+)?$
                    keepLast: {type: integer, minimum: 1, maximum: 1000}
                    keepHourly: {type: integer, minimum: 0, maximum: 1000}
                    keepDaily: {type: integer, minimum: 0, maximum: 1000}
                    keepWeekly: {type: integer, minimum: 0, maximum: 1000}
                archive:
                  description: Archives every write for point-in-time recovery. The service's backup.url must be an s3:// or cos:// location, or an azblob:// location with backup.podSecret.
                  type: object
                  required: [enabled]
                  properties:
                    enabled: {type: boolean}
                    optional:
                      description: With any other backup.url, run without the archive instead of reporting a refusal.
                      type: boolean
                    retentionDays: {type: integer, minimum: 1, maximum: 365}
                    maxSizeMiB:
                      description: Above this size the oldest moments are deleted early. 0 removes the limit.
                      type: integer
                      minimum: 0
                      maximum: 1073741824
                maintenanceWindow:
                  description: For example 02:00-05:00 or 02:00-05:00 Asia/Shanghai. An empty string selects the service's window.
                  type: string
                  maxLength: 64
                bootstrap:
                  description: The data that a new instance starts from. The condition BootstrapApplied is false if the instance already existed.
                  type: object
                  x-kubernetes-validations:
                    - rule: "[has(self.backup), has(self.instance), has(self.instanceId)].exists_one(given, given)"
                      message: set exactly one of backup, instance and instanceId
                    - rule: "[has(self.backup), has(self.snapshot), has(self.pointInTime)].exists_one(given, given)"
                      message: instance and instanceId need a snapshot or a pointInTime, and backup takes neither
                  properties:
                    backup: {description: An EtcdBackup in this namespace., type: string, minLength: 1, maxLength: 253}
                    instance: {description: An EtcdInstance in this namespace., type: string, minLength: 1, maxLength: 253}
                    instanceId: {description: An instance that was created in this namespace. It may have been deleted., type: string, minLength: 1, maxLength: 64}
                    snapshot: {description: The name of a snapshot of that instance., type: string, minLength: 1, maxLength: 128}
                    pointInTime:
                      description: A moment of that instance.
                      type: object
                      x-kubernetes-validations:
                        - rule: "[has(self.latest) && self.latest, has(self.time), has(self.revision)].exists_one(given, given)"
                          message: "set exactly one of latest: true, time and revision"
                      properties:
                        latest: {description: "The newest restorable data, from the archive or a snapshot.", type: boolean}
                        time: {description: "The last state at or before this time, such as 2026-01-02T09:30:00Z.", type: string, format: date-time, maxLength: 64}
                        revision: {description: The state in which this revision was created., type: integer, format: int64, minimum: 1}
                        timeline: {description: "A timeline of the archive, if several have the moment.", type: string, minLength: 1, maxLength: 64}
                        acceptLoss: {description: Restores latest even if newer data may exist and cannot be used., type: boolean}
                restore:
                  description: Replaces the instance's data with one of its own backups, once. The condition RestoreApplied has the outcome.
                  type: object
                  required: [token]
                  x-kubernetes-validations:
                    - rule: "[has(self.backup), has(self.snapshot), has(self.pointInTime)].exists_one(given, given)"
                      message: set exactly one of backup, snapshot and pointInTime
                  properties:
                    token: {description: A copy of status.recovery.restoreToken. Each token starts at most one restore., type: string, minLength: 1, maxLength: 64}
                    backup: {description: An EtcdBackup of this instance., type: string, minLength: 1, maxLength: 253}
                    snapshot: {description: The name of a snapshot of this instance., type: string, minLength: 1, maxLength: 128}
                    pointInTime:
                      description: A moment of this instance.
                      type: object
                      x-kubernetes-validations:
                        - rule: "[has(self.latest) && self.latest, has(self.time), has(self.revision)].exists_one(given, given)"
                          message: "set exactly one of latest: true, time and revision"
                      properties:
                        latest: {description: "The newest restorable data, from the archive or a snapshot.", type: boolean}
                        time: {description: "The last state at or before this time, such as 2026-01-02T09:30:00Z.", type: string, format: date-time, maxLength: 64}
                        revision: {description: The state in which this revision was created., type: integer, format: int64, minimum: 1}
                        timeline: {description: "A timeline of the archive, if several have the moment.", type: string, minLength: 1, maxLength: 64}
                        acceptLoss: {description: Restores latest even if newer data may exist and cannot be used., type: boolean}
                    skipBackup: {description: Takes no snapshot of the data that is replaced., type: boolean}
                    restoreUsers: {description: "Takes etcd's users, roles and passwords from the backup, although the cluster has lost no data.", type: boolean}
                hibernate: {description: "True stops all members and keeps their data, and false starts them again.", type: boolean}
                deletionPolicy:
                  description: Whether the instance is deleted with this resource. Its backups stay either way.
                  type: string
                  enum: [Retain, Delete]
                  default: Retain
            status:
              type: object
              # Helm 4 and Flux take a resource without a status for ready.
              default: {observedGeneration: -1}
              properties:
                instanceId: {type: string}
                phase: {type: string}
                endpoint: {type: string}
                address: {description: The URL of the Service that is named after this resource., type: string}
                version: {type: string}
                observedGeneration: {type: integer}
                lastHeartbeatTime: {description: cetcd writes the status at least once a minute., type: string, format: date-time}
                recovery:
                  description: What can be restored, as DescribeEtcdRecovery reports it.
                  type: object
                  properties:
                    state: {description: "serving, or lost if the cluster is down or has lost writes.", type: string}
                    summary: {type: string}
                    newest:
                      description: The newest restorable data. Absent if there is none.
                      type: object
                      properties:
                        source: {description: snapshot or archive., type: string}
                        snapshot: {type: string}
                        timeline: {type: string}
                        revision: {type: integer}
                        time: {type: string}
                    needsAcceptLoss: {description: Whether newer data may exist that cannot be restored., type: boolean}
                    omissions: {description: What the newest restorable data lacks or may lack., type: array, items: {type: string}}
                    restoreToken: {description: The value of spec.restore.token that starts a restore., type: string}
                conditions:
                  type: array
                  items:
                    type: object
                    properties:
                      type: {type: string}
                      status: {type: string}
                      reason: {type: string}
                      message: {type: string}
                      lastTransitionTime: {type: string}
                      observedGeneration: {type: integer}
