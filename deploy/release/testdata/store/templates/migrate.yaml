{{- if .Values.migrate }}
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: {helm.sh/hook: "pre-upgrade,post-install", helm.sh/hook-delete-policy: hook-succeeded}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: a
        image: localhost/pause:1
        command: [/bin/sh, -c, 'printf "GET / HTTP/1.0\r\n\r\n" | nc -w 5 db.{{ .Release.Namespace }}.svc.cluster.local 8080 | grep served']
{{- end }}
