# Bulkhead for a cluster without Helm: kubectl apply -f. Made from the chart in deploy/helm.
---
apiVersion: v1
kind: Namespace
metadata:
  name: bulkhead-system
  labels:
    pod-security.kubernetes.io/enforce: privileged # the daemon works in the node's namespaces
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: bulkhead
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: bulkhead-holder
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
---
apiVersion: v1
kind: Secret
metadata:
  name: bulkhead-gossip
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
---
# The elected daemon writes a certificate and a token into this Secret.
apiVersion: v1
kind: Secret
metadata:
  name: bulkhead-webhook
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: bulkhead
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
data:
  bulkheadd.yaml: |
    cluster:
      bind: 0.0.0.0:10271
      keyFile: /etc/bulkhead-gossip/cluster.keys
      name: bulkhead
    defaultMode: enforce
    inventoryDir: ""
    kubernetes:
      cniBinDir: /opt/cni/bin
      cniConfDir: /etc/cni/net.d
      daemonSet: bulkhead-system/bulkhead
      inCluster: true
      webhook: :10272
    metrics: 127.0.0.1:10270
    namespaceModes:
      kube-system: learn
    podman: ""
    policyDir: ""
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: dev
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
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: dev
  name: globalpolicies.bulkhead.dev
spec:
  group: bulkhead.dev
  names:
    categories:
    - bulkhead
    kind: GlobalPolicy
    listKind: GlobalPolicyList
    plural: globalpolicies
    shortNames:
    - bhgp
    singular: globalpolicy
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: enforce or shadow
      jsonPath: .spec.mode
      name: Mode
      type: string
    - description: lower numbers are evaluated first
      jsonPath: .spec.priority
      name: Priority
      type: integer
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
    - description: whether all selected services are in mode enforce
      jsonPath: .status.conditions[?(@.type=="Enforced")].status
      name: Enforced
      type: string
    - description: why it is enforced or not
      jsonPath: .status.conditions[?(@.type=="Enforced")].reason
      name: Reason
      type: string
    - description: connections that a shadow would deny
      jsonPath: .status.shadow.wouldDeny
      name: Would-Deny
      type: integer
    - description: time since its creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A GlobalPolicy is a cluster-scoped Policy. It acts like a copy
          of itself in every namespace that it selects.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The selected workloads and their rules.
            properties:
              allowNode:
                description: 'If false, the node of the selected workloads is an ordinary
                  client, and so are the containers in its network. The kubelet may
                  still call declared probes and hooks. true does not override another
                  policy. Default: true.'
                type: boolean
              egress:
                description: Rules for connections from the selected workloads.
                items:
                  properties:
                    action:
                      description: 'Allow or Deny. Default: Allow.'
                      enum:
                      - Allow
                      - Deny
                      type: string
                    expires:
                      description: 'When the rule expires: a date (2026-12-31, meaning
                        00:00 UTC) or a time (2026-12-31T18:00:00Z).'
                      pattern: ^[0-9]{4}-[0-9]{2}-[0-9]{2}(T[0-9:.]+(Z|[-+][0-9]{2}:[0-9]{2}))?$
                      type: string
                    name:
                      description: Name of the rule, for people.
                      maxLength: 100
                      type: string
                    ports:
                      description: The ports that the rule matches. If empty or omitted,
                        it matches every protocol and port, including ICMP.
                      items:
                        description: A protocol with one port, a range of ports, or
                          all ports.
                        properties:
                          endPort:
                            description: The last port of a range that begins with
                              port.
                            maximum: 65535
                            minimum: 0
                            type: integer
                          port:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'The port on which the server listens, or
                              the name of its container port. For ICMP and ICMPv6,
                              the message type. Default: all.'
                            maxLength: 15
                            maximum: 65535
                            minimum: 0
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            x-kubernetes-int-or-string: true
                          protocol:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'TCP, UDP, SCTP, ICMP, ICMPv6, or a protocol
                              without ports by name (GRE, ESP, ...) or number. Default:
                              TCP.'
                            maxLength: 15
                            maximum: 255
                            minimum: 1
                            pattern: ^(ICMP|IGMP|IPIP|TCP|UDP|GRE|ESP|AH|ICMPv6|OSPF|PIM|VRRP|L2TP|SCTP|UDPLite)$
                            x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: endPort needs a number in port that is not above
                            it
                          rule: '!has(self.endPort) || has(self.port) && type(self.port)
                            == int && self.port <= self.endPort'
                        - message: port is 1 to 65535; the type of ICMP and ICMPv6
                            is 0 to 255
                          rule: '!has(self.port) || type(self.port) != int || (has(self.protocol)
                            && (type(self.protocol) == int ? self.protocol == 1 ||
                            self.protocol == 58 : self.protocol.startsWith(''ICMP''))
                            ? self.port <= 255 : self.port >= 1)'
                      maxItems: 500
                      type: array
                    reason:
                      description: The purpose of the rule, shown in explanations
                        and alerts.
                      type: string
                    severity:
                      description: 'Severity of alerts about connections that the
                        rule denies. Default: that of the policy.'
                      enum:
                      - low
                      - medium
                      - high
                      - critical
                      type: string
                    to:
                      description: The servers that the rule matches. If empty or
                        omitted, it matches all servers.
                      items:
                        description: The other end of a connection. Set podSelector,
                          namespaceSelector or both, or exactly one other field.
                        not:
                          anyOf:
                          - required:
                            - sameNamespace
                            - namespaceSelector
                          - not:
                              anyOf:
                              - required:
                                - ipBlock
                              - required:
                                - addressGroup
                            required:
                            - external
                        oneOf:
                        - anyOf:
                          - required:
                            - podSelector
                          - required:
                            - namespaceSelector
                          - required:
                            - sameNamespace
                        - required:
                          - ipBlock
                        - required:
                          - network
                        - required:
                          - service
                        - required:
                          - nodes
                        - required:
                          - remoteNodes
                        - required:
                          - apiServer
                        - required:
                          - addressGroup
                        - required:
                          - dnsName
                        properties:
                          addressGroup:
                            description: The name of an AddressGroup.
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          apiServer:
                            description: The hosts of the Kubernetes API server. In
                              egress rules, name the port that it listens on, usually
                              6443.
                            enum:
                            - true
                            type: boolean
                          dnsName:
                            description: A DNS name. A leading *. matches one or more
                              labels; elsewhere * and ? match within one label, so
                              ?*. matches exactly one. It matches the addresses that
                              the workload's own resolvers returned for the name.
                            pattern: ^([a-zA-Z0-9*?]([-a-zA-Z0-9_*?]*[a-zA-Z0-9*?])?\.)+[a-zA-Z0-9*?]([-a-zA-Z0-9_*?]*[a-zA-Z0-9*?])?\.?$
                            type: string
                          external:
                            description: 'With ipBlock or addressGroup: do not match
                              the addresses of pods and nodes.'
                            type: boolean
                          ipBlock:
                            description: A CIDR block with optional exceptions. It
                              also matches workloads whose addresses are in the block.
                            properties:
                              cidr:
                                description: cidr is a string representing the IPBlock
                                  Valid examples are "192.168.1.0/24" or "2001:db8::/64"
                                pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                                type: string
                              except:
                                description: except is a slice of CIDRs that should
                                  not be included within an IPBlock Valid examples
                                  are "192.168.1.0/24" or "2001:db8::/64" Except values
                                  will be rejected if they are outside the cidr range
                                items:
                                  pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                                  type: string
                                type: array
                            required:
                            - cidr
                            type: object
                          namespaceSelector:
                            description: Selects namespaces by label. With podSelector,
                              it selects the matching workloads in those namespaces.
                              {} selects all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                            x-kubernetes-map-type: atomic
                          network:
                            description: 'A named network: world, cluster, node, dns,
                              metadata, or one that is defined in the daemon''s configuration.'
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            type: string
                          nodes:
                            description: Nodes by their labels, including pods on
                              their host network. {} selects all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                          podSelector:
                            description: Selects workloads by label, in the policy's
                              namespace unless namespaceSelector is set. {} selects
                              all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                            x-kubernetes-map-type: atomic
                          remoteNodes:
                            description: Like nodes, but without the node that the
                              selected workload runs on.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                          sameNamespace:
                            description: Workloads in the same namespace as the selected
                              workload; podSelector narrows them.
                            enum:
                            - true
                            type: boolean
                          service:
                            description: The workloads behind a Service, or the endpoints
                              of a Service without a selector.
                            properties:
                              name:
                                description: of the Service
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                type: string
                              namespace:
                                description: 'empty: the policy''s own'
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                type: string
                            required:
                            - name
                            type: object
                        type: object
                      type: array
                  type: object
                maxItems: 1000
                type: array
              ingress:
                description: Rules for connections to the selected workloads.
                items:
                  properties:
                    action:
                      description: 'Allow or Deny. Default: Allow.'
                      enum:
                      - Allow
                      - Deny
                      type: string
                    expires:
                      description: 'When the rule expires: a date (2026-12-31, meaning
                        00:00 UTC) or a time (2026-12-31T18:00:00Z).'
                      pattern: ^[0-9]{4}-[0-9]{2}-[0-9]{2}(T[0-9:.]+(Z|[-+][0-9]{2}:[0-9]{2}))?$
                      type: string
                    from:
                      description: The clients that the rule matches. If empty or
                        omitted, it matches all clients.
                      items:
                        description: The other end of a connection. Set podSelector,
                          namespaceSelector or both, or exactly one other field.
                        not:
                          anyOf:
                          - required:
                            - sameNamespace
                            - namespaceSelector
                          - not:
                              anyOf:
                              - required:
                                - ipBlock
                              - required:
                                - addressGroup
                            required:
                            - external
                        oneOf:
                        - anyOf:
                          - required:
                            - podSelector
                          - required:
                            - namespaceSelector
                          - required:
                            - sameNamespace
                        - required:
                          - ipBlock
                        - required:
                          - network
                        - required:
                          - service
                        - required:
                          - nodes
                        - required:
                          - remoteNodes
                        - required:
                          - apiServer
                        - required:
                          - addressGroup
                        properties:
                          addressGroup:
                            description: The name of an AddressGroup.
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          apiServer:
                            description: The hosts of the Kubernetes API server. In
                              egress rules, name the port that it listens on, usually
                              6443.
                            enum:
                            - true
                            type: boolean
                          external:
                            description: 'With ipBlock or addressGroup: do not match
                              the addresses of pods and nodes.'
                            type: boolean
                          ipBlock:
                            description: A CIDR block with optional exceptions. It
                              also matches workloads whose addresses are in the block.
                            properties:
                              cidr:
                                description: cidr is a string representing the IPBlock
                                  Valid examples are "192.168.1.0/24" or "2001:db8::/64"
                                pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                                type: string
                              except:
                                description: except is a slice of CIDRs that should
                                  not be included within an IPBlock Valid examples
                                  are "192.168.1.0/24" or "2001:db8::/64" Except values
                                  will be rejected if they are outside the cidr range
                                items:
                                  pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                                  type: string
                                type: array
                            required:
                            - cidr
                            type: object
                          namespaceSelector:
                            description: Selects namespaces by label. With podSelector,
                              it selects the matching workloads in those namespaces.
                              {} selects all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                            x-kubernetes-map-type: atomic
                          network:
                            description: 'A named network: world, cluster, node, dns,
                              metadata, or one that is defined in the daemon''s configuration.'
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            type: string
                          nodes:
                            description: Nodes by their labels, including pods on
                              their host network. {} selects all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                          podSelector:
                            description: Selects workloads by label, in the policy's
                              namespace unless namespaceSelector is set. {} selects
                              all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                            x-kubernetes-map-type: atomic
                          remoteNodes:
                            description: Like nodes, but without the node that the
                              selected workload runs on.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                          sameNamespace:
                            description: Workloads in the same namespace as the selected
                              workload; podSelector narrows them.
                            enum:
                            - true
                            type: boolean
                          service:
                            description: The workloads behind a Service, or the endpoints
                              of a Service without a selector.
                            properties:
                              name:
                                description: of the Service
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                type: string
                              namespace:
                                description: 'empty: the policy''s own'
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                type: string
                            required:
                            - name
                            type: object
                        type: object
                      type: array
                    name:
                      description: Name of the rule, for people.
                      maxLength: 100
                      type: string
                    ports:
                      description: The ports that the rule matches. If empty or omitted,
                        it matches every protocol and port, including ICMP.
                      items:
                        description: A protocol with one port, a range of ports, or
                          all ports.
                        properties:
                          endPort:
                            description: The last port of a range that begins with
                              port.
                            maximum: 65535
                            minimum: 0
                            type: integer
                          port:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'The port on which the server listens, or
                              the name of its container port. For ICMP and ICMPv6,
                              the message type. Default: all.'
                            maxLength: 15
                            maximum: 65535
                            minimum: 0
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            x-kubernetes-int-or-string: true
                          protocol:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'TCP, UDP, SCTP, ICMP, ICMPv6, or a protocol
                              without ports by name (GRE, ESP, ...) or number. Default:
                              TCP.'
                            maxLength: 15
                            maximum: 255
                            minimum: 1
                            pattern: ^(ICMP|IGMP|IPIP|TCP|UDP|GRE|ESP|AH|ICMPv6|OSPF|PIM|VRRP|L2TP|SCTP|UDPLite)$
                            x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: endPort needs a number in port that is not above
                            it
                          rule: '!has(self.endPort) || has(self.port) && type(self.port)
                            == int && self.port <= self.endPort'
                        - message: port is 1 to 65535; the type of ICMP and ICMPv6
                            is 0 to 255
                          rule: '!has(self.port) || type(self.port) != int || (has(self.protocol)
                            && (type(self.protocol) == int ? self.protocol == 1 ||
                            self.protocol == 58 : self.protocol.startsWith(''ICMP''))
                            ? self.port <= 255 : self.port >= 1)'
                      maxItems: 500
                      type: array
                    reason:
                      description: The purpose of the rule, shown in explanations
                        and alerts.
                      type: string
                    severity:
                      description: 'Severity of alerts about connections that the
                        rule denies. Default: that of the policy.'
                      enum:
                      - low
                      - medium
                      - high
                      - critical
                      type: string
                  type: object
                maxItems: 1000
                type: array
              isolate:
                description: 'If false, the rules apply but the policy denies nothing
                  by default. Cannot be combined with policyTypes. Default: true.'
                type: boolean
              lookups:
                description: 'Restricts DNS lookups to internal names, the names of
                  the workloads'' dnsName rules, and the names listed here. Other
                  queries get NXDOMAIN. {} lists no further name. Default: the policy
                  does not restrict lookups.'
                properties:
                  names:
                    description: Names that may be looked up, with the wildcards of
                      dnsName. They allow no connection. "*" allows every name.
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-map-type: atomic
              mode:
                description: 'enforce makes the policy active. shadow denies nothing
                  and reports the connections that the policy would deny. Default:
                  enforce.'
                enum:
                - enforce
                - shadow
                type: string
              namespaceSelector:
                description: The namespaces that the policy applies to. {} selects
                  all, including kube-system.
                properties:
                  matchExpressions:
                    description: matchExpressions is a list of label selector requirements.
                      The requirements are ANDed.
                    items:
                      properties:
                        key:
                          description: key is the label key that the selector applies
                            to.
                          type: string
                        operator:
                          description: operator represents a key's relationship to
                            a set of values. Valid operators are In, NotIn, Exists
                            and DoesNotExist.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: values is an array of string values. If the
                            operator is In or NotIn, the values array must be non-empty.
                            If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic
                            merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-validations:
                      - message: In and NotIn need values, Exists and DoesNotExist
                          have none
                        rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                          && size(self.values) > 0)
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: matchLabels is a map of {key,value} pairs. A single
                      {key,value} in the matchLabels map is equivalent to an element
                      of matchExpressions, whose key field is "key", the operator
                      is "In", and the values array contains only "value". The requirements
                      are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              onDeny:
                description: 'The response to denied connections. Reject sends a TCP
                  reset or an ICMP error, so applications fail immediately. Drop sends
                  nothing. Default: the daemon''s configuration.'
                enum:
                - Drop
                - Reject
                type: string
              podSelector:
                description: The workloads of the namespace that the policy applies
                  to. {} selects all.
                properties:
                  matchExpressions:
                    description: matchExpressions is a list of label selector requirements.
                      The requirements are ANDed.
                    items:
                      properties:
                        key:
                          description: key is the label key that the selector applies
                            to.
                          type: string
                        operator:
                          description: operator represents a key's relationship to
                            a set of values. Valid operators are In, NotIn, Exists
                            and DoesNotExist.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: values is an array of string values. If the
                            operator is In or NotIn, the values array must be non-empty.
                            If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic
                            merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-validations:
                      - message: In and NotIn need values, Exists and DoesNotExist
                          have none
                        rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                          && size(self.values) > 0)
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: matchLabels is a map of {key,value} pairs. A single
                      {key,value} in the matchLabels map is equivalent to an element
                      of matchExpressions, whose key field is "key", the operator
                      is "In", and the values array contains only "value". The requirements
                      are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              policyTypes:
                description: 'The directions that the policy isolates, in which traffic
                  is denied unless a rule allows it. Default: Ingress, and also Egress
                  if there are egress rules; none if all rules deny.'
                items:
                  enum:
                  - Ingress
                  - Egress
                  type: string
                maxItems: 2
                type: array
              priority:
                description: 'Policies of a namespace are evaluated in ascending order
                  of priority. At equal priority, Deny rules precede Allow rules.
                  Default: 1000, the priority of every NetworkPolicy.'
                maximum: 10000
                minimum: 1
                type: integer
              reason:
                description: The purpose of the policy, shown in explanations and
                  alerts.
                type: string
              severity:
                description: 'Severity of alerts about connections that the policy
                  denies. Default: the severity of the alert''s kind.'
                enum:
                - low
                - medium
                - high
                - critical
                type: string
            required:
            - namespaceSelector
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
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: dev
  name: servicegraphs.bulkhead.dev
