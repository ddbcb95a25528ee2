package story

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// A policyKind is a kind of policy that users write.
type policyKind struct {
	name  string
	write func(d draft) object
}

var policyKinds = []policyKind{
	{"default-deny", func(d draft) object {
		return d.networkPolicy(object{"podSelector": d.selector(), "policyTypes": d.directions()})
	}},
	{"same-namespace", func(d draft) object {
		return d.networkPolicy(object{"podSelector": d.selector(), "ingress": []object{{"from": d.pods(d.selector())}}})
	}},
	{"one-client", func(d draft) object {
		return d.networkPolicy(object{"podSelector": d.selector(), "ingress": []object{{"from": d.pods(d.selector("app", d.app()))}}})
	}},
	{"tier", func(d draft) object {
		return d.networkPolicy(object{"podSelector": d.selector("tier", d.pick("front", "data")), "ingress": []object{{}}})
	}},
	{"chart", func(d draft) object { // it admits a label from any namespace, and belongs to Helm
		from := []object{{"namespaceSelector": object{}, "podSelector": object{"matchLabels": object{"app": d.pick("mon", "web")}}}}
		o := d.networkPolicy(object{"podSelector": d.selector("app", d.app()), "ingress": []object{{"from": from, "ports": tcp(d.port())}}})
		meta := o["metadata"].(object)
		meta["labels"] = object{"app.kubernetes.io/managed-by": "Helm"}
		meta["annotations"] = object{"meta.helm.sh/release-name": "shop", "meta.helm.sh/release-namespace": d.project}
		return o
	}},
	{"port-53", func(d draft) object {
		rules := []object{{"ports": []object{{"protocol": "UDP", "port": dnsPort}, {"port": dnsPort}}}, {"to": d.pods(d.selector())}}
		return d.networkPolicy(object{"podSelector": d.selector("app", d.app()), "policyTypes": []string{"Egress"}, "egress": rules})
	}},
	{"outside", func(d draft) object {
		rules := []object{{"to": []object{d.outsidePeer(true)}, "ports": tcp(outsidePort)}, {"to": d.pods(d.selector())}}
		return d.policy(object{"podSelector": d.selector("app", "web"), "policyTypes": []string{"Egress"}, "egress": rules})
	}},
	{"https", func(d draft) object { // only a Policy can replace its first rule by a name
		rules := []object{{"to": []object{{"ipBlock": object{"cidr": d.family().everything}}}, "ports": tcp(outsidePort)}, {"to": d.pods(d.selector())}}
		return d.networkPolicy(object{"podSelector": d.selector("app", "web"), "policyTypes": []string{"Egress"}, "egress": rules})
	}},
	{"lookups", func(d draft) object {
		names := []string{d.pick(outsideNames...), d.pick("*.pay.example", "*.mirror.example")}
		return d.policy(object{"podSelector": d.selector("app", d.app()), "isolate": false, "lookups": object{"names": names}})
	}},
	{"shared-lookups", func(d draft) object {
		return d.policy(object{"podSelector": d.selector(), "isolate": false, "lookups": object{"names": []string{"*.pay.example"}}})
	}},
	{"deny", func(d draft) object {
		rule := object{"action": "Deny", "from": d.pods(d.selector("app", d.app()))}
		return d.policy(object{"podSelector": d.selector("app", d.app()), "isolate": false, "priority": 500, "ingress": []object{rule}})
	}},
	{"global", func(d draft) object {
		return d.global(d.pick("Allow", "Deny"), d.family().officeRange)
	}},
	{bogons, func(d draft) object { return d.global("Deny", ipv4.strangerRange, ipv6.strangerRange) }},
	{"random", draft.random},
}

// bogons is the kind of policy that denies ranges for documentation, in which no name has its address.
const bogons = "bogons"

const nativeVersion = "bulkhead.dev/v1alpha1"

// A draft is a policy that is being written. Its details follow from its variant.
type draft struct {
	*world
	dice
	name, project string
}

// writePolicy returns the policy that the words KIND PROJECT VARIANT stand for.
func (w *world) writePolicy(words []string) object {
	variant, err := strconv.ParseUint(words[2], 10, 64)
	must(err)
	d := draft{w, dice{rand.New(rand.NewPCG(variant, 0))}, words[1] + "-" + words[0], words[1]}
	return find(policyKinds, func(k policyKind) bool { return k.name == words[0] }).write(d)
}

