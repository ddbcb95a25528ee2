# One client reaches a server on its own node (near) and one on another node (far), over every path.
{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 10.0.0.11}, {type: InternalIP, address: "fd00:1::11"}]}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 10.0.0.12}, {type: InternalIP, address: "fd00:1::12"}]}}
---
apiVersion: v1
kind: Pod
metadata: {namespace: shop, name: client, labels: {app: client, role: client}}
spec:
  nodeName: n1
  containers: [{name: c, ports: [{containerPort: 8080}, {containerPort: 8080, protocol: UDP}]}]
status: {podIPs: [{ip: 10.1.1.10}, {ip: "fd00:10:1::10"}]}
---
apiVersion: v1
kind: Pod
metadata: {namespace: shop, name: near, labels: {app: near, role: server}}
spec:
  nodeName: n1
  containers: [{name: c, ports: [{containerPort: 8080, hostPort: 9001}, {containerPort: 8080, protocol: UDP, hostPort: 9001}]}]
status: {podIPs: [{ip: 10.1.1.11}, {ip: "fd00:10:1::11"}]}
---
apiVersion: v1
kind: Pod
metadata: {namespace: shop, name: far, labels: {app: far, role: server}}
spec:
  nodeName: n2
  containers: [{name: c, ports: [{containerPort: 8080, hostPort: 9002}, {containerPort: 8080, protocol: UDP, hostPort: 9002}]}]
status: {podIPs: [{ip: 10.1.2.11}, {ip: "fd00:10:2::11"}]}
---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: near}
spec:
  type: NodePort
  externalTrafficPolicy: Cluster
  selector: {app: near}
  clusterIPs: [10.96.0.1, "fd00:96::1"]
  ports: [{name: tcp, port: 80, targetPort: 8080, nodePort: 30001}, {name: udp, protocol: UDP, port: 80, targetPort: 8080, nodePort: 30001}]
---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: far}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Cluster
  selector: {app: far}
  clusterIPs: [10.96.0.2, "fd00:96::2"]
  ports: [{name: tcp, port: 80, targetPort: 8080, nodePort: 30002}, {name: udp, protocol: UDP, port: 80, targetPort: 8080, nodePort: 30002}]
status: {loadBalancer: {ingress: [{ip: 198.51.100.80}, {ip: "2001:db8:80::1"}]}}
---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: near-local}
spec:
  type: NodePort
  externalTrafficPolicy: Local
  selector: {app: near}
  clusterIPs: [10.96.0.3, "fd00:96::3"]
  ports: [{name: tcp, port: 80, targetPort: 8080, nodePort: 30003}, {name: udp, protocol: UDP, port: 80, targetPort: 8080, nodePort: 30003}]
---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: far-local}
spec:
  type: NodePort
  externalTrafficPolicy: Local
  selector: {app: far}
  clusterIPs: [10.96.0.4, "fd00:96::4"]
  ports: [{name: tcp, port: 80, targetPort: 8080, nodePort: 30004}, {name: udp, protocol: UDP, port: 80, targetPort: 8080, nodePort: 30004}]
---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: client}
spec:
  selector: {app: client}
  clusterIPs: [10.96.0.5, "fd00:96::5"]
  ports: [{name: tcp, port: 80, targetPort: 8080}, {name: udp, protocol: UDP, port: 80, targetPort: 8080}]
