# Helm validates these values against values.schema.json.

image:
  repository: ghcr.io/bulkhead-firewall/bulkhead
  tag: ""            # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []    # names of Secrets

# Keys of bulkheadd.yaml (docs/reference/configuration.md). They override the chart's defaults, which enforce NetworkPolicies
# (defaultMode: enforce) everywhere except in kube-system (namespaceModes). If the cluster ignored its NetworkPolicies
# until now, start with defaultMode: alert.
config: {}

# closed: no new pod starts on a node while its daemon is down. open: the pod starts without rules and gets them when
# the daemon is back. auto: open until a policy is enforced, then closed. Running pods keep their rules either way. It
# applies only where bulkhead-cni is chained.
failurePolicy: auto

# Key of a taint that each daemon removes from its node once new pods are protected, such as bulkhead.dev/not-ready.
# Register new nodes with this taint. Setting it grants the daemons the permission to patch nodes.
startupTaint: ""

# Do not add a chained copy of the network plugin's CNI file. Set this if containerd's max_conf_num is not 1.
noCNICopy: false

# k3s, rke2, k0s, microk8s, gke or openshift: selects the directories below. Helm detects it from the nodes; set it
# where Helm cannot query the cluster, as in Argo CD.
distribution: ""

# Directories on the nodes, if they differ from the distribution's.
host:
  cniConf: ""         # /etc/cni/net.d
  cniBin: ""          # /opt/cni/bin
  containerd: ""      # directory of containerd.sock: /run/containerd
  containerdRoot: ""  # /var/lib/containerd
  crio: ""            # directory of crio.sock; Helm sets /run/crio if a node runs CRI-O

metrics:
  port: 10270            # on the node; also serves the probes
  serviceMonitor: false  # create a Service and a ServiceMonitor, and listen on all of the node's addresses
  labels: {}             # of the ServiceMonitor

# The service map behind an Ingress. With a Secret (tls.crt, tls.key, ca.crt), each daemon serves it through the Service
# bulkhead-ui. config.ui controls access.
ui:
  secret: ""
  port: 7443             # on the node

# A Secret whose key url has the URL of ClickHouse, with a read-only user. Reports then include removed nodes
# (docs/reference/history.md).
historyStoreSecret: ""

# Nodes exchange identities, learned connections and changes on this port (UDP and TCP). Without gossip, other nodes
# learn of a new pod seconds later, from the API server, and the bulkhead command covers only one node.
# To rotate the key, roll out your own Secret three times: with the new key second, then first, then alone.
gossip:
  enabled: true
  port: 10271            # on the node
  secret: ""             # a Secret with cluster.keys from `bulkhead cluster keys generate`; default: generated once

# An admission webhook that shows what a change of policies or modes would deny, as kubectl warnings. It never rejects.
webhook:
  enabled: true
  port: 10272            # on the node; the API server must be able to reach it

crds:
  install: true
  keep: true    # helm uninstall keeps the Policy kind, your policies, and the permission to withdraw their status

# Groups that may read whether the published service graphs are current (docs/reference/teams.md). Name your own if the cluster
# forbids bindings to system:authenticated.
teamGroups: [system:authenticated]

# A ValidatingAdmissionPolicy for dangerous rules that `bulkhead policy lint` reports: Off, Warn or Deny. Needs Kubernetes 1.30.
admission: "Off"

# Rollout of the daemons. A bad configuration stops at this share of the nodes, rounded up. Nodes that are down count too.
updateStrategy:
  type: RollingUpdate
  rollingUpdate: {maxUnavailable: 10%}

# Labels of all objects of the chart. Pods get podLabels instead.
commonLabels: {}

# For the pods of both DaemonSets. A node that they no longer select is cleaned up as after helm uninstall, and its
# pods are unprotected.
priorityClassName: system-node-critical
tolerations: [{operator: Exists}]  # every node that runs pods needs a firewall
nodeSelector: {kubernetes.io/os: linux}
affinity: {}
podLabels: {}
podAnnotations: {}

# For the container bulkheadd.
env: []                # with HTTPS_PROXY, put the API server's address into NO_PROXY
extraVolumes: []       # such as a Secret with a sink's key, token or CA
extraVolumeMounts: []
resources:
  requests: {cpu: 250m, memory: 192Mi}  # for up to 100 nodes and 5,000 pods; see docs/reference/performance.md

# For the other containers.
install:
  resources:
    requests: {cpu: 1m, memory: 16Mi}
holder:
  resources:
    requests: {cpu: 1m, memory: 16Mi}
cleanup:
  resources:
    requests: {cpu: 1m, memory: 16Mi}
