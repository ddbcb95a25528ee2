apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop, labels: {app: web}}
spec: {containers: [{name: app, ports: [{containerPort: 80}, {containerPort: 80, protocol: UDP}]}]}
status: {podIPs: [{ip: 10.66.1.10}, {ip: "fd66:1::10"}]}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  selector: {app: web}
  clusterIPs: [10.66.9.10, "fd66:9::10"]
  ports: [{name: tcp, port: 80}, {name: udp, port: 80, protocol: UDP}]
---
apiVersion: v1
kind: Pod
metadata: {name: db, namespace: shop, labels: {app: db}}
spec: {containers: [{name: app, ports: [{containerPort: 80}, {containerPort: 80, protocol: UDP}]}]}
status: {podIPs: [{ip: 10.66.1.11}, {ip: "fd66:1::11"}]}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec:
  selector: {app: db}
  clusterIPs: [10.66.9.11, "fd66:9::11"]
  ports: [{name: tcp, port: 80}, {name: udp, port: 80, protocol: UDP}]
---
apiVersion: v1
kind: Pod
metadata: {name: other, namespace: shop, labels: {app: other}}
spec: {containers: [{name: app, ports: [{containerPort: 80}, {containerPort: 80, protocol: UDP}]}]}
status: {podIPs: [{ip: 10.66.1.12}, {ip: "fd66:1::12"}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [web, db]}]}}]
    ports: [{port: 80}, {port: 80, protocol: UDP}]
  egress:
  - to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [web, db]}]}}]
    ports: [{port: 80}, {port: 80, protocol: UDP}]
