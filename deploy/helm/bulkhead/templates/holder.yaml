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
      - name: cleanup
        image: {{ include "bulkhead.image" . }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [bulkheadd, cleanup, --config, /etc/bulkhead/bulkheadd.yaml{{ if include "bulkhead.nodesGenerateKey" . }}, --gossip-secret, bulkhead-gossip{{ end }}]
        env:
        - {name: BULKHEAD_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        securityContext:
          runAsUser: 0
          capabilities:
            drop: [ALL]
            add:
            - NET_ADMIN    # removing nftables rules
            - SYS_ADMIN    # entering the pods' network namespaces
            - DAC_OVERRIDE # CNI directories of another user, as Kubespray creates them
            - CHOWN        # preserving the owner of their files
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t}
        resources: {{- include "bulkhead.resources" .Values.cleanup | nindent 10 }}
        volumeMounts:
        - {name: config, mountPath: /etc/bulkhead, readOnly: true}
        - {name: run, mountPath: /run/bulkhead}
        - {name: holder, mountPath: /run/bulkhead-holder}
        - {name: state, mountPath: /var/lib/bulkhead}
        - {name: log, mountPath: /var/log/bulkhead}
        - {name: netns, mountPath: /run/netns, mountPropagation: HostToContainer}
        - {name: containerd, mountPath: /run/containerd, mountPropagation: HostToContainer}
        {{- if $host.crio }}
        - {name: crio, mountPath: /run/crio, mountPropagation: HostToContainer}
        {{- end }}
        - {name: cni-cache, mountPath: /var/lib/cni, readOnly: true}
        - {name: cni-conf, mountPath: {{ $host.cniConf }}}
        - {name: cni-bin, mountPath: {{ $host.cniBin }}}
      volumes:
      {{- include "bulkhead.volumes" . | nindent 6 }}
