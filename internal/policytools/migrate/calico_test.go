package migrate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const calicoV3 = "projectcalico.org/v3"

func global(name, spec string) string {
	return doc(calicoV3, "GlobalNetworkPolicy", "name: "+name, spec)
}
func shop(name, spec string) string {
	return doc(calicoV3, "NetworkPolicy", "namespace: shop, name: "+name, spec)
}

var networkSets = doc(calicoV3, "GlobalNetworkSet", "name: a, labels: {app: db}", "nets: [198.51.100.1]") +
	doc(calicoV3, "NetworkSet", "name: a, namespace: shop, labels: {app: db}", "nets: [198.51.100.2/32]")

// "Reference" cites https://docs.tigera.io/calico/latest/reference/resources/networkpolicy and
// globalnetworkpolicy. The Go files are in github.com/projectcalico/calico: rules.go in libcalico-go's
// updateprocessors, and policy_sorter.go in felix/calc.
var calicoCases = []testCase{
	{
		"Reference, spec: a namespaced policy has no namespaceSelector",
		doc("crd.projectcalico.org/v1", "NetworkPolicy", "name: a, namespace: shop", `namespaceSelector: "team == 'ops'", types: [Ingress]`),
		Exact, "-shop/db shop/web TCP/1, +shop/db ops/db TCP/1",
	},
	{
		"Reference, types: a policy without rules denies",
		global("a", `order: 2000, selector: all(), types: [Ingress]`),
		Exact, "-world shop/db TCP/1, -shop/web ops/db TCP/1, +shop/web world TCP/1",
	},
	{
		"Reference, types: egress rules alone leave ingress open",
		shop("a", `egress: [{action: Allow, protocol: UDP}]`),
		Exact, "+world shop/web TCP/1, +shop/web world UDP/1, -shop/web world TCP/1",
	},
	{
		"policy_sorter.go: a stored policy without types has both",
		doc("crd.projectcalico.org/v1", "GlobalNetworkPolicy", "name: default.a", `egress: [{action: Allow}]`),
		Exact, "-world shop/web TCP/1, +shop/web world TCP/1",
	},
	{
		"Reference: rules are ordered",
		shop("a", `ingress: [{action: Log}, {action: Allow, source: {nets: [198.51.100.1/32]}}, {action: Deny, source: {nets: [198.51.100.0/24]}}, {action: Pass}]`),
		Exact, "+198.51.100.1 shop/web TCP/1, -198.51.100.2 shop/web TCP/1, +world shop/web TCP/1, +198.51.100.2 ops/db TCP/1",
	},
	{
		"rules.go: a selector is limited to the namespace, and matches its sets",
		networkSets + shop("a", `egress: [{action: Allow, destination: {selector: app == 'db'}}]`),
		Exact, "+shop/web shop/db TCP/1, -shop/web ops/db TCP/1, +shop/web 198.51.100.2 TCP/1, -shop/web 198.51.100.1 TCP/1",
	},
	{
		"rules.go: a global selector matches everywhere",
		networkSets + global("a", `egress: [{action: Allow, destination: {selector: app == 'db'}}]`),
		Exact, "+shop/web ops/db TCP/1, +shop/web 198.51.100.2 TCP/1, +shop/web 198.51.100.1 TCP/1, -shop/web world TCP/1",
	},
	{
		"rules.go: global() excludes namespaces",
		networkSets + shop("a", `egress: [{action: Allow, destination: {namespaceSelector: global(), selector: has(app)}}]`),
		Exact, "-shop/web shop/db TCP/1, -shop/web 198.51.100.2 TCP/1, +shop/web 198.51.100.1 TCP/1",
	},
	{
		"rules.go: all() excludes global sets",
		networkSets + shop("a", `egress: [{action: Allow, destination: {namespaceSelector: all()}}]`),
		Exact, "+shop/web ops/db TCP/1, +shop/web 198.51.100.2 TCP/1, -shop/web 198.51.100.1 TCP/1",
	},
	{
		"rules.go: a namespaced notSelector stays in the namespace",
		shop("a", `ingress: [{action: Allow, source: {notSelector: app == 'db'}}]`),
		Exact, "+shop/web shop/db TCP/1, -shop/db shop/web TCP/1, -ops/proxy shop/web TCP/1, -world shop/web TCP/1",
	},
	{
		"rules.go: a global notSelector matches unknown addresses",
		networkSets + global("a", `ingress: [{action: Allow, source: {notSelector: app == 'db'}}]`),
		Exact, "-shop/db shop/web TCP/1, +ops/proxy shop/web TCP/1, +world shop/web TCP/1, +n2 shop/web TCP/1, -198.51.100.1 shop/web TCP/1",
	},
	{
		"Reference, selectors: namespaces and alternatives",
		global("a", `selector: "projectcalico.org/namespace == 'ops' || has(tier)", ingress: [{action: Allow, source: {namespaceSelector: "projectcalico.org/name == 'shop' && team != 'x'"}}]`),
		Exact, "-world ops/db TCP/1, -ops/db shop/web TCP/1, +world shop/db TCP/1, +shop/web ops/db TCP/1",
	},
	{
		"rules.go: an ingress rule can select its destination",
		shop("a", `ingress: [{action: Allow, destination: {selector: app == 'web'}}]`),
		Exact, "+world shop/web TCP/1, -world shop/db TCP/1",
	},
	{
		"Reference, nets: they match pods",
		shop("a", `egress: [{action: Allow, destination: {nets: [10.0.0.0/8], notNets: [10.8.1.0/24]}}]`),
		Exact, "+shop/web shop/db TCP/1, -shop/web ops/db TCP/1",
	},
	{
		"Reference, ipVersion",
		shop("a", `egress: [{action: Allow, ipVersion: 6}]`),
		Exact, "+shop/web 2001:db8::1 TCP/1, -shop/web world TCP/1",
	},
	{
		"Reference, ports",
		shop("a", `ingress: [{action: Allow, protocol: TCP, destination: {ports: ["10:20", main]}}, {action: Allow, protocol: 17, destination: {notPorts: [53]}}]`),
		Exact, "+shop/db shop/web TCP/20, -shop/db shop/web TCP/21, +shop/db shop/web TCP/8080, +shop/db shop/web UDP/54, -shop/db shop/web UDP/53",
	},
	{
		"Reference, ICMP and protocol numbers",
		shop("a", `ingress: [{action: Allow, protocol: ICMP, icmp: {type: 8}}, {action: Allow, protocol: 47}], egress: [{action: Allow, protocol: ICMP, notICMP: {type: 8}}]`),
		Exact, "+world shop/web ICMP/8, -world shop/web ICMP/13, +world shop/web GRE/0, -shop/web world ICMP/8, +shop/web world ICMP/13",
	},
	{
		"Reference, services: endpoints on their ports",
		shop("a", `egress: [{action: Allow, destination: {services: {name: sql, namespace: shop}}}, {action: Allow, destination: {services: {name: kubernetes, namespace: default}}}]`),
		Exact, "+shop/web shop/db TCP/5432, -shop/web shop/db TCP/22, +shop/web 10.96.0.1 TCP/443, -shop/web n2 TCP/10250",
	},
	{
		"rules.go: a Service has no default namespace",
		shop("a", `egress: [{action: Allow, destination: {services: {name: sql}}}]`),
		Exact, "-shop/web shop/db TCP/5432",
	},
	{
		"rule_scanner.go: a named port needs no protocol",
		shop("a", `ingress: [{action: Allow, destination: {ports: [main]}}]`),
		Exact, "+world shop/web TCP/8080, -world shop/web UDP/8080, -world shop/web TCP/5432",
	},
	{
		"resources.go: a set that was created with calicoctl has its labels in an annotation",
		doc(calicoCRD, "GlobalNetworkSet", "name: a, "+stored(`{"labels": {"role": "bad"}}`), "nets: [198.51.100.1/32]") +
			global("a", `egress: [{action: Deny, destination: {selector: role == 'bad'}}, {action: Allow}]`),
		Exact, "-shop/web 198.51.100.1 TCP/1, +shop/web 198.51.100.2 TCP/1",
	},
	{
		"source ports are not ignored",
		shop("a", `ingress: [{action: Allow, protocol: UDP, source: {ports: [53]}}]`),
		Stricter, "-world shop/web UDP/1",
	},
	{
		"peers are selected by the names of service accounts",
		shop("a", `ingress: [{action: Allow, source: {serviceAccounts: {names: [db, x]}}}]`),
		Exact, "+shop/db shop/web TCP/1, -shop/web shop/db TCP/1, -ops/db shop/web TCP/1",
	},
	{
		"subjects are selected by the name of their service account",
		shop("a", `serviceAccountSelector: "projectcalico.org/name == 'web'", types: [Ingress]`),
		Exact, "-shop/db shop/web TCP/1, +shop/web shop/db TCP/1",
	},
	{
		"labels of service accounts are ignored on request",
		shop("a", `ingress: [{action: Allow, source: {serviceAccounts: {selector: "role == 'x'"}}}]`),
		Looser, "+shop/db shop/web TCP/1, -ops/db shop/web TCP/1",
	},
	{
		"a missing deny list does not open anything",
		shop("a", `egress: [{action: Deny, destination: {namespaceSelector: global()}}, {action: Allow}]`),
		Stricter, "-shop/web world TCP/1",
	},
}

