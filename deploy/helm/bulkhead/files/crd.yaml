# A native kind in a Kubernetes API. Generated from the types of package policy, as the JSON
# Schema is: go test ./policy/schema -update
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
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
