{{- $host := include "bulkhead.host" . | fromYaml }}
{{- $old := semverCompare "<1.30.0-0" .Capabilities.KubeVersion.Version }}{{/* has no appArmorProfile */}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: bulkhead
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: daemon}
  updateStrategy:
    {{- if eq ((.Values.updateStrategy).type | default "") "OnDelete" }}
    type: OnDelete
    {{- else }}
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: {{ ((.Values.updateStrategy).rollingUpdate).maxUnavailable | default "10%" }}}
    {{- end }}
  template:
    metadata:
      labels: {{- merge (dict "app.kubernetes.io/name" "bulkhead" "app.kubernetes.io/component" "daemon") (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "bulkhead.config" . | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- if $old }}
        container.apparmor.security.beta.kubernetes.io/bulkheadd: unconfined
        {{- end }}
    spec:
      {{- include "bulkhead.pod" . | nindent 6 }}
      hostPID: true # whose connection it was: /proc of the pods' processes
      serviceAccountName: bulkhead
      terminationGracePeriodSeconds: 30
      containers:
      - name: bulkheadd
        image: {{ include "bulkhead.image" . }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [bulkheadd, --config, /etc/bulkhead/bulkheadd.yaml]
        env:
        - {name: BULKHEAD_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        {{- with .Values.env }}{{ toYaml . | nindent 8 }}{{ end }}
        terminationMessagePolicy: FallbackToLogsOnError
        ports:
        - {name: metrics, containerPort: {{ .Values.metrics.port }}, hostPort: {{ .Values.metrics.port }}}
        startupProbe: # taking over a full node may last
          httpGet: {host: 127.0.0.1, port: metrics, path: /healthz}
          periodSeconds: 1
          failureThreshold: 90
        livenessProbe:
          httpGet: {host: 127.0.0.1, port: metrics, path: /healthz}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: metrics, path: /readyz}
          periodSeconds: 2
          timeoutSeconds: 5
        securityContext:
          runAsUser: 0
          capabilities:
            drop: [ALL]
            add:
            - NET_ADMIN       # nftables rules, in the pods' namespaces and on the host's ends of their interfaces
            - NET_RAW         # bulkhead trace sends echo requests
            - SYS_ADMIN       # entering the pods' network namespaces
            - SYS_PTRACE      # finding the namespaces and sockets of the pods' processes
            - DAC_READ_SEARCH # reading /proc of processes that are not root's
            - CHOWN           # the socket's group, where one is configured
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          {{- if not $old }}
          appArmorProfile: {type: Unconfined} # the default profile hides other pods' processes
          {{- end }}
          seLinuxOptions: {type: spc_t}       # likewise
        resources: {{- toYaml .Values.resources | nindent 10 }}
        volumeMounts:
        - {name: config, mountPath: /etc/bulkhead, readOnly: true}
        {{- if .Values.historyStoreSecret }}
        - {name: history-store, mountPath: /etc/bulkhead-store, readOnly: true}
        {{- end }}
        {{- if (.Values.ui).secret }}
        - {name: ui, mountPath: /etc/bulkhead-ui, readOnly: true}
        {{- end }}
        {{- if (.Values.gossip).enabled }}
        - {name: gossip, mountPath: /etc/bulkhead-gossip, readOnly: true}
        {{- end }}
        - {name: run, mountPath: /run/bulkhead}
        - {name: holder, mountPath: /run/bulkhead-holder}
        - {name: state, mountPath: /var/lib/bulkhead}
        - {name: log, mountPath: /var/log/bulkhead}
        - {name: netns, mountPath: /run/netns, mountPropagation: HostToContainer}
        - {name: containerd, mountPath: /run/containerd, mountPropagation: HostToContainer}
        - {name: nri, mountPath: /run/nri, readOnly: true}
        - {name: sandboxes, mountPath: /var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes, readOnly: true, mountPropagation: HostToContainer}
        {{- if $host.crio }}
        - {name: crio, mountPath: /run/crio, mountPropagation: HostToContainer}
        - {name: crio-pods, mountPath: /run/containers/storage, readOnly: true, mountPropagation: HostToContainer} # their resolvers
        {{- end }}
        - {name: cni-cache, mountPath: /var/lib/cni, readOnly: true}
        - {name: cni-conf, mountPath: {{ $host.cniConf }}, readOnly: true}
        {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
      # Puts the CNI plugin into the node's chain once the daemon answers, and again whenever the network plugin
      # rewrites its configuration.
      - name: install
        image: {{ include "bulkhead.image" . }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [bulkhead-cni, install, --watch, --root, /host, --conf-dir, {{ $host.cniConf }}, --bin-dir, {{ $host.cniBin }}, --failure-policy, {{ .Values.failurePolicy }}, --no-copy={{ .Values.noCNICopy | default false }}]
        securityContext:
          runAsUser: 0
          capabilities:
            drop: [ALL]
            add:
            - DAC_OVERRIDE # CNI directories of another user, as Kubespray creates them
            - CHOWN        # preserving the owner of their files
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t}
        resources: {{- include "bulkhead.resources" .Values.install | nindent 10 }}
        volumeMounts:
        - {name: cni-conf, mountPath: /host{{ $host.cniConf }}}
        - {name: cni-bin, mountPath: /host{{ $host.cniBin }}}
        {{- if $host.crio }}
        - {name: crio-config, mountPath: /host/etc/crio, readOnly: true} # its plugin directories
        {{- end }}
        - {name: run, mountPath: /host/run/bulkhead}
        - {name: state, mountPath: /host/var/lib/bulkhead}
        - {name: cni-cache, mountPath: /host/var/lib/cni, readOnly: true}
        - {name: netns, mountPath: /host/run/netns, readOnly: true, mountPropagation: HostToContainer}
      # Cleans up the node if the holder's DaemonSet is deleted before this one.
      {{- include "bulkhead.cleanup" (list . (list "--standby")) | nindent 6 }}
      volumes:
      {{- include "bulkhead.volumes" . | nindent 6 }}
      {{- with .Values.extraVolumes }}{{ toYaml . | nindent 6 }}{{ end }}
      {{- with .Values.historyStoreSecret }}
      # Optional, because no daemon may wait for what only reports need.
      - {name: history-store, secret: {secretName: {{ quote . }}, defaultMode: 0400, optional: true}}
      {{- end }}
      {{- with (.Values.ui).secret }}
      - {name: ui, secret: {secretName: {{ . }}}}
      {{- end }}
      {{- if (.Values.gossip).enabled }}
      # With items, the pod waits until the Secret has the key.
      - {name: gossip, secret: {secretName: {{ .Values.gossip.secret | default "bulkhead-gossip" }}, defaultMode: 0400{{ if not .Values.gossip.secret }}, items: [{key: cluster.keys, path: cluster.keys}]{{ end }}}}
      {{- end }}
      - {name: nri, hostPath: {path: /run/nri, type: DirectoryOrCreate}} # stays empty if the runtime has no NRI
      - {name: sandboxes, hostPath: {path: {{ $host.containerdRoot }}/io.containerd.grpc.v1.cri/sandboxes, type: DirectoryOrCreate}}
      {{- if $host.crio }}
      - {name: crio-config, hostPath: {path: /etc/crio, type: DirectoryOrCreate}}
      - {name: crio-pods, hostPath: {path: /run/containers/storage, type: DirectoryOrCreate}}
      {{- end }}
