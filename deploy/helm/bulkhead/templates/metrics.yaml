{{- if .Values.metrics.serviceMonitor }}
apiVersion: v1
kind: Service
metadata:
  name: bulkhead
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: daemon}
  ports:
  - {name: metrics, port: {{ .Values.metrics.port }}, targetPort: metrics}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: bulkhead
  namespace: {{ .Release.Namespace }}
  labels: {{- merge (include "bulkhead.labels" . | fromYaml) (.Values.metrics.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: bulkhead}
  endpoints:
  - {port: metrics, path: /metrics}
{{- end }}
