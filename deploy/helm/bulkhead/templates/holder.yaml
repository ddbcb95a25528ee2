{{- $host := include "bulkhead.host" . | fromYaml }}
# The holder keeps the sockets that own the rules, so that no pod can change them while bulkheadd is replaced.
# In an upgrade, the new pod copies the sockets before the old one stops. If the new pod cannot start, the old one
# stays, so every node always has a pod that can clean it up.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: bulkhead-holder
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: holder}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  template:
    metadata:
      labels: {{- merge (dict "app.kubernetes.io/name" "bulkhead" "app.kubernetes.io/component" "holder") (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "bulkhead.pod" . | nindent 6 }}
      serviceAccountName: bulkhead-holder
      terminationGracePeriodSeconds: 60
      containers:
      - name: holder
        image: {{ include "bulkhead.image" . }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [bulkhead-cni, holder, --take-over, --socket, /run/bulkhead-holder/holder.sock]
        # Leaves time to copy the sockets. With minReadySeconds instead, a surge rollout can stall.
        startupProbe: {exec: {command: [bulkheadd, --version]}, initialDelaySeconds: 5, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 30}
        securityContext:
          runAsUser: 0 # its socket is for root alone
          capabilities: {drop: [ALL], add: [NET_ADMIN]} # delivering the DNS responses that a killed daemon has queued
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t} # container_t may not create a socket in the host's /run
        resources: {{- include "bulkhead.resources" .Values.holder | nindent 10 }}
        volumeMounts:
        - {name: holder, mountPath: /run/bulkhead-holder}
      # Takes everything off the node when this pod ends and the DaemonSet bulkhead is deleted or excludes the node.
      {{- $flags := list }}
      {{- if include "bulkhead.nodesGenerateKey" . }}{{ $flags = list "--gossip-secret" "bulkhead-gossip" }}{{ end }}
      {{- include "bulkhead.cleanup" (list . $flags) | nindent 6 }}
      volumes:
      {{- include "bulkhead.volumes" . | nindent 6 }}