spec:
  group: bulkhead.dev
  names:
    kind: ServiceGraph
    listKind: ServiceGraphList
    plural: servicegraphs
    shortNames:
    - bhsg
    singular: servicegraph
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .graph.mode
      name: Mode
      type: string
    - jsonPath: .graph.edgeCount
      name: Edges
      type: integer
    - jsonPath: .graph.denied
      name: Denied
      type: integer
    - jsonPath: .graph.updated
      name: Updated
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ServiceGraph has the learned connections and denials of one
          service. Read it with kubectl bulkhead.
        properties:
          graph:
            description: The service's edges and alerts, and the labels of its peers.
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: dev
  name: policies.bulkhead.dev
spec:
  group: bulkhead.dev
  names:
    categories:
    - bulkhead
    kind: Policy
    listKind: PolicyList
    plural: policies
    shortNames:
    - bhp
    singular: policy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: enforce or shadow
      jsonPath: .spec.mode
      name: Mode
      type: string
    - description: lower numbers are evaluated first
      jsonPath: .spec.priority
      name: Priority
      type: integer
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
    - description: whether all selected services are in mode enforce
      jsonPath: .status.conditions[?(@.type=="Enforced")].status
      name: Enforced
      type: string
    - description: why it is enforced or not
      jsonPath: .status.conditions[?(@.type=="Enforced")].reason
      name: Reason
      type: string
    - description: connections that a shadow would deny
      jsonPath: .status.shadow.wouldDeny
      name: Would-Deny
      type: integer
    - description: time since its creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A Policy defines the traffic that is allowed or denied for the
          selected workloads. Its field names are those of NetworkPolicy.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The selected workloads and their rules.
            properties:
              allowNode:
                description: 'If false, the node of the selected workloads is an ordinary
                  client, and so are the containers in its network. The kubelet may
                  still call declared probes and hooks. true does not override another
                  policy. Default: true.'
                type: boolean
              egress:
                description: Rules for connections from the selected workloads.
                items:
                  properties:
                    action:
                      description: 'Allow or Deny. Default: Allow.'
                      enum:
                      - Allow
                      - Deny
                      type: string
                    expires:
                      description: 'When the rule expires: a date (2026-12-31, meaning
                        00:00 UTC) or a time (2026-12-31T18:00:00Z).'
                      pattern: ^[0-9]{4}-[0-9]{2}-[0-9]{2}(T[0-9:.]+(Z|[-+][0-9]{2}:[0-9]{2}))?$
                      type: string
                    name:
                      description: Name of the rule, for people.
                      maxLength: 100
                      type: string
                    ports:
                      description: The ports that the rule matches. If empty or omitted,
                        it matches every protocol and port, including ICMP.
                      items:
                        description: A protocol with one port, a range of ports, or
                          all ports.
                        properties:
                          endPort:
                            description: The last port of a range that begins with
                              port.
                            maximum: 65535
                            minimum: 0
                            type: integer
                          port:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'The port on which the server listens, or
                              the name of its container port. For ICMP and ICMPv6,
                              the message type. Default: all.'
                            maxLength: 15
                            maximum: 65535
                            minimum: 0
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            x-kubernetes-int-or-string: true
                          protocol:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'TCP, UDP, SCTP, ICMP, ICMPv6, or a protocol
                              without ports by name (GRE, ESP, ...) or number. Default:
                              TCP.'
                            maxLength: 15
                            maximum: 255
                            minimum: 1
                            pattern: ^(ICMP|IGMP|IPIP|TCP|UDP|GRE|ESP|AH|ICMPv6|OSPF|PIM|VRRP|L2TP|SCTP|UDPLite)$
                            x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: endPort needs a number in port that is not above
                            it
                          rule: '!has(self.endPort) || has(self.port) && type(self.port)
                            == int && self.port <= self.endPort'
                        - message: port is 1 to 65535; the type of ICMP and ICMPv6
                            is 0 to 255
                          rule: '!has(self.port) || type(self.port) != int || (has(self.protocol)
                            && (type(self.protocol) == int ? self.protocol == 1 ||
                            self.protocol == 58 : self.protocol.startsWith(''ICMP''))
                            ? self.port <= 255 : self.port >= 1)'
                      maxItems: 500
                      type: array
                    reason:
                      description: The purpose of the rule, shown in explanations
                        and alerts.
                      type: string
                    severity:
                      description: 'Severity of alerts about connections that the
                        rule denies. Default: that of the policy.'
                      enum:
                      - low
                      - medium
                      - high
                      - critical
                      type: string
                    to:
                      description: The servers that the rule matches. If empty or
                        omitted, it matches all servers.
                      items:
                        description: The other end of a connection. Set podSelector,
                          namespaceSelector or both, or exactly one other field.
                        not:
                          anyOf:
                          - required:
                            - sameNamespace
                            - namespaceSelector
                          - not:
                              anyOf:
                              - required:
                                - ipBlock
                              - required:
                                - addressGroup
                            required:
                            - external
                        oneOf:
                        - anyOf:
                          - required:
                            - podSelector
                          - required:
                            - namespaceSelector
                          - required:
                            - sameNamespace
                        - required:
                          - ipBlock
                        - required:
                          - network
                        - required:
                          - service
                        - required:
                          - nodes
                        - required:
                          - remoteNodes
                        - required:
                          - apiServer
                        - required:
                          - addressGroup
                        - required:
                          - dnsName
                        properties:
                          addressGroup:
                            description: The name of an AddressGroup.
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          apiServer:
                            description: The hosts of the Kubernetes API server. In
                              egress rules, name the port that it listens on, usually
                              6443.
                            enum:
                            - true
                            type: boolean
                          dnsName:
                            description: A DNS name. A leading *. matches one or more
                              labels; elsewhere * and ? match within one label, so
                              ?*. matches exactly one. It matches the addresses that
                              the workload's own resolvers returned for the name.
                            pattern: ^([a-zA-Z0-9*?]([-a-zA-Z0-9_*?]*[a-zA-Z0-9*?])?\.)+[a-zA-Z0-9*?]([-a-zA-Z0-9_*?]*[a-zA-Z0-9*?])?\.?$
                            type: string
                          external:
                            description: 'With ipBlock or addressGroup: do not match
                              the addresses of pods and nodes.'
                            type: boolean
                          ipBlock:
                            description: A CIDR block with optional exceptions. It
                              also matches workloads whose addresses are in the block.
                            properties:
                              cidr:
                                description: cidr is a string representing the IPBlock
                                  Valid examples are "192.168.1.0/24" or "2001:db8::/64"
                                pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                                type: string
                              except:
                                description: except is a slice of CIDRs that should
                                  not be included within an IPBlock Valid examples
                                  are "192.168.1.0/24" or "2001:db8::/64" Except values
                                  will be rejected if they are outside the cidr range
                                items:
                                  pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                                  type: string
                                type: array
                            required:
                            - cidr
                            type: object
                          namespaceSelector:
                            description: Selects namespaces by label. With podSelector,
                              it selects the matching workloads in those namespaces.
                              {} selects all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                            x-kubernetes-map-type: atomic
                          network:
                            description: 'A named network: world, cluster, node, dns,
                              metadata, or one that is defined in the daemon''s configuration.'
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            type: string
                          nodes:
                            description: Nodes by their labels, including pods on
                              their host network. {} selects all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                          podSelector:
                            description: Selects workloads by label, in the policy's
                              namespace unless namespaceSelector is set. {} selects
                              all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                            x-kubernetes-map-type: atomic
                          remoteNodes:
                            description: Like nodes, but without the node that the
                              selected workload runs on.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                          sameNamespace:
                            description: Workloads in the same namespace as the selected
                              workload; podSelector narrows them.
                            enum:
                            - true
                            type: boolean
                          service:
                            description: The workloads behind a Service, or the endpoints
                              of a Service without a selector.
                            properties:
                              name:
                                description: of the Service
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                type: string
                              namespace:
                                description: 'empty: the policy''s own'
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                type: string
                            required:
                            - name
                            type: object
                        type: object
                      type: array
                  type: object
                maxItems: 1000
                type: array
              ingress:
                description: Rules for connections to the selected workloads.
                items:
                  properties:
                    action:
                      description: 'Allow or Deny. Default: Allow.'
                      enum:
                      - Allow
                      - Deny
                      type: string
                    expires:
                      description: 'When the rule expires: a date (2026-12-31, meaning
                        00:00 UTC) or a time (2026-12-31T18:00:00Z).'
                      pattern: ^[0-9]{4}-[0-9]{2}-[0-9]{2}(T[0-9:.]+(Z|[-+][0-9]{2}:[0-9]{2}))?$
                      type: string
                    from:
                      description: The clients that the rule matches. If empty or
                        omitted, it matches all clients.
                      items:
                        description: The other end of a connection. Set podSelector,
                          namespaceSelector or both, or exactly one other field.
                        not:
                          anyOf:
                          - required:
                            - sameNamespace
                            - namespaceSelector
                          - not:
                              anyOf:
                              - required:
                                - ipBlock
                              - required:
                                - addressGroup
                            required:
                            - external
                        oneOf:
                        - anyOf:
                          - required:
                            - podSelector
                          - required:
                            - namespaceSelector
                          - required:
                            - sameNamespace
                        - required:
                          - ipBlock
                        - required:
                          - network
                        - required:
                          - service
                        - required:
                          - nodes
                        - required:
                          - remoteNodes
                        - required:
                          - apiServer
                        - required:
                          - addressGroup
                        properties:
                          addressGroup:
                            description: The name of an AddressGroup.
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          apiServer:
                            description: The hosts of the Kubernetes API server. In
                              egress rules, name the port that it listens on, usually
                              6443.
                            enum:
                            - true
                            type: boolean
                          external:
                            description: 'With ipBlock or addressGroup: do not match
                              the addresses of pods and nodes.'
                            type: boolean
                          ipBlock:
                            description: A CIDR block with optional exceptions. It
                              also matches workloads whose addresses are in the block.
                            properties:
                              cidr:
                                description: cidr is a string representing the IPBlock
                                  Valid examples are "192.168.1.0/24" or "2001:db8::/64"
                                pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                                type: string
                              except:
                                description: except is a slice of CIDRs that should
                                  not be included within an IPBlock Valid examples
                                  are "192.168.1.0/24" or "2001:db8::/64" Except values
                                  will be rejected if they are outside the cidr range
                                items:
                                  pattern: ^[0-9a-fA-F:.]+/[0-9]{1,3}$
                                  type: string
                                type: array
                            required:
                            - cidr
                            type: object
                          namespaceSelector:
                            description: Selects namespaces by label. With podSelector,
                              it selects the matching workloads in those namespaces.
                              {} selects all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                            x-kubernetes-map-type: atomic
                          network:
                            description: 'A named network: world, cluster, node, dns,
                              metadata, or one that is defined in the daemon''s configuration.'
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            type: string
                          nodes:
                            description: Nodes by their labels, including pods on
                              their host network. {} selects all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                          podSelector:
                            description: Selects workloads by label, in the policy's
                              namespace unless namespaceSelector is set. {} selects
                              all.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                            x-kubernetes-map-type: atomic
                          remoteNodes:
                            description: Like nodes, but without the node that the
                              selected workload runs on.
                            properties:
                              matchExpressions:
                                description: matchExpressions is a list of label selector
                                  requirements. The requirements are ANDed.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the selector
                                        applies to.
                                      type: string
                                    operator:
                                      description: operator represents a key's relationship
                                        to a set of values. Valid operators are In,
                                        NotIn, Exists and DoesNotExist.
                                      enum:
                                      - In
                                      - NotIn
                                      - Exists
                                      - DoesNotExist
                                      type: string
                                    values:
                                      description: values is an array of string values.
                                        If the operator is In or NotIn, the values
                                        array must be non-empty. If the operator is
                                        Exists or DoesNotExist, the values array must
                                        be empty. This array is replaced during a
                                        strategic merge patch.
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                  x-kubernetes-validations:
                                  - message: In and NotIn need values, Exists and
                                      DoesNotExist have none
                                    rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                                      && size(self.values) > 0)
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                description: matchLabels is a map of {key,value} pairs.
                                  A single {key,value} in the matchLabels map is equivalent
                                  to an element of matchExpressions, whose key field
                                  is "key", the operator is "In", and the values array
                                  contains only "value". The requirements are ANDed.
                                type: object
                            type: object
                          sameNamespace:
                            description: Workloads in the same namespace as the selected
                              workload; podSelector narrows them.
                            enum:
                            - true
                            type: boolean
                          service:
                            description: The workloads behind a Service, or the endpoints
                              of a Service without a selector.
                            properties:
                              name:
                                description: of the Service
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                type: string
                              namespace:
                                description: 'empty: the policy''s own'
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                type: string
                            required:
                            - name
                            type: object
                        type: object
                      type: array
                    name:
                      description: Name of the rule, for people.
                      maxLength: 100
                      type: string
                    ports:
                      description: The ports that the rule matches. If empty or omitted,
                        it matches every protocol and port, including ICMP.
                      items:
                        description: A protocol with one port, a range of ports, or
                          all ports.
                        properties:
                          endPort:
                            description: The last port of a range that begins with
                              port.
                            maximum: 65535
                            minimum: 0
                            type: integer
                          port:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'The port on which the server listens, or
                              the name of its container port. For ICMP and ICMPv6,
                              the message type. Default: all.'
                            maxLength: 15
                            maximum: 65535
                            minimum: 0
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            x-kubernetes-int-or-string: true
                          protocol:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'TCP, UDP, SCTP, ICMP, ICMPv6, or a protocol
                              without ports by name (GRE, ESP, ...) or number. Default:
                              TCP.'
                            maxLength: 15
                            maximum: 255
                            minimum: 1
                            pattern: ^(ICMP|IGMP|IPIP|TCP|UDP|GRE|ESP|AH|ICMPv6|OSPF|PIM|VRRP|L2TP|SCTP|UDPLite)$
                            x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: endPort needs a number in port that is not above
                            it
                          rule: '!has(self.endPort) || has(self.port) && type(self.port)
                            == int && self.port <= self.endPort'
                        - message: port is 1 to 65535; the type of ICMP and ICMPv6
                            is 0 to 255
                          rule: '!has(self.port) || type(self.port) != int || (has(self.protocol)
                            && (type(self.protocol) == int ? self.protocol == 1 ||
                            self.protocol == 58 : self.protocol.startsWith(''ICMP''))
                            ? self.port <= 255 : self.port >= 1)'
                      maxItems: 500
                      type: array
                    reason:
                      description: The purpose of the rule, shown in explanations
                        and alerts.
                      type: string
                    severity:
                      description: 'Severity of alerts about connections that the
                        rule denies. Default: that of the policy.'
                      enum:
                      - low
                      - medium
                      - high
                      - critical
                      type: string
                  type: object
                maxItems: 1000
                type: array
              isolate:
                description: 'If false, the rules apply but the policy denies nothing
                  by default. Cannot be combined with policyTypes. Default: true.'
                type: boolean
              lookups:
                description: 'Restricts DNS lookups to internal names, the names of
                  the workloads'' dnsName rules, and the names listed here. Other
                  queries get NXDOMAIN. {} lists no further name. Default: the policy
                  does not restrict lookups.'
                properties:
                  names:
                    description: Names that may be looked up, with the wildcards of
                      dnsName. They allow no connection. "*" allows every name.
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-map-type: atomic
              mode:
                description: 'enforce makes the policy active. shadow denies nothing
                  and reports the connections that the policy would deny. Default:
                  enforce.'
                enum:
                - enforce
                - shadow
                type: string
              onDeny:
                description: 'The response to denied connections. Reject sends a TCP
                  reset or an ICMP error, so applications fail immediately. Drop sends
                  nothing. Default: the daemon''s configuration.'
                enum:
                - Drop
                - Reject
                type: string
              podSelector:
                description: The workloads of the namespace that the policy applies
                  to. {} selects all.
                properties:
                  matchExpressions:
                    description: matchExpressions is a list of label selector requirements.
                      The requirements are ANDed.
                    items:
                      properties:
                        key:
                          description: key is the label key that the selector applies
                            to.
                          type: string
                        operator:
                          description: operator represents a key's relationship to
                            a set of values. Valid operators are In, NotIn, Exists
                            and DoesNotExist.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: values is an array of string values. If the
                            operator is In or NotIn, the values array must be non-empty.
                            If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic
                            merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-validations:
                      - message: In and NotIn need values, Exists and DoesNotExist
                          have none
                        rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                          && size(self.values) > 0)
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: matchLabels is a map of {key,value} pairs. A single
                      {key,value} in the matchLabels map is equivalent to an element
                      of matchExpressions, whose key field is "key", the operator
                      is "In", and the values array contains only "value". The requirements
                      are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              policyTypes:
                description: 'The directions that the policy isolates, in which traffic
                  is denied unless a rule allows it. Default: Ingress, and also Egress
                  if there are egress rules; none if all rules deny.'
                items:
                  enum:
                  - Ingress
                  - Egress
                  type: string
                maxItems: 2
                type: array
              priority:
                description: 'Policies of a namespace are evaluated in ascending order
                  of priority. At equal priority, Deny rules precede Allow rules.
                  Default: 1000, the priority of every NetworkPolicy.'
                maximum: 1000
                minimum: 1
                type: integer
              reason:
                description: The purpose of the policy, shown in explanations and
                  alerts.
                type: string
              severity:
                description: 'Severity of alerts about connections that the policy
                  denies. Default: the severity of the alert''s kind.'
                enum:
                - low
                - medium
                - high
                - critical
                type: string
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
rules:
# Addresses and labels.
- apiGroups: [""]
  resources: [pods, namespaces, nodes, services]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
