{{- define "bulkhead.labels" -}}
app.kubernetes.io/name: bulkhead
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with omit (.Values.commonLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/version" "app.kubernetes.io/managed-by" }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Keeps an object if the policies outlast the release. The tools delete the others before the pods have ended. */}}
{{- define "bulkhead.keep" -}}
{{- if or .Values.crds.keep (not .Values.crds.install) }}
  annotations: {helm.sh/resource-policy: keep}
{{- end }}
{{- end }}

{{- define "bulkhead.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The value affinity, without Fargate and virtual nodes: a pod for one of them stays Pending and blocks every upgrade. */}}
{{- define "bulkhead.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $terms := list }}
{{- range dig "nodeAffinity" $key "nodeSelectorTerms" (list (dict)) $affinity }}
{{- $expressions := concat (get . "matchExpressions" | default list) (list
  (dict "key" "eks.amazonaws.com/compute-type" "operator" "NotIn" "values" (list "fargate"))
  (dict "key" "type" "operator" "NotIn" "values" (list "virtual-kubelet"))) }}
{{- $terms = append $terms (set . "matchExpressions" $expressions) }}
{{- end }}
{{- $node := set (get $affinity "nodeAffinity" | default dict) $key (dict "nodeSelectorTerms" $terms) }}
{{- toYaml (set $affinity "nodeAffinity" $node) }}
{{- end }}

{{/* Fields common to the pods of both DaemonSets. */}}
{{- define "bulkhead.pod" -}}
# Neither waits for the network that they are part of.
hostNetwork: true
dnsPolicy: ClusterFirstWithHostNet
priorityClassName: {{ .Values.priorityClassName }}
affinity: {{- include "bulkhead.affinity" . | nindent 2 }}
{{- $tolerations := .Values.tolerations | default list }}
{{- with .Values.startupTaint }}{{ $tolerations = append $tolerations (dict "key" . "operator" "Exists") }}{{ end }}
{{- with $tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
- name: {{ . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The container that cleans up a node. The argument is a list of the root context and the flags. */}}
{{- define "bulkhead.cleanup" -}}
{{- $flags := last . }}
{{- with first . }}
{{- $host := include "bulkhead.host" . | fromYaml -}}
- name: cleanup
  image: {{ include "bulkhead.image" . }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  command: [bulkheadd, cleanup, --config, /etc/bulkhead/bulkheadd.yaml{{ range $flags }}, {{ . }}{{ end }}]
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
  resources: {{- include "bulkhead.resources" .Values.cleanup | nindent 4 }}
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
{{- end }}
{{- end }}

{{/* Volumes common to both. */}}
{{- define "bulkhead.volumes" -}}
{{- $host := include "bulkhead.host" . | fromYaml -}}
- {name: config, configMap: {name: bulkhead}}
- {name: run, hostPath: {path: /run/bulkhead, type: DirectoryOrCreate}}
- {name: holder, hostPath: {path: /run/bulkhead-holder, type: DirectoryOrCreate}}
- {name: state, hostPath: {path: /var/lib/bulkhead, type: DirectoryOrCreate}}
- {name: log, hostPath: {path: /var/log/bulkhead, type: DirectoryOrCreate}}
- {name: netns, hostPath: {path: /run/netns, type: DirectoryOrCreate}}
- {name: containerd, hostPath: {path: {{ $host.containerd }}, type: DirectoryOrCreate}}
{{- if $host.crio }}
- {name: crio, hostPath: {path: {{ $host.crio }}, type: DirectoryOrCreate}}
{{- end }}
- {name: cni-cache, hostPath: {path: /var/lib/cni, type: DirectoryOrCreate}}
- {name: cni-conf, hostPath: {path: {{ $host.cniConf }}, type: DirectoryOrCreate}}
- {name: cni-bin, hostPath: {path: {{ $host.cniBin }}, type: DirectoryOrCreate}}
{{- end }}

{{/* Facts about the cluster's nodes. They are listed once per rendering; the result is cached in the root context. */}}
{{- define "bulkhead.nodes" -}}
{{- if not (hasKey . "bulkheadNodes") }}
{{- $list := lookup "v1" "Node" "" "" }}
{{- $facts := dict "online" (not (empty $list)) "distribution" "" "crio" false "flannelDisabled" false }}
{{- range get $list "items" | default list }}
{{- $version := .status.nodeInfo.kubeletVersion }}
{{- range $mark, $name := dict "+k3s" "k3s" "+rke2" "rke2" "+k0s" "k0s" "-gke." "gke" }}
{{- if contains $mark $version }}{{ $_ := set $facts "distribution" ($facts.distribution | default $name) }}{{ end }}
{{- end }}
{{- $labels := get .metadata "labels" | default dict }}
{{- range $label, $name := dict "microk8s.io/cluster" "microk8s" "node.openshift.io/os_id" "openshift" }}
{{- if hasKey $labels $label }}{{ $_ := set $facts "distribution" ($facts.distribution | default $name) }}{{ end }}
{{- end }}
{{- if hasPrefix "cri-o:" .status.nodeInfo.containerRuntimeVersion }}{{ $_ := set $facts "crio" true }}{{ end }}
{{- if regexMatch `--flannel-backend(=|",")none` (dig "annotations" "k3s.io/node-args" "" .metadata) }}{{ $_ := set $facts "flannelDisabled" true }}{{ end }}
{{- end }}
{{- $_ := set . "bulkheadNodes" $facts }}
{{- end }}
{{- toYaml .bulkheadNodes }}
{{- end }}

{{- define "bulkhead.distribution" -}}
{{- .Values.distribution | default (include "bulkhead.nodes" . | fromYaml).distribution }}
{{- end }}

{{/* Not empty if the nodes generate the gossip key. Without a cluster to query, a key from Helm would differ in each rendering. */}}
{{- define "bulkhead.nodesGenerateKey" -}}
{{- if and (.Values.gossip).enabled (not .Values.gossip.secret) (not (include "bulkhead.nodes" . | fromYaml).online) }}true{{ end }}
{{- end }}

{{/* Resources of a small container. The default applies after --reuse-values from a chart without that value. */}}
{{- define "bulkhead.resources" -}}
{{- dig "resources" (dict "requests" (dict "cpu" "1m" "memory" "16Mi")) (. | default dict) | toYaml }}
{{- end }}

{{/* The port of the webhook, or empty. The defaults apply after --reuse-values from a chart without that value. */}}
{{- define "bulkhead.webhookPort" -}}
{{- $webhook := .Values.webhook | default dict }}
{{- if dig "enabled" true $webhook }}{{ dig "port" 10272 $webhook }}{{ end }}
{{- end }}

{{/* Directories on the nodes. */}}
{{- define "bulkhead.host" -}}
{{- $nodes := include "bulkhead.nodes" . | fromYaml }}
{{- $usual := dict "cniConf" "/etc/cni/net.d" "cniBin" "/opt/cni/bin" "containerd" "/run/containerd" "containerdRoot" "/var/lib/containerd" "crio" (ternary "/run/crio" "" $nodes.crio) }}
{{- $of := dict
  "k3s" (dict "cniConf" "/var/lib/rancher/k3s/agent/etc/cni/net.d" "cniBin" "/var/lib/rancher/k3s/data/cni" "containerd" "/run/k3s/containerd" "containerdRoot" "/var/lib/rancher/k3s/agent/containerd")
  "rke2" (dict "containerd" "/run/k3s/containerd" "containerdRoot" "/var/lib/rancher/rke2/agent/containerd")
  "k0s" (dict "containerd" "/run/k0s" "containerdRoot" "/var/lib/k0s/containerd")
  "microk8s" (dict "cniConf" "/var/snap/microk8s/current/args/cni-network" "cniBin" "/var/snap/microk8s/current/opt/cni/bin" "containerd" "/var/snap/microk8s/common/run" "containerdRoot" "/var/snap/microk8s/common/var/lib/containerd")
  "gke" (dict "cniBin" "/home/kubernetes/bin")
  "openshift" (dict "cniConf" "/etc/kubernetes/cni/net.d" "cniBin" "/var/lib/cni/bin" "crio" "/run/crio") }}
{{- if $nodes.flannelDisabled }}{{/* K3s has its own CNI directories only for its embedded Flannel */}}
{{- $_ := set $of "k3s" (omit $of.k3s "cniConf" "cniBin") }}
{{- end }}
{{- $said := dict }}
{{- range $key, $folder := .Values.host }}{{ if $folder }}{{ $_ := set $said $key $folder }}{{ end }}{{ end }}
{{- mergeOverwrite $usual (get $of (include "bulkhead.distribution" .) | default dict) $said | toYaml }}
{{- end }}

{{/* The daemon's configuration: defaults for a cluster, overridden by the values. */}}
{{- define "bulkhead.config" -}}
{{- $host := include "bulkhead.host" . | fromYaml }}
{{- $metrics := printf "127.0.0.1:%v" .Values.metrics.port }}
{{- if .Values.metrics.serviceMonitor }}{{ $metrics = printf ":%v" .Values.metrics.port }}{{ end }}
{{- $cluster := dict "kubernetes" (dict "inCluster" true "daemonSet" (printf "%s/bulkhead" .Release.Namespace) "cniConfDir" $host.cniConf "cniBinDir" $host.cniBin)
  "defaultMode" "enforce" "namespaceModes" (dict "kube-system" "learn") "policyDir" "" "inventoryDir" "" "podman" "" "metrics" $metrics }}
{{- with .Values.startupTaint }}{{ $_ := set $cluster.kubernetes "startupTaint" . }}{{ end }}
{{- with include "bulkhead.webhookPort" . }}{{ $_ := set $cluster.kubernetes "webhook" (printf ":%v" .) }}{{ end }}
{{- if (.Values.ui).secret }}{{ $_ := set $cluster "ui" (dict "listen" (printf ":%v" .Values.ui.port) "tls" "/etc/bulkhead-ui") }}{{ end }}
{{- if .Values.historyStoreSecret }}{{ $_ := set $cluster "history" (dict "store" "file:///etc/bulkhead-store/url") }}{{ end }}
{{- if (.Values.gossip).enabled }}{{ $_ := set $cluster "cluster" (dict "name" .Release.Name "keyFile" "/etc/bulkhead-gossip/cluster.keys" "bind" (printf "0.0.0.0:%v" .Values.gossip.port)) }}{{ end }}
{{- mergeOverwrite $cluster (deepCopy .Values.config) | toYaml }}
{{- end }}
