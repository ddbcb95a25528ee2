# The application of TestProtect. Its pods run busybox.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Service, metadata: {name: api}, spec: {selector: {app: api}, ports: [{port: 8080}]}}
- {apiVersion: v1, kind: Service, metadata: {name: config}, spec: {selector: {app: config}, ports: [{port: 8080}]}}
- {apiVersion: v1, kind: Service, metadata: {name: hook}, spec: {selector: {app: hook}, ports: [{port: 8080}]}}
- {apiVersion: v1, kind: Service, metadata: {name: orders}, spec: {selector: {example.com/cluster: orders}, ports: [{port: 8080}]}}
- {apiVersion: v1, kind: Service, metadata: {name: billing}, spec: {selector: {example.com/cluster: billing}, ports: [{port: 8080}]}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingWebhookConfiguration
  metadata: {name: shop}
  webhooks:
  - name: shop.example.com
    clientConfig: {service: {namespace: shop, name: hook, port: 8080}}
    rules: [{apiGroups: [example.com], apiVersions: [v1], resources: [databases], operations: [UPDATE]}]
    failurePolicy: Ignore
    sideEffects: None
    admissionReviewVersions: [v1]
    timeoutSeconds: 1
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: report}
  spec:
    schedule: "0 0 29 2 *"
    jobTemplate:
      spec:
        backoffLimit: 0
        template:
          metadata: {labels: {app: report}}
          spec:
            restartPolicy: Never
            containers:
            - {name: a, image: "localhost/pause:1", command: [/bin/sh, -c, 'printf "GET / HTTP/1.0\r\n\r\n" | nc -w 5 api 8080 | grep served']}
