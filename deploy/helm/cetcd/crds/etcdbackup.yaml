apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: etcdbackups.cetcd.io}
spec:
  group: cetcd.io
  scope: Namespaced
  names: {kind: EtcdBackup, plural: etcdbackups, singular: etcdbackup}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Instance, type: string, jsonPath: .spec.instance}
        - {name: Phase, type: string, jsonPath: .status.phase}
        - {name: Snapshot, type: string, jsonPath: .status.snapshot}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: One snapshot of an EtcdInstance. Deleting this resource keeps the snapshot.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [instance]
              properties:
                instance:
                  description: The name of an EtcdInstance in this namespace.
                  type: string
                  minLength: 1
                  maxLength: 253
                  x-kubernetes-validations: [{rule: self == oldSelf, message: instance cannot be changed}]
            status:
              type: object
              properties:
                phase: {description: "Pending, Running, Completed, Failed or Missing.", type: string}
                instanceId: {type: string}
                snapshot: {type: string}
                revision: {type: integer}
                sizeBytes: {type: integer}
                completionTime: {type: string, format: date-time}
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