const calicoCRD = "crd.projectcalico.org/v1"

// stored returns the annotation in which Calico's own API keeps an object's metadata.
func stored(metadata string) string {
	return "annotations: {projectcalico.org/metadata: '" + metadata + "'}"
}

var (
	denyWeb  = `ingress: [{action: Deny, source: {selector: app == 'web'}}]`
	allowTCP = `ingress: [{action: Allow, protocol: TCP}]`
	podSet   = doc(calicoV3, "GlobalNetworkSet", "name: a, labels: {zone: two, app: db}", "nets: [10.8.1.0/24, 192.0.2.3/32]")
	agent    = doc("v1", "Service", "name: agent, namespace: ops", "clusterIP: 10.96.0.8, selector: {app: agent}, ports: [{port: 80, targetPort: http}]") +
		doc("v1", "Pod", "name: agent, namespace: ops, labels: {app: agent}", "hostNetwork: true, containers: [{ports: [{name: http, containerPort: 9100}]}]") + "status: {podIP: 192.0.2.3}\n"
)

func kubernetes(name string, port int) string {
	return doc(policy.KubernetesVersion, "NetworkPolicy", "namespace: shop, name: "+name, fmt.Sprintf("ingress: [{ports: [{port: %d}]}]", port))
}

// TestCalicoTies follows PolKVLess in policy_sorter.go of Calico 3.32 and 3.30.
func TestCalicoTies(t *testing.T) {
	custom := func(meta, spec string) string {
		return doc(calicoCRD, "GlobalNetworkPolicy", meta, "types: [Ingress], "+spec)
	}
	run(t, []testCase{
		{"all versions sort these names alike", shop("b", allowTCP) + shop("a", denyWeb), Exact, "-shop/web shop/db TCP/1, +world shop/db TCP/1"},
		{"a name is a prefix of another", shop("db", allowTCP) + shop("db-deny", denyWeb), VersionDependent, "-shop/web shop/db TCP/1"},
		{"the global policy of a name is first", shop("a", allowTCP) + global("a", denyWeb), Exact, "-shop/web shop/db TCP/1"},
		{"the name precedes the namespace", shop("a", allowTCP) + global("b", denyWeb), VersionDependent, "+shop/web shop/db TCP/1"},
		{"a stored name keeps its prefix", custom("name: default.z", denyWeb) + custom("name: e", allowTCP), Exact, "-shop/web shop/db TCP/1"},
		{"the name in Calico's API counts", custom("name: default.z, "+stored(`{"name": "z"}`), denyWeb) + custom("name: e", allowTCP), VersionDependent, "+shop/web shop/db TCP/1"},
		{"other pods", shop("a", "selector: app == 'web', "+allowTCP) + global("b", "selector: app == 'db', "+denyWeb), Exact, "-shop/web shop/db TCP/1"},
		{"other ports", shop("a", allowTCP) + global("b", `ingress: [{action: Deny, protocol: UDP}]`), Exact, "+shop/web shop/db TCP/1"},
		{"unknown NetworkPolicies", shop("m", "order: 1000, "+denyWeb), Stricter, "-shop/web shop/db TCP/1"},
		{"before a NetworkPolicy", shop("m", "order: 1000, "+denyWeb) + kubernetes("z", 1), Exact, "-shop/web shop/db TCP/1"},
		{"after a NetworkPolicy", shop("m", "order: 1000, "+denyWeb) + kubernetes("a", 1), VersionDependent, "+shop/web shop/db TCP/1, -shop/web shop/db TCP/2"},
		{"between NetworkPolicies", shop("m", "order: 1000, "+denyWeb) + kubernetes("a", 1) + kubernetes("z", 2), Stricter, "-shop/web shop/db TCP/1, -shop/web shop/db TCP/2"},
	})
}