# The record of the kubectl plugin's commands, which raise no alert if they reduce protection.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [bulkhead-changes]
  verbs: [get]
# Jobs that have not run yet, for bulkhead review.
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [list]
# Controllers without replicas, whose labels are no typo in a policy, and the templates that the labels of pods come from.
- apiGroups: [apps]
  resources: [deployments, statefulsets]
  verbs: [list]
# Services that the API server calls, for generated policies.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
  verbs: [list]
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  verbs: [list]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list]
# Routes, whose controllers call their backends.
- apiGroups: [networking.k8s.io]
  resources: [ingresses, ingressclasses]
  verbs: [list]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, gatewayclasses, referencegrants, httproutes, grpcroutes, tlsroutes, tcproutes, udproutes]
  verbs: [list]
# Policies.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch]
- apiGroups: [policy.networking.k8s.io]
  resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
  verbs: [get, list, watch]
- apiGroups: [bulkhead.dev]
  resources: [policies, globalpolicies, addressgroups]
  verbs: [get, list, watch]
# Waiting for a policy kind that is not defined yet.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - policies.bulkhead.dev
  - globalpolicies.bulkhead.dev
  - addressgroups.bulkhead.dev
  - clusternetworkpolicies.policy.networking.k8s.io
  - adminnetworkpolicies.policy.networking.k8s.io
  - baselineadminnetworkpolicies.policy.networking.k8s.io
  verbs: [watch]
