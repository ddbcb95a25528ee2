# The workloads of the tests in this folder. The pods of shop have sidecars, and blog is in the ambient mesh.
apiVersion: v1
kind: Namespace
metadata: {name: istio-system}
---
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {istio-injection: enabled}}
---
apiVersion: v1
kind: Namespace
metadata: {name: blog, labels: {istio.io/dataplane-mode: ambient}}
---
apiVersion: v1
kind: Pod
metadata: {name: istiod-0, namespace: istio-system, labels: {app: istiod}}
spec: {nodeName: n1, containers: [{name: istiod, image: example, ports: [{containerPort: 15012}, {containerPort: 15014}]}]}
status: {podIPs: [{ip: 192.0.2.2}]}
---
apiVersion: v1
kind: Pod
metadata: {name: web-0, namespace: shop, labels: {app: web, security.istio.io/tlsMode: istio}}
spec: {nodeName: n1, containers: [{name: web, image: example, ports: [{containerPort: 8080}]}]}
status: {podIPs: [{ip: 192.0.2.10}]}
---
apiVersion: v1
kind: Pod
metadata: {name: api-0, namespace: shop, labels: {app: api, security.istio.io/tlsMode: istio}}
spec: {nodeName: n1, containers: [{name: api, image: example, ports: [{containerPort: 8080}]}]}
status: {podIPs: [{ip: 192.0.2.11}]}
---
apiVersion: v1
kind: Pod
metadata: {name: db-0, namespace: shop, labels: {app: db, security.istio.io/tlsMode: istio}}
spec: {nodeName: n1, containers: [{name: db, image: example, ports: [{containerPort: 5432}]}]}
status: {podIPs: [{ip: 192.0.2.12}]}
---
apiVersion: v1
kind: Pod
metadata: {name: web-0, namespace: blog, labels: {app: web}}
spec: {nodeName: n1, containers: [{name: web, image: example, ports: [{containerPort: 8080}]}]}
status: {podIPs: [{ip: 192.0.2.20}]}
---
apiVersion: v1
kind: Pod
metadata: {name: db-0, namespace: blog, labels: {app: db}}
spec: {nodeName: n1, containers: [{name: db, image: example, ports: [{containerPort: 5432}]}]}
status: {podIPs: [{ip: 192.0.2.21}]}
---
apiVersion: v1
kind: Pod
metadata: {name: mail-0, namespace: blog, labels: {app: mail}}
spec: {nodeName: n1, containers: [{name: mail, image: example, ports: [{containerPort: 25}]}]}
status: {podIPs: [{ip: 192.0.2.22}]}