// TestCalicoAddresses follows combineMatchesIfPossible in Felix's rule_scanner.go, and its index of Services.
func TestCalicoAddresses(t *testing.T) {
	from := func(action, source string) string {
		return podSet + global("a", fmt.Sprintf("ingress: [{action: %s, source: {%s}}, {action: Allow, protocol: UDP}]", action, source))
	}
	run(t, []testCase{
		{"a notSelector alone excludes the pods and nodes of a set", from("Allow", "notSelector: zone == 'two'"), Exact, "-ops/proxy shop/web TCP/1, -n3 shop/web TCP/1, +n2 shop/web TCP/1, +shop/db shop/web TCP/1, +world shop/web TCP/1"},
		{"also from a Deny", from("Deny", "notSelector: zone == 'two'"), Exact, "+ops/proxy shop/web UDP/1, -shop/db shop/web UDP/1"},
		{"pods by label and by address", from("Allow", "notSelector: app == 'db'"), Stricter, "-ops/proxy shop/web TCP/1, -shop/db shop/web TCP/1, +world shop/web TCP/1"},
		{
			"beside a selector it excludes endpoints, not their addresses",
			from("Allow", "selector: has(app), notSelector: zone == 'two'") + doc(calicoV3, "GlobalNetworkSet", "name: b, labels: {app: x}", "nets: [192.0.2.0/24]"),
			Exact, "+ops/proxy shop/web TCP/1, +n3 shop/web TCP/1",
		},
		{"a set selects the pod itself", podSet + global("a", `ingress: [{action: Deny, destination: {selector: zone == 'two'}}, {action: Allow}]`), Stricter, "-world ops/proxy TCP/1"},
		{
			"a set has no named ports",
			podSet + global("a", `types: [Egress], egress: [{action: Allow, protocol: TCP, destination: {selector: app == 'db', ports: [main, 1]}}]`),
			Exact, "-shop/web ops/proxy TCP/80, +shop/web ops/proxy TCP/1, +shop/web ops/db TCP/5432, +shop/web shop/db TCP/1",
		},
		{
			"a host endpoint has named ports",
			doc(calicoV3, "HostEndpoint", "name: n1", "expectedIPs: [192.0.2.1], ports: [{name: main, protocol: TCP, port: 22}]") +
				shop("a", `egress: [{action: Deny, protocol: TCP, destination: {ports: [main]}}]`),
			NotConvertible, "+shop/web world TCP/1",
		},
		{"to a Service on the host network", agent + shop("a", `egress: [{action: Allow, destination: {services: {name: agent, namespace: ops}}}]`), Exact, "+shop/web n3 TCP/9100, -shop/web n3 TCP/22, -shop/web n2 TCP/9100"},
		{"from such a Service", agent + shop("a", `ingress: [{action: Allow, source: {services: {name: agent, namespace: ops}}}]`), Exact, "+n3 shop/web TCP/1, -n2 shop/web TCP/1"},
	})
}

