package migrate

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (c *Converter) convertCilium(o *object) {
	o.root.only("apiVersion", "kind", "metadata", "spec", "specs", "status")
	for _, v := range o.root.get("status").get("conditions").items() {
		if v.get("type").text() == "Valid" && v.get("status").text() == "False" {
			v.report(NotConvertible, "Cilium rejected this policy and does not enforce it: %s; correct or delete it",
				v.get("message").text())
		}
	}
	specs := o.root.get("specs").items()
	if spec := o.root.get("spec"); spec.present() || len(specs) == 0 {
		specs = slices.Insert(specs, 0, spec)
	}
	for _, spec := range specs {
		c.ciliumSpec(spec)
	}
}

// ciliumSpec converts one Cilium rule set. All output has the default priority, at which Deny rules
// precede Allow rules and NetworkPolicies, as in Cilium.
func (c *Converter) ciliumSpec(spec value) {
	spec.only("endpointSelector", "nodeSelector", "ingress", "ingressDeny", "egress", "egressDeny",
		"enableDefaultDeny", "description", "labels", "log")
	subject, ok := ciliumSubject(spec)
	if !ok {
		return
	}
	hasIngress := c.ciliumDirection(spec, subject, policy.Ingress)
	hasEgress := c.ciliumDirection(spec, subject, policy.Egress)
	if !hasIngress && !hasEgress {
		spec.report(Exact, "has no effective rules and isolates nothing, so nothing was written for it")
	}
}

// ciliumDirection converts the rules of one direction and reports whether they have any effect.
func (c *Converter) ciliumDirection(spec value, subject term, dir policy.Direction) bool {
	allow := spec.get(dir.String()).items()
	deny := spec.get(dir.String() + "Deny").items()
	hasRules := len(allow)+len(deny) > 0
	defaultDeny := spec.get("enableDefaultDeny").only("ingress", "egress").get(dir.String())
	wantsIsolation := hasRules || spec.get(dir.String()).present()
	if defaultDeny.present() {
		wantsIsolation = defaultDeny.boolean()
	}
	if wantsIsolation && !hasRules {
		spec.report(Exact, "has no %s rules, so that direction is not isolated, as in Cilium; to isolate it, write %s: [{}]",
			dir, dir)
	}
	var rules []policy.Rule
	for _, v := range deny {
		rules = append(rules, ruleContext{c, dir, policy.ActionDeny}.ciliumRule(v)...)
	}
	for _, v := range allow {
		rules = append(rules, ruleContext{c, dir, policy.ActionAllow}.ciliumRule(v)...)
	}
	isolate := wantsIsolation && hasRules
	t := target{subject: subject, priority: defaultPriority, isolate: isolate}
	spec.object.emit(t, dir, rules...)
	if dir == policy.Egress && len(rules) > 0 {
		c.ciliumLookups(spec.object, t, allow)
	}
	return isolate || len(rules) > 0
}

// selectedNamespace returns the only namespace that a Cilium policy's endpointSelector names, or "".
func selectedNamespace(spec value) string {
	for _, r := range ciliumSelector(spec.get("endpointSelector")) {
		if r.key == namespaceName && !r.not && len(r.values) == 1 {
			return r.values[0]
		}
	}
	return ""
}

func ciliumSubject(spec value) (term, bool) {
	if v := spec.get("nodeSelector"); v.present() {
		v.report(NotConvertible, "this is a host policy; Bulkhead does not filter the traffic of nodes")
		return nil, false
	}
	v := spec.get("endpointSelector")
	if !v.present() {
		spec.invalid("endpointSelector is missing")
		return nil, false
	}
	t := ciliumSelector(v)
	if slices.ContainsFunc(t, isReserved) {
		v.report(NotConvertible, "selects one of Cilium's own endpoints, not pods")
	}
	if namespace := v.object.Namespace; namespace != "" {
		if v.get("matchLabels").get("k8s:" + ciliumNamespace).present() { // Cilium overwrites this label
			t = slices.DeleteFunc(t, func(r requirement) bool { return r.key == namespaceName })
		}
		t = append(t, inNamespace(namespace)...)
	}
	subjects := podSubjects(v, []term{t})
	if len(subjects) == 0 {
		return nil, false
	}
	return subjects[0], true
}

// ciliumRemote is the remote end of a Cilium rule.
type ciliumRemote struct {
	peers          []policy.Peer
	lists          []string // the fields that have items, such as "toEntities"
	selectsNothing bool     // a list is explicitly empty
}

// ciliumRemote converts the peer lists of a rule, and reports the rule's unknown fields.
func (r ruleContext) ciliumRemote(v value) ciliumRemote {
	prefix := "from"
	kinds := []string{"Endpoints", "Entities", "CIDR", "CIDRSet", "Nodes", "Groups"}
	if r.dir == policy.Egress {
		prefix = "to"
		kinds = append(kinds, "Services", "FQDNs")
	}
	known := []string{"toPorts", "icmps", "authentication", prefix + "Requires"}
	var remote ciliumRemote
	for _, kind := range kinds {
		known = append(known, prefix+kind)
		list := v.get(prefix + kind)
		for _, item := range list.items() {
			remote.peers = append(remote.peers, r.ciliumPeers(kind, item)...)
		}
		if list.filled() {
			remote.lists = append(remote.lists, prefix+kind)
		} else if list.present() && kind != "Groups" && kind != "Services" && kind != "FQDNs" {
			remote.selectsNothing = true // Cilium ignores an empty list only for the three kinds above
		}
	}
	v.only(known...)
	if len(remote.lists) > 1 {
		v.report(NotConvertible, "Cilium rejects a rule that combines %s; make them separate rules",
			strings.Join(remote.lists, " and "))
	}
	if requires := v.get(prefix + "Requires"); requires.filled() {
		requires.report(NotConvertible, "restricts other policies as well; add its labels to their selectors")
	}
	return remote
}

// ciliumRule returns no rule if the Cilium rule matches nothing.
func (r ruleContext) ciliumRule(v value) []policy.Rule {
	remote := r.ciliumRemote(v)
	peers := remote.peers
	ports, limited := r.ciliumPorts(v)
	// A rule with ports but no peers matches all peers. A rule with neither matches nothing.
	if len(remote.lists) == 0 && limited {
		peers = everyone()
	}
	auth := v.get("authentication").only("mode")
	noPortLeft := limited && len(ports) == 0
	if remote.selectsNothing || len(peers) == 0 || noPortLeft {
		return nil
	}
	authenticates := auth.filled() && auth.get("mode").text() != "disabled"
	if authenticates && !r.ignore(auth, "mutual authentication is not supported") {
		return nil
	}
	return []policy.Rule{{Action: r.action, Peers: append(peers, r.forwardingNodes(v, peers)...), Ports: ports}}
}