func (d draft) policy(spec object) object {
	namespace := d.project
	if d.compose {
		namespace = "default"
	}
	return object{"apiVersion": nativeVersion, "kind": "Policy", "metadata": object{"name": d.name, "namespace": namespace}, "spec": spec}
}

// global returns a policy that decides the calls of all pods to some ranges.
func (d draft) global(action string, ranges ...string) object {
	var peers []object
	for _, cidr := range ranges {
		peers = append(peers, object{"ipBlock": object{"cidr": cidr}})
	}
	spec := object{
		"podSelector": object{}, "namespaceSelector": object{}, "isolate": false, "priority": 100 + 1900*d.IntN(2),
		"egress": []object{{"action": action, "to": peers}},
	}
	return object{"apiVersion": nativeVersion, "kind": "GlobalPolicy", "metadata": object{"name": d.name}, "spec": spec}
}

func (d draft) networkPolicy(spec object) object {
	o := d.policy(spec)
	o["apiVersion"], o["kind"] = "networking.k8s.io/v1", "NetworkPolicy"
	return o
}

// selector selects the pods of the project, or those of them that have a label.
func (d draft) selector(label ...string) object {
	labels := object{}
	if d.compose {
		labels["com.docker.compose.project"] = d.project
	}
	if label != nil {
		labels[label[0]] = label[1]
	}
	if len(labels) == 0 {
		return object{}
	}
	return object{"matchLabels": labels}
}

func (d draft) pods(selector object) []object { return []object{{"podSelector": selector}} }
func (d draft) app() string                   { return d.pick("web", "web", "db", "db", "api") }
func (d draft) port() int                     { return servicePorts[d.IntN(len(servicePorts))] }
func (d draft) family() family                { return d.families()[d.IntN(len(d.families()))] }

func (d draft) directions() []string {
	return strings.Fields(d.pick("Ingress", "Egress", "Ingress Egress"))
}

func tcp(port int) []object { return []object{{"port": port}} }

func (d draft) outsidePeer(native bool) object {
	f := d.family()
	if native && d.chance(0.5) {
		return []object{{"network": "world"}, {"dnsName": "*.pay.example"}, {"dnsName": d.pick(outsideNames...)}}[d.IntN(3)]
	}
	return object{"ipBlock": object{"cidr": d.pick(f.namedRange, f.namedRange, f.officeRange, f.everything)}}
}

// random returns a policy with any selectors, peers and ports.
func (d draft) random() object {
	native := d.chance(0.6)
	selector := func() object {
		return []object{d.selector(), d.selector("tier", d.pick("front", "data")), d.selector("app", d.app())}[d.IntN(3)]
	}
	peer := func(egress bool) object {
		switch d.IntN(4) {
		case 0:
			return d.outsidePeer(native && egress)
		case 1:
			return object{"namespaceSelector": object{}, "podSelector": object{"matchLabels": object{"app": d.pick("mon", "db")}}}
		}
		return object{"podSelector": selector()}
	}

	spec := object{"podSelector": selector(), "policyTypes": d.directions()}
	for _, direction := range spec["policyTypes"].([]string) {
		var rules []object
		for range d.IntN(3) {
			rule := object{}
			egress := direction == "Egress"
			peers := []object{peer(egress), peer(egress)}[:1+d.IntN(2)]
			if d.chance(0.85) {
				rule[map[bool]string{true: "to", false: "from"}[egress]] = peers
			}
			if d.chance(0.7) {
				rule["ports"] = []object{{"port": d.port()}, {"port": outsidePort}, {"port": 8000, "endPort": 8100}}[:1+d.IntN(3)]
			}
			hasName := slices.ContainsFunc(peers, func(p object) bool { return p["dnsName"] != nil }) // it can only be allowed
			if native && !hasName && d.chance(0.15) {
				rule["action"] = "Deny"
			}
			rules = append(rules, rule)
		}
		if rules != nil {
			spec[strings.ToLower(direction)] = rules
		}
	}

	if native {
		return d.policy(spec)
	}
	return d.networkPolicy(spec)
}