func TestCalicoPass(t *testing.T) {
	pass := shop("a", `ingress: [{action: Pass}]`)
	cluster := func(tier string) string {
		return doc("policy.networking.k8s.io/v1alpha2", "ClusterNetworkPolicy", "name: a", "tier: "+tier+", priority: 1, subject: {namespaces: {}}")
	}
	run(t, []testCase{
		{"after the Admin tier", pass + cluster("Admin"), Exact, "+world shop/web TCP/1"},
		{"before the Baseline tier", pass + cluster("Baseline"), Stricter, "-world shop/web TCP/1"},
		{"before the Baseline tier, on request", pass + cluster("Baseline"), Looser, "+world shop/web TCP/1"},
		{"beside a tier of Calico", pass + global("b", "tier: last"), NotConvertible, "-world shop/web TCP/1"},
	})
}

func TestCalicoExpansionIsLimited(t *testing.T) {
	alternatives := func(key string) string {
		var parts []string
		for i := range 8 {
			parts = append(parts, fmt.Sprintf("(has(%s%d) || has(%[1]sx%[2]d))", key, i))
		}
		return strings.Join(parts, " && ")
	}
	for want, spec := range map[string]string{
		"expands to more than 20000 conditions": fmt.Sprintf("selector: %s, ingress: [{action: Allow, source: {selector: %s}}]", alternatives("a"), alternatives("b")),
		"expands to more than 8192 conditions":  "selector: " + alternatives("a") + strings.Repeat(" && has(c)", 1000),
	} {
		if results, set := convert(t, shop("a", spec), false); set.Len() > 0 || !strings.Contains(fmt.Sprint(results[0].Reasons), want) {
			t.Errorf("got %d policies and %s, want %s", set.Len(), results[0].Reasons, want)
		}
	}
}

