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
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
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
              properties:
                version:
                  description: The version of etcd. An upgrade goes to a later patch, or to the next minor version.
                  type: string
                  maxLength: 32
                  pattern: ^v3\.[0-9]+\.[0-9]+$
                size: {description: The number of members., type: integer, enum: [1, 3, 5, 7, 9], default: 3}
                diskSizeGB:
                  description: The volume of each member.
                  type: integer
                  minimum: 1
                  maximum: 32000
                  default: 20
                  x-kubernetes-validations: [{rule: self >= oldSelf, message: a volume cannot shrink}]
                vpcId: {description: A network of this namespace; the first where absent., type: string, maxLength: 64}
                subnetIds:
                  description: The subnets that members are spread over; all of the network where absent.
                  type: array
                  minItems: 1
                  items: {type: string}
                  x-kubernetes-list-type: set
                deletionPolicy:
                  description: Whether the instance is deleted with this resource. Its backups stay either way.
                  type: string
                  enum: [Retain, Delete]
                  default: Retain
            status:
              type: object
              properties:
                instanceId: {type: string}
                phase: {type: string}
                endpoint: {type: string}
                version: {type: string}
                observedGeneration: {type: integer}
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
