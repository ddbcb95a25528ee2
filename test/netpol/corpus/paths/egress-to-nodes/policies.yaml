apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: client, namespace: shop}
spec:
  podSelector: {matchLabels: {role: client}}
  policyTypes: [Ingress, Egress]
  egress:
  - {to: [{nodes: {}}]}
---
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: servers, namespace: shop}
spec:
  podSelector: {matchLabels: {role: server}}
  policyTypes: [Ingress, Egress]
  ingress:
  - {from: [{podSelector: {matchLabels: {role: client}}}, {ipBlock: {cidr: 203.0.113.0/24}}, {ipBlock: {cidr: "2001:db8:9::/48"}}], ports: [{port: 8080}, {port: 8080, protocol: UDP}]}
  - {from: [{remoteNodes: {}}], ports: [{port: 8080}, {port: 8080, protocol: UDP}]}