# The time of the installation: pods created after it always get rules.
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [bulkhead]
  verbs: [get]
# Reporting.
- apiGroups: [bulkhead.dev]
  resources: [policies/status, globalpolicies/status, addressgroups/status]
  verbs: [patch]
- apiGroups: [bulkhead.dev]
  resources: [servicegraphs]
  verbs: [list, create, patch, delete]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-holder
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
rules:
# A node is also cleaned up when the DaemonSet no longer selects it.
- {apiGroups: [""], resources: [nodes], verbs: [get]}
---
# What the cleanup containers need while the other objects are being deleted.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-cleanup
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
rules:
# A node is cleaned up when the DaemonSet is deleted, and not when a pod is replaced.
- {apiGroups: [apps], resources: [daemonsets], resourceNames: [bulkhead, bulkhead-holder], verbs: [get, list, watch]}
# No policy stays Enforced.
- {apiGroups: [bulkhead.dev], resources: [policies, globalpolicies, addressgroups], verbs: [get, list]}
- {apiGroups: [bulkhead.dev], resources: [policies/status, globalpolicies/status, addressgroups/status], verbs: [patch]}
---
# The built-in roles get the same access to Policy as to NetworkPolicy. admin includes edit, which includes view.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-view
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- {apiGroups: [bulkhead.dev], resources: [policies, servicegraphs], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-edit
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
# Never servicegraphs: the daemons restore learned connections from them.
- {apiGroups: [bulkhead.dev], resources: [policies], verbs: [create, update, patch, delete, deletecollection]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-webhook
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
rules:
- {apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], resourceNames: [bulkhead-webhook], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: bulkhead-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead-holder
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead-holder}
subjects:
- {kind: ServiceAccount, name: bulkhead-holder, namespace: bulkhead-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead-cleanup
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead-cleanup}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: bulkhead-system}
- {kind: ServiceAccount, name: bulkhead-holder, namespace: bulkhead-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead-webhook
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead-webhook}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: bulkhead-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bulkhead-election
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
rules:
# One elected daemon writes cluster-wide results. RBAC cannot limit create to a name.
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [bulkhead], verbs: [get, update]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [bulkhead-graphs, bulkhead-status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bulkhead-holder
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
rules:
# A node is also cleaned up when the namespace is deleted.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [bulkhead-gossip]
  verbs: [watch, patch]
---
# These Leases show whether the service graphs and the statuses of policies are current. They contain no names.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bulkhead-heartbeat
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
rules:
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [bulkhead-graphs, bulkhead-status], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bulkhead-webhook
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
rules:
- {apiGroups: [""], resources: [secrets], resourceNames: [bulkhead-webhook], verbs: [get, watch, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bulkhead-election
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bulkhead-election}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: bulkhead-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bulkhead-holder
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bulkhead-holder}
subjects:
- {kind: ServiceAccount, name: bulkhead-holder, namespace: bulkhead-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bulkhead-heartbeat
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bulkhead-heartbeat}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:authenticated"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bulkhead-webhook
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bulkhead-webhook}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: bulkhead-system}
---
apiVersion: v1
kind: Service
metadata:
  name: bulkhead-webhook
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
spec:
  selector: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: daemon}
  ports:
  - {name: webhook, port: 443, targetPort: 10272, appProtocol: https}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: bulkhead
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: daemon}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels:
        app.kubernetes.io/component: daemon
        app.kubernetes.io/name: bulkhead
      annotations:
        checksum/config: 20aa4dbd3bb73df589c4fcf5b5a6a2126cfb279659af0c0dd2a03453a8f47045
    spec:
      # Neither waits for the network that they are part of.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      priorityClassName: system-node-critical
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: eks.amazonaws.com/compute-type
                operator: NotIn
                values:
                - fargate
              - key: type
                operator: NotIn
                values:
                - virtual-kubelet
      tolerations:
        - operator: Exists
      nodeSelector:
        kubernetes.io/os: linux
      hostPID: true # whose connection it was: /proc of the pods' processes
      serviceAccountName: bulkhead
      terminationGracePeriodSeconds: 30
      containers:
      - name: bulkheadd
        image: ghcr.io/bulkhead-firewall/bulkhead:dev
        imagePullPolicy: IfNotPresent
        command: [bulkheadd, --config, /etc/bulkhead/bulkheadd.yaml]
        env:
        - {name: BULKHEAD_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        terminationMessagePolicy: FallbackToLogsOnError
        ports:
        - {name: metrics, containerPort: 10270, hostPort: 10270}
        startupProbe: # taking over a full node may last
          httpGet: {host: 127.0.0.1, port: metrics, path: /healthz}
          periodSeconds: 1
          failureThreshold: 90
        livenessProbe:
          httpGet: {host: 127.0.0.1, port: metrics, path: /healthz}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: metrics, path: /readyz}
          periodSeconds: 2
          timeoutSeconds: 5
        securityContext:
          runAsUser: 0
          capabilities:
            drop: [ALL]
            add:
            - NET_ADMIN       # nftables rules, in the pods' namespaces and on the host's ends of their interfaces
            - NET_RAW         # bulkhead trace sends echo requests
            - SYS_ADMIN       # entering the pods' network namespaces
            - SYS_PTRACE      # finding the namespaces and sockets of the pods' processes
            - DAC_READ_SEARCH # reading /proc of processes that are not root's
            - CHOWN           # the socket's group, where one is configured
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          appArmorProfile: {type: Unconfined} # the default profile hides other pods' processes
          seLinuxOptions: {type: spc_t}       # likewise
        resources:
          requests:
            cpu: 250m
            memory: 192Mi
        volumeMounts:
        - {name: config, mountPath: /etc/bulkhead, readOnly: true}
        - {name: gossip, mountPath: /etc/bulkhead-gossip, readOnly: true}
        - {name: run, mountPath: /run/bulkhead}
        - {name: holder, mountPath: /run/bulkhead-holder}
        - {name: state, mountPath: /var/lib/bulkhead}
        - {name: log, mountPath: /var/log/bulkhead}
        - {name: netns, mountPath: /run/netns, mountPropagation: HostToContainer}
        - {name: containerd, mountPath: /run/containerd, mountPropagation: HostToContainer}
        - {name: nri, mountPath: /run/nri, readOnly: true}
        - {name: sandboxes, mountPath: /var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes, readOnly: true, mountPropagation: HostToContainer}
        - {name: cni-cache, mountPath: /var/lib/cni, readOnly: true}
        - {name: cni-conf, mountPath: /etc/cni/net.d, readOnly: true}
      # Puts the CNI plugin into the node's chain once the daemon answers, and again whenever the network plugin
      # rewrites its configuration.
      - name: install
        image: ghcr.io/bulkhead-firewall/bulkhead:dev
        imagePullPolicy: IfNotPresent
        command: [bulkhead-cni, install, --watch, --root, /host, --conf-dir, /etc/cni/net.d, --bin-dir, /opt/cni/bin, --failure-policy, auto, --no-copy=false]
        securityContext:
          runAsUser: 0
          capabilities:
            drop: [ALL]
            add:
            - DAC_OVERRIDE # CNI directories of another user, as Kubespray creates them
            - CHOWN        # preserving the owner of their files
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t}
        resources:
          requests:
            cpu: 1m
            memory: 16Mi
        volumeMounts:
        - {name: cni-conf, mountPath: /host/etc/cni/net.d}
        - {name: cni-bin, mountPath: /host/opt/cni/bin}
        - {name: run, mountPath: /host/run/bulkhead}
        - {name: state, mountPath: /host/var/lib/bulkhead}
        - {name: cni-cache, mountPath: /host/var/lib/cni, readOnly: true}
        - {name: netns, mountPath: /host/run/netns, readOnly: true, mountPropagation: HostToContainer}
      # Cleans up the node if the holder's DaemonSet is deleted before this one.
      - name: cleanup
        image: ghcr.io/bulkhead-firewall/bulkhead:dev
        imagePullPolicy: IfNotPresent
        command: [bulkheadd, cleanup, --config, /etc/bulkhead/bulkheadd.yaml, --standby]
        env:
        - {name: BULKHEAD_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        securityContext:
          runAsUser: 0
          capabilities:
            drop: [ALL]
            add:
            - NET_ADMIN    # removing nftables rules
            - SYS_ADMIN    # entering the pods' network namespaces
            - DAC_OVERRIDE # CNI directories of another user, as Kubespray creates them
            - CHOWN        # preserving the owner of their files
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t}
        resources:
          requests:
            cpu: 1m
            memory: 16Mi
        volumeMounts:
        - {name: config, mountPath: /etc/bulkhead, readOnly: true}
        - {name: run, mountPath: /run/bulkhead}
        - {name: holder, mountPath: /run/bulkhead-holder}
        - {name: state, mountPath: /var/lib/bulkhead}
        - {name: log, mountPath: /var/log/bulkhead}
        - {name: netns, mountPath: /run/netns, mountPropagation: HostToContainer}
        - {name: containerd, mountPath: /run/containerd, mountPropagation: HostToContainer}
        - {name: cni-cache, mountPath: /var/lib/cni, readOnly: true}
        - {name: cni-conf, mountPath: /etc/cni/net.d}
        - {name: cni-bin, mountPath: /opt/cni/bin}
      volumes:
      - {name: config, configMap: {name: bulkhead}}
      - {name: run, hostPath: {path: /run/bulkhead, type: DirectoryOrCreate}}
      - {name: holder, hostPath: {path: /run/bulkhead-holder, type: DirectoryOrCreate}}
      - {name: state, hostPath: {path: /var/lib/bulkhead, type: DirectoryOrCreate}}
      - {name: log, hostPath: {path: /var/log/bulkhead, type: DirectoryOrCreate}}
      - {name: netns, hostPath: {path: /run/netns, type: DirectoryOrCreate}}
      - {name: containerd, hostPath: {path: /run/containerd, type: DirectoryOrCreate}}
      - {name: cni-cache, hostPath: {path: /var/lib/cni, type: DirectoryOrCreate}}
      - {name: cni-conf, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}
      - {name: cni-bin, hostPath: {path: /opt/cni/bin, type: DirectoryOrCreate}}
      # With items, the pod waits until the Secret has the key.
      - {name: gossip, secret: {secretName: bulkhead-gossip, defaultMode: 0400, items: [{key: cluster.keys, path: cluster.keys}]}}
      - {name: nri, hostPath: {path: /run/nri, type: DirectoryOrCreate}} # stays empty if the runtime has no NRI
      - {name: sandboxes, hostPath: {path: /var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes, type: DirectoryOrCreate}}
