# Denies the cloud's metadata servers to the whole namespace, even if its other policies allow them
# (priority 1 is evaluated first). Other traffic is unaffected.
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: deny-metadata, namespace: shop}
spec:
  podSelector: {}
  priority: 1
  severity: high
  reason: metadata servers hand out the node's credentials
  egress:
  - action: Deny
    to:
    - network: metadata
