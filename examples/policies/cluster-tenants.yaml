# One policy per tenant, evaluated before namespace policies. It allows monitoring, denies other tenants,
# and passes the remaining traffic to the tenant's own policies.
apiVersion: policy.networking.k8s.io/v1alpha2
kind: ClusterNetworkPolicy
metadata: {name: tenant-shop}
spec:
  tier: Admin
  priority: 100
  subject:
    namespaces: {matchLabels: {tenant: shop}}
  ingress:
  - name: monitoring
    action: Accept
    from:
    - namespaces: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
    protocols:
    - tcp: {destinationPort: {number: 9100}}
  - name: no-other-tenant
    action: Deny
    from:
    - namespaces: {matchExpressions: [{key: tenant, operator: Exists}, {key: tenant, operator: NotIn, values: [shop]}]}