---
# The holder keeps the sockets that own the rules, so that no pod can change them while bulkheadd is replaced.
# In an upgrade, the new pod copies the sockets before the old one stops. If the new pod cannot start, the old one
# stays, so every node always has a pod that can clean it up.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: bulkhead-holder
  namespace: bulkhead-system
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: holder}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  template:
    metadata:
      labels:
        app.kubernetes.io/component: holder
        app.kubernetes.io/name: bulkhead
    spec:
      # Neither waits for the network that they are part of.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      priorityClassName: system-node-critical
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: eks.amazonaws.com/compute-type
                operator: NotIn
                values:
                - fargate
              - key: type
                operator: NotIn
                values:
                - virtual-kubelet
      tolerations:
        - operator: Exists
      nodeSelector:
        kubernetes.io/os: linux
      serviceAccountName: bulkhead-holder
      terminationGracePeriodSeconds: 60
      containers:
      - name: holder
        image: ghcr.io/bulkhead-firewall/bulkhead:dev
        imagePullPolicy: IfNotPresent
        command: [bulkhead-cni, holder, --take-over, --socket, /run/bulkhead-holder/holder.sock]
        # Leaves time to copy the sockets. With minReadySeconds instead, a surge rollout can stall.
        startupProbe: {exec: {command: [bulkheadd, --version]}, initialDelaySeconds: 5, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 30}
        securityContext:
          runAsUser: 0 # its socket is for root alone
          capabilities: {drop: [ALL], add: [NET_ADMIN]} # delivering the DNS responses that a killed daemon has queued
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t} # container_t may not create a socket in the host's /run
        resources:
          requests:
            cpu: 1m
            memory: 16Mi
        volumeMounts:
        - {name: holder, mountPath: /run/bulkhead-holder}
      # Takes everything off the node when this pod ends and the DaemonSet bulkhead is deleted or excludes the node.
      - name: cleanup
        image: ghcr.io/bulkhead-firewall/bulkhead:dev
        imagePullPolicy: IfNotPresent
        command: [bulkheadd, cleanup, --config, /etc/bulkhead/bulkheadd.yaml, --gossip-secret, bulkhead-gossip]
        env:
        - {name: BULKHEAD_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        securityContext:
          runAsUser: 0
          capabilities:
            drop: [ALL]
            add:
            - NET_ADMIN    # removing nftables rules
            - SYS_ADMIN    # entering the pods' network namespaces
            - DAC_OVERRIDE # CNI directories of another user, as Kubespray creates them
            - CHOWN        # preserving the owner of their files
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t}
        resources:
          requests:
            cpu: 1m
            memory: 16Mi
        volumeMounts:
        - {name: config, mountPath: /etc/bulkhead, readOnly: true}
        - {name: run, mountPath: /run/bulkhead}
        - {name: holder, mountPath: /run/bulkhead-holder}
        - {name: state, mountPath: /var/lib/bulkhead}
        - {name: log, mountPath: /var/log/bulkhead}
        - {name: netns, mountPath: /run/netns, mountPropagation: HostToContainer}
        - {name: containerd, mountPath: /run/containerd, mountPropagation: HostToContainer}
        - {name: cni-cache, mountPath: /var/lib/cni, readOnly: true}
        - {name: cni-conf, mountPath: /etc/cni/net.d}
        - {name: cni-bin, mountPath: /opt/cni/bin}
      volumes:
      - {name: config, configMap: {name: bulkhead}}
      - {name: run, hostPath: {path: /run/bulkhead, type: DirectoryOrCreate}}
      - {name: holder, hostPath: {path: /run/bulkhead-holder, type: DirectoryOrCreate}}
      - {name: state, hostPath: {path: /var/lib/bulkhead, type: DirectoryOrCreate}}
      - {name: log, hostPath: {path: /var/log/bulkhead, type: DirectoryOrCreate}}
      - {name: netns, hostPath: {path: /run/netns, type: DirectoryOrCreate}}
      - {name: containerd, hostPath: {path: /run/containerd, type: DirectoryOrCreate}}
      - {name: cni-cache, hostPath: {path: /var/lib/cni, type: DirectoryOrCreate}}
      - {name: cni-conf, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}
      - {name: cni-bin, hostPath: {path: /opt/cni/bin, type: DirectoryOrCreate}}
