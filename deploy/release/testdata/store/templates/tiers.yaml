{{- range $name, $servers := .Values.calls }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec: {selector: {app: {{ $name }}}, ports: [{port: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata: {labels: {app: {{ $name }}}}
    spec:
      terminationGracePeriodSeconds: 3
      containers:
      - name: a
        image: localhost/pause:1
        ports: [{containerPort: 8080}]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
        command:
        - /bin/sh
        - -c
        - |
          echo served by {{ $name }} >/tmp/index.html
          httpd -p 8080 -h /tmp
          for i in $(seq 3600); do
            {{- range $servers }}
            printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 2 {{ . }}.{{ $.Release.Namespace }}.svc.cluster.local 8080 | grep served
            {{- end }}
            sleep 1
          done
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  rules:
  - host: {{ .Release.Namespace }}.example
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 8080}}}}]}
