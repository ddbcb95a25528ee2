apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: sales}}}
- {apiVersion: v1, kind: Namespace, metadata: {name: ops, labels: {team: ops}}}
- {apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 192.0.2.1}]}}
- {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {role: control}}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}}
- {apiVersion: v1, kind: Node, metadata: {name: n3}, status: {addresses: [{type: InternalIP, address: 192.0.2.3}]}}
- {apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop, labels: {app: web, tier: front}}, spec: {serviceAccountName: web, nodeName: n1, containers: [{name: c, ports: [{name: main, containerPort: 8080}]}]}, status: {podIP: 10.8.0.2}}
- {apiVersion: v1, kind: Pod, metadata: {name: db, namespace: shop, labels: {app: db}}, spec: {serviceAccountName: db, nodeName: n1, containers: [{name: c, ports: [{name: main, containerPort: 5432}]}]}, status: {podIP: 10.8.0.3}}
- {apiVersion: v1, kind: Pod, metadata: {name: db, namespace: ops, labels: {app: db}}, spec: {serviceAccountName: db, nodeName: n3, containers: [{name: c, ports: [{name: main, containerPort: 5432}]}]}, status: {podIP: 10.8.1.2}}
- {apiVersion: v1, kind: Pod, metadata: {name: proxy, namespace: ops, labels: {app: proxy, tier: front}}, spec: {nodeName: n3, containers: [{name: c, ports: [{name: main, containerPort: 80}]}]}, status: {podIP: 10.8.1.3}}
- {apiVersion: v1, kind: Service, metadata: {name: sql, namespace: shop, labels: {kind: sql}}, spec: {clusterIP: 10.96.0.7, selector: {app: db}, ports: [{port: 1, targetPort: 5432}]}}
- {apiVersion: v1, kind: Service, metadata: {name: kubernetes, namespace: default}, spec: {clusterIP: 10.96.0.1, ports: [{port: 443, targetPort: 6443}]}}
- {apiVersion: v1, kind: Endpoints, metadata: {name: kubernetes, namespace: default}, subsets: [{addresses: [{ip: 192.0.2.2}], ports: [{port: 6443}]}]}