---
# The webhook only warns. The elected daemon adds caBundle and service.path.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: bulkhead-webhook
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
webhooks:
- name: policies.preview.bulkhead.dev
  admissionReviewVersions: [v1]
  failurePolicy: Ignore
  sideEffects: None
  timeoutSeconds: 2
  clientConfig:
    service: {name: bulkhead-webhook, namespace: bulkhead-system, port: 443}
  rules:
  - apiGroups: [networking.k8s.io]
    apiVersions: [v1]
    resources: [networkpolicies]
    operations: [CREATE, UPDATE, DELETE]
  - apiGroups: [policy.networking.k8s.io]
    apiVersions: [v1alpha1, v1alpha2, v1beta1]
    resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
    operations: [CREATE, UPDATE, DELETE]
  - apiGroups: [bulkhead.dev]
    apiVersions: [v1alpha1]
    resources: [policies, globalpolicies, addressgroups]
    operations: [CREATE, UPDATE, DELETE]
  - apiGroups: [networking.k8s.io]
    apiVersions: [v1]
    resources: [ingresses]
    operations: [CREATE, UPDATE]
  - apiGroups: [gateway.networking.k8s.io]
    apiVersions: ["*"]
    resources: [httproutes, grpcroutes, tlsroutes, tcproutes, udproutes]
    operations: [CREATE, UPDATE]
  matchConditions:
  # An unreachable webhook must not delay the deletion of a namespace.
  - name: not-a-collector
    expression: >-
      !(request.userInfo.username in ['system:kube-controller-manager',
      'system:serviceaccount:kube-system:namespace-controller', 'system:serviceaccount:kube-system:generic-garbage-collector'])
