package migrate

import "testing"

// web returns a CiliumNetworkPolicy for shop/web.
func web(rules string) string {
	return doc("cilium.io/v2", "CiliumNetworkPolicy", "name: web, namespace: shop", "endpointSelector: {matchLabels: {app: web}}, "+rules)
}

func clusterwide(spec string) string {
	return doc("cilium.io/v2", "CiliumClusterwideNetworkPolicy", "name: all", spec)
}

var (
	cidrGroup   = doc("cilium.io/v2", "CiliumCIDRGroup", "name: office, labels: {site: hq}", "externalCIDRs: [198.51.100.0/24, 10.0.0.0/8]")
	httpFilter  = web(`ingress: [{toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}]}}]}]`)
	denyCluster = web(`ingress: [{fromEntities: [all]}], ingressDeny: [{fromEndpoints: [{matchLabels: {io.cilium.k8s.policy.cluster: x}}]}]`)
)

// "Layer 3" cites sections of Documentation/security/policy/layer3.rst in github.com/cilium/cilium.
// The Go files are in its directories pkg/policy and pkg/k8s.
var ciliumCases = []testCase{
	{
		"Layer 3, Default Deny: an empty rule isolates its direction only",
		web(`ingress: [{}]`),
		Exact, "-shop/db shop/web TCP/80, +shop/web shop/db TCP/80",
	},
	{
		"Layer 3, Egress Allow All Endpoints: {} is the policy's namespace",
		web(`egress: [{toEndpoints: [{}]}]`),
		Exact, "+shop/web shop/db TCP/1, -shop/web ops/db TCP/1, -shop/web world TCP/1, +ops/db shop/web TCP/1",
	},
	{
		"Layer 3, Simple Egress Deny: Deny wins",
		web(`egress: [{toEntities: [all]}], egressDeny: [{toEndpoints: [{matchLabels: {app: db}}]}]`),
		Exact, "-shop/web shop/db TCP/1, +shop/web ops/db TCP/1, +shop/web world GRE/0",
	},
	{
		"rule_validation.go: Deny rules isolate",
		web(`ingressDeny: [{fromEntities: [world]}]`),
		Stricter, "-shop/db shop/web TCP/1, +shop/web shop/db TCP/1",
	},
	{
		"rule_validation.go: an empty list of rules does not isolate",
		web(`ingress: [], egress: [{}]`),
		Exact, "+shop/db shop/web TCP/1, -shop/web shop/db TCP/1",
	},
	{
		"parserules.go: enableDefaultDeny is per direction",
		web(`enableDefaultDeny: {ingress: false}, ingressDeny: [{fromEntities: [world]}], egress: [{}]`),
		Looser, "+shop/db shop/web TCP/1, +n2 shop/web TCP/1, -world shop/web TCP/1, -shop/web shop/db TCP/1",
	},
	{
		"parserules.go: enableDefaultDeny has no effect without rules",
		web(`enableDefaultDeny: {ingress: true, egress: true}, egress: [{}]`),
		Exact, "+shop/db shop/web TCP/1, -shop/web shop/db TCP/1",
	},
	{
		"parserules.go: an empty Deny rule only isolates",
		web(`ingressDeny: [{}], ingress: [{fromEndpoints: [{}]}]`),
		Exact, "+shop/db shop/web TCP/1, -ops/db shop/web TCP/1",
	},
	{
		"a missing namespace is taken from the selector",
		doc("cilium.io/v2", "CiliumNetworkPolicy", "name: a", `endpointSelector: {matchLabels: {"k8s:io.kubernetes.pod.namespace": shop}}, ingress: [{fromEndpoints: [{}]}]`),
		Exact, "+shop/db shop/web TCP/1, -ops/db shop/web TCP/1",
	},
	{
		"a policy that Cilium rejected does not take effect",
		web(`ingress: [{}]`) + `status: {conditions: [{type: Valid, status: "False", message: unsupported}]}` + "\n",
		NotConvertible, "+shop/db shop/web TCP/1",
	},
	{
		"parserules.go: an empty list of peers selects nothing",
		web(`ingress: [{fromEndpoints: [], toPorts: [{ports: [{port: "80"}]}]}, {toPorts: [{ports: [{port: "81"}]}]}]`),
		Exact, "-shop/db shop/web TCP/80, +world shop/web TCP/81, +shop/db shop/web UDP/81",
	},
	{
		"utils.go: a namespace label lifts the namespace limit",
		web(`ingress: [{fromEndpoints: [{matchLabels: {"k8s:io.kubernetes.pod.namespace": ops, "any:app": db}}]}], egress: [{toEndpoints: [{matchLabels: {io.cilium.k8s.namespace.labels.team: ops}}]}]`),
		Exact, "+ops/db shop/web TCP/1, -shop/db shop/web TCP/1, -ops/proxy shop/web TCP/1, +shop/web ops/proxy TCP/1, -shop/web shop/db TCP/1",
	},
	{
		"utils.go: Exists selects pods of all namespaces",
		web(`egress: [{toEndpoints: [{matchExpressions: [{key: io.kubernetes.pod.namespace, operator: Exists}]}]}]`),
		Exact, "+shop/web ops/db TCP/1, -shop/web world TCP/1",
	},
	{
		"utils.go: a negated namespace is not limited to pods",
		web(`egress: [{toEndpoints: [{matchExpressions: [{key: io.kubernetes.pod.namespace, operator: NotIn, values: [ops]}]}]}]`),
		Exact, "-shop/web ops/db TCP/1, +shop/web shop/db TCP/1, +shop/web world TCP/1",
	},
	{
		"utils.go: cluster-wide selectors match only pods",
		clusterwide(`endpointSelector: {matchLabels: {app: db}}, ingress: [{fromEndpoints: [{}]}]`),
		Exact, "+shop/web ops/db TCP/1, -world ops/db TCP/1, -n2 shop/db TCP/1, +world shop/web TCP/1",
	},
	{
		"utils.go: reserved labels are entities",
		web(`egress: [{toEndpoints: [{matchLabels: {"reserved:host": ""}}]}]`),
		Exact, "+shop/web n1 TCP/1, -shop/web n2 TCP/1",
	},
	{
		"Layer 3, Entities: cluster includes nodes",
		web(`egress: [{toEntities: [cluster]}]`),
		Exact, "+shop/web ops/db TCP/1, +shop/web n3 TCP/1, +shop/web 10.96.0.1 TCP/443, -shop/web world TCP/1",
	},
	{
		"Layer 3, Entities: remote-node excludes the host",
		web(`egress: [{toEntities: [remote-node, health, none]}]`),
		Exact, "+shop/web n2 TCP/1, -shop/web n1 TCP/1, -shop/web shop/db TCP/1",
	},
	{
		"Layer 3, Entities: kube-apiserver",
		web(`egress: [{toEntities: [kube-apiserver]}], ingress: [{fromEntities: [kube-apiserver]}]`),
		Exact, "+shop/web 10.96.0.1 TCP/443, -shop/web n3 TCP/6443, +n2 shop/web TCP/1, -n3 shop/web TCP/1",
	},
	{
		"Layer 3, Entities: world is outside the cluster",
		web(`ingress: [{fromEntities: [world]}]`),
		Stricter, "+world shop/web TCP/1, -n2 shop/web TCP/1, -shop/db shop/web TCP/1",
	},
	{
		"Layer 3, Entities: ingress is the proxy",
		web(`ingress: [{fromEntities: [ingress]}]`),
		Exact, "+ops/proxy shop/web TCP/1, -world shop/web TCP/1",
	},
	{
		"Layer 3, Node based",
		web(`ingress: [{fromNodes: [{matchLabels: {role: control}}]}]`),
		Exact, "+n2 shop/web TCP/1, -n3 shop/web TCP/1",
	},
	{
		"Layer 3, CIDR based: CIDRs match neither pods nor nodes",
		web(`egress: [{toCIDR: [0.0.0.0/0]}]`),
		Exact, "+shop/web world TCP/1, -shop/web shop/db TCP/1, -shop/web n2 TCP/1, -shop/web 10.96.0.7 TCP/1",
	},
	{
		"Layer 3, CIDR based: except",
		web(`egress: [{toCIDRSet: [{cidr: 198.51.100.0/24, except: [198.51.100.0/25]}]}]`),
		Exact, "+shop/web 198.51.100.200 TCP/1, -shop/web 198.51.100.1 TCP/1",
	},
	{
		"Layer 3, CIDR based: groups",
		cidrGroup + web(`egress: [{toCIDRSet: [{cidrGroupRef: office}]}], ingress: [{fromCIDRSet: [{cidrGroupSelector: {matchLabels: {site: hq}}, except: [198.51.100.1/32]}]}]`),
		Exact, "+shop/web 198.51.100.1 TCP/1, -shop/web shop/db TCP/1, +198.51.100.2 shop/web TCP/1, -198.51.100.1 shop/web TCP/1",
	},
	{
		"Layer 3, Services based: by name",
		web(`egress: [{toServices: [{k8sService: {serviceName: sql, namespace: shop}}]}]`),
		Exact, "+shop/web 10.96.0.7 TCP/1, -shop/web ops/db TCP/5432",
	},
	{
		"Layer 3, Services based: by label",
		web(`egress: [{toServices: [{k8sServiceSelector: {selector: {matchLabels: {kind: sql}}}}]}]`),
		Exact, "+shop/web shop/db TCP/5432, -shop/web 10.96.0.1 TCP/443",
	},
	{
		"Layer 3, DNS based: * stays within a label",
		web(`egress: [{toFQDNs: [{matchPattern: "*.a.example"}, {matchPattern: "s3*.example"}, {matchName: B.example.}]}]`),
		Exact, "+shop/web world TCP/1 x.a.example, -shop/web world TCP/1 y.x.a.example, +shop/web world TCP/1 s3-eu.example, +shop/web world TCP/1 b.example",
	},
	{
		"Layer 3, DNS based: **. matches subdomains",
		web(`egress: [{toFQDNs: [{matchPattern: "**.a.example"}]}]`),
		Exact, "+shop/web world TCP/1 y.x.a.example, -shop/web world TCP/1 a.example",
	},
	{
		"Layer 3, DNS based: * alone matches all names",
		web(`egress: [{toFQDNs: &all [{matchPattern: "*"}]}, {toPorts: [{ports: [{port: "53"}], rules: {dns: *all}}]}]`),
		Exact, "+shop/web world TCP/1 y.x.example, -shop/web world TCP/1, +shop/web ops/db UDP/53",
	},
	{
		"rule_validation.go: ranges, names, port 0 and other protocols",
		web(`ingress: [{toPorts: [{ports: [{port: "10", endPort: 20, protocol: TCP}, {port: main}, {port: "0", protocol: UDP}, {protocol: VRRP}]}]}]`),
		Exact, "+shop/db shop/web TCP/20, -shop/db shop/web TCP/21, +shop/db shop/web TCP/8080, +shop/db shop/web UDP/9, +shop/db shop/web VRRP/0, -shop/db shop/web ICMP/8",
	},
	{
		"parserules.go: ICMP types are ports",
		web(`ingress: [{icmps: [{fields: [{type: EchoRequest}, {type: 13, family: IPv4}]}]}]`),
		Exact, "+shop/db shop/web ICMP/8, +shop/db shop/web ICMP/13, -shop/db shop/web ICMP/17, -shop/db shop/web TCP/8",
	},
	{
		"an HTTP filter closes its port",
		httpFilter,
		Stricter, "-shop/db shop/web TCP/80",
	},
	{
		"an HTTP filter opens its port on request",
		httpFilter,
		Looser, "+shop/db shop/web TCP/80, -shop/db shop/web TCP/81",
	},
	{
		"Kubernetes, ServiceAccounts: a peer is selected by its account",
		web(`ingress: [{fromEndpoints: [{matchLabels: {io.cilium.k8s.policy.serviceaccount: db}}]}]`),
		Exact, "+shop/db shop/web TCP/1, -ops/db shop/web TCP/1",
	},
	{
		"an unsupported Deny is widened",
		denyCluster,
		Stricter, "-shop/db shop/web TCP/1, +ops/db shop/web TCP/1",
	},
	{
		"an unsupported Deny is dropped on request",
		denyCluster,
		Looser, "+shop/db shop/web TCP/1",
	},
	{
		"a missing group does not leave a rule for everyone",
		web(`egress: [{toCIDRSet: [{cidrGroupRef: gone}], toPorts: [{ports: [{port: "1"}]}]}]`),
		Stricter, "-shop/web world TCP/1",
	},
}

func TestCilium(t *testing.T) { run(t, ciliumCases) }

// TestCiliumForwardedClients covers outside clients that arrive with the address of the node that forwarded them.
func TestCiliumForwardedClients(t *testing.T) {
	const allow, deny = `ingress: [{fromEntities: [world]}]`, `ingressDeny: [{fromEntities: [world]}], ingress: [{fromEntities: [all]}]`
	run(t, []testCase{
		{"allow", web(allow), Stricter, "+world shop/web TCP/1, -n2 shop/web TCP/1"},
		{"allow, looser", web(allow), Looser, "+world shop/web TCP/1, +n2 shop/web TCP/1"},
		{"deny", web(deny), Stricter, "-world shop/web TCP/1, -n2 shop/web TCP/1, +shop/db shop/web TCP/1"},
		{"deny, looser", web(deny), Looser, "-world shop/web TCP/1, +n2 shop/web TCP/1"},
		{"all addresses", web(`ingress: [{fromCIDR: [0.0.0.0/0]}]`), Stricter, "-n2 shop/web TCP/1"},
		{"with the nodes", web(`ingress: [{fromEntities: [world, remote-node]}]`), Exact, "+n2 shop/web TCP/1"},
	})
}
