# The application of the Kubernetes quick start: web calls api, and api calls db, ten times a second.
apiVersion: v1
kind: Namespace
metadata: {name: sample}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db, namespace: sample}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1  # with 0, a pod outlives its deletion
      containers:
      - name: db
        image: busybox:1.37
        command: [/bin/sh, -c, 'echo hello from db >/tmp/index.html; httpd -f -p 8080 -h /tmp']
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api, namespace: sample}
spec:
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      terminationGracePeriodSeconds: 1  # with 0, a pod outlives its deletion
      containers:
      - name: api
        image: busybox:1.37
        command: [/bin/sh, -c, 'echo hello from api >/tmp/index.html; httpd -p 8080 -h /tmp; for i in $(seq 36000); do wget -qO- db:8080; sleep 0.1; done']
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: sample}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1  # with 0, a pod outlives its deletion
      containers:
      - name: web
        image: busybox:1.37
        command: [/bin/sh, -c, 'for i in $(seq 36000); do wget -qO- api:8080; sleep 0.1; done']
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: sample}
spec: {selector: {app: db}, ports: [{port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: api, namespace: sample}
spec: {selector: {app: api}, ports: [{port: 8080}]}
