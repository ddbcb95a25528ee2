apiVersion: bulkhead.dev/v1alpha1
kind: GlobalPolicy
metadata: {name: deny-metadata}
spec:
  namespaceSelector: {}   # all current and future namespaces
  priority: 1             # no policy of a namespace can override this
  severity: high
  reason: metadata servers hand out the node's credentials
  egress:
  - action: Deny
    to:
    - network: metadata
