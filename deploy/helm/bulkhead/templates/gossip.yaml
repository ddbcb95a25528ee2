{{- if and (.Values.gossip).enabled (not .Values.gossip.secret) }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace "bulkhead-gossip" }}
apiVersion: v1
kind: Secret
metadata:
  name: bulkhead-gossip
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
{{- if not (include "bulkhead.nodesGenerateKey" .) }}
data:
  cluster.keys: {{ dig "data" "cluster.keys" (randBytes 32 | b64enc) $kept }}
{{- end }}
{{- end }}