- name: modes.preview.bulkhead.dev
  admissionReviewVersions: [v1]
  failurePolicy: Ignore
  sideEffects: None
  timeoutSeconds: 2
  clientConfig:
    service: {name: bulkhead-webhook, namespace: bulkhead-system, port: 443}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    resources: [namespaces]
    operations: [CREATE, UPDATE]
  matchConditions:
  - name: mode-changes
    expression: >-
      [[object, oldObject], [oldObject, object]].exists(o, o[0] != null && ['labels', 'annotations'].exists(f,
      f in o[0].metadata && o[0].metadata[f].exists(k,
      (f == 'labels' ? k == 'bulkhead.dev/mode' : k.startsWith('mode.bulkhead.dev/')) &&
      !(o[1] != null && f in o[1].metadata && k in o[1].metadata[f] && o[1].metadata[f][k] == o[0].metadata[f][k]))))
# The elected daemon calls this one with a dry run, to find out whether the API server can reach the port.
- name: reachability.preview.bulkhead.dev
  admissionReviewVersions: [v1]
  failurePolicy: Ignore
  sideEffects: None
  timeoutSeconds: 2
  clientConfig:
    service: {name: bulkhead-webhook, namespace: bulkhead-system, port: 443}
  rules:
  - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE]}
  objectSelector:
    matchLabels: {bulkhead.dev/reachability: "true"}