func TestCalico(t *testing.T) { run(t, calicoCases) }

// TestCalicoOrder compares converted policies with first-match evaluation of the original rules, with
// a Kubernetes NetworkPolicy at order 1000.
func TestCalicoOrder(t *testing.T) {
	const ports = 8
	rng, c := rand.New(rand.NewPCG(testseed.Get(t), 0)), testCluster()
	for range 60 {
		input, want := "", map[string]bool{}
		connection := func(namespace string, port int) string { return fmt.Sprintf("world %s/db TCP/%d", namespace, port) }
		match := func(namespace string, port int, allow bool) {
			if _, decided := want[connection(namespace, port)]; !decided {
				want[connection(namespace, port)] = allow
			}
		}
		for i, order := range []string{"-5", "1.5", "1.5", "2", "950", "999", "1001", "1e6", "null", "null"} {
			if order == "1001" {
				input += doc(policy.KubernetesVersion, "NetworkPolicy", "name: k, namespace: shop", "ingress: [{ports: [{port: 1}]}]")
				match("shop", 1, true)
			}
			namespaces := [][]string{{"shop"}, {"ops"}, {"shop", "ops"}}[rng.IntN(3)]
			rules := ""
			for range rng.IntN(4) {
				action, port := []string{"Allow", "Deny"}[rng.IntN(2)], 1+rng.IntN(ports)
				rules += fmt.Sprintf("{action: %s, protocol: TCP, destination: {ports: [%d]}},", action, port)
				for _, namespace := range namespaces {
					match(namespace, port, action == "Allow")
				}
			}
			kind := strings.Repeat("Global", len(namespaces)-1) + "NetworkPolicy"
			input = doc(calicoV3, kind, fmt.Sprintf("name: p%d, namespace: %s", i, namespaces[0]), "order: "+order+", ingress: ["+rules+"]") + input
		}
		_, set := convert(t, input, false)
		for conn, allow := range want {
			if d := evaluate(c, set, conn); (d.Verdict == policy.Allow) != allow {
				t.Fatalf("%s: got %s\n%s", conn, d.Reasons(), input)
			}
		}
	}
}
