{"kind": "Namespace", "metadata": {"name": "shop", "uid": "1"}}
---
{"kind": "Namespace", "metadata": {"name": "billing", "uid": "2", "labels": {"team": "billing"}}}
---
{"kind": "Namespace", "metadata": {"name": "secret", "uid": "3"}}
---
kind: Node
metadata: {name: node1}
status: {addresses: [{type: InternalIP, address: 192.0.2.1}]}
---
kind: Node
metadata: {name: node2}
status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}
---
kind: Service
metadata: {namespace: shop, name: api}
spec: {clusterIP: 10.96.0.20, selector: {app: api, track: blue}, ports: [{port: 80, targetPort: 8080}]}
---
kind: Service
metadata: {namespace: billing, name: pay}
spec: {clusterIP: 10.96.0.30, selector: {app: pay}, ports: [{port: 443, targetPort: 8443}]}
---
kind: Service
metadata: {namespace: billing, name: secret-vault}
spec: {clusterIP: 10.96.0.31, selector: {app: secret-vault}, ports: [{port: 443}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {namespace: billing, name: secret-rules}
spec:
  podSelector: {matchLabels: {app: pay}}
  ingress:
  - from:
    - {namespaceSelector: {}, podSelector: {matchLabels: {app: api}}}
    - {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: secret}}}
---
apiVersion: policy.networking.k8s.io/v1alpha2
kind: ClusterNetworkPolicy
metadata: {name: platform}
spec:
  tier: Admin
  priority: 1
  subject: {namespaces: {matchLabels: {kubernetes.io/metadata.name: shop}}}
  ingress:
  - {action: Accept, from: [{pods: {namespaceSelector: {}, podSelector: {matchLabels: {app: scraper}}}}]}
  - {action: Deny, from: [{namespaces: {matchLabels: {kubernetes.io/metadata.name: secret}}}]}
  egress:
  - {action: Deny, to: [{networks: [198.51.100.66/32]}]}