---
# RBAC cannot limit a patch to certain fields. Without this policy, a daemon could make the webhook match any object.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: bulkhead-webhook
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [admissionregistration.k8s.io], apiVersions: [v1], resources: [validatingwebhookconfigurations], operations: [UPDATE]}
  matchConditions:
  - name: bulkhead
    expression: request.userInfo.username == 'system:serviceaccount:bulkhead-system:bulkhead'
  validations:
  - expression: >-
      size(object.webhooks) == size(oldObject.webhooks) && object.webhooks.all(w, oldObject.webhooks.exists(o, w.name == o.name
      && w.?rules == o.?rules
      && w.?failurePolicy == o.?failurePolicy
      && w.?matchPolicy == o.?matchPolicy
      && w.?namespaceSelector == o.?namespaceSelector
      && w.?objectSelector == o.?objectSelector
      && w.?matchConditions == o.?matchConditions
      && w.?sideEffects == o.?sideEffects
      && w.?timeoutSeconds == o.?timeoutSeconds
      && w.?admissionReviewVersions == o.?admissionReviewVersions
      && w.?clientConfig.?url == o.?clientConfig.?url
      && w.?clientConfig.?service.?namespace == o.?clientConfig.?service.?namespace
      && w.?clientConfig.?service.?name == o.?clientConfig.?service.?name
      && w.?clientConfig.?service.?port == o.?clientConfig.?service.?port))
      && object.metadata.?labels == oldObject.metadata.?labels
      && object.metadata.?annotations == oldObject.metadata.?annotations
      && object.metadata.?finalizers == oldObject.metadata.?finalizers
      && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
    message: Bulkhead may change only the certificate and the path of its webhook
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: bulkhead-webhook
  labels:
    app.kubernetes.io/name: bulkhead
    app.kubernetes.io/version: "dev"
spec:
  policyName: bulkhead-webhook
  validationActions: [Deny]
