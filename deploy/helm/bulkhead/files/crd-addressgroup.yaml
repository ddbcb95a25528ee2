# A native kind in a Kubernetes API. Generated from the types of package policy, as the JSON
# Schema is: go test ./policy/schema -update
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: addressgroups.bulkhead.dev
spec:
  group: bulkhead.dev
  names:
    categories:
    - bulkhead
    kind: AddressGroup
    listKind: AddressGroupList
    plural: addressgroups
    shortNames:
    - bhag
    singular: addressgroup
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: whether the object is valid
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - description: nodes on which this version is active
      jsonPath: .status.activeNodes
      name: Active
      type: integer
    - description: nodes of the cluster
      jsonPath: .status.nodes
      name: Nodes
      type: integer
    - description: time since its creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: An AddressGroup is a named, cluster-scoped list of CIDRs that
          native policies can use as a peer.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The group's members.
            properties:
              cidrs:
                description: IPv4 and IPv6 CIDRs. An empty group matches nothing.
                items:
                  pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                  type: string
                maxItems: 50000
                type: array
            required:
            - cidrs
            type: object
          status:
            description: What the daemons make of the policy.
            properties:
              activeNodes:
                description: The number of nodes on which this version is active.
                format: int64
                type: integer
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      description: Why, for people.
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      description: Why, in one word.
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: What it is about.
                      type: string
                  required:
                  - type
                  - status
                  - lastTransitionTime
                  - reason
                  - message
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              nodes:
                description: The number of nodes, including those that did not answer.
                format: int64
                type: integer
              observedGeneration:
                description: The generation of the policy that this is about.
                format: int64
                type: integer
              shadow:
                description: The connections that a shadow has evaluated, on all nodes.
                properties:
                  passed:
                    description: Allowed now and with the shadow.
                    format: int64
                    type: integer
                  wouldAllow:
                    description: Denied now and allowed with the shadow.
                    format: int64
                    type: integer
                  wouldDeny:
                    description: Allowed now and denied with the shadow.
                    format: int64
                    type: integer
                type: object
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
