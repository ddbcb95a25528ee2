package migrate

import (
	"math"
	"net/netip"
	"reflect"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (c *Converter) convertCalico(o *object) {
	spec := o.root.only("apiVersion", "kind", "metadata", "spec", "status").get("spec")
	spec.only("tier", "order", "selector", "namespaceSelector", "serviceAccountSelector", "types", "ingress", "egress",
		"doNotTrack", "preDNAT", "applyOnForward", "performanceHints")
	if !spec.present() {
		o.root.invalid("spec is missing")
	}
	if math.IsNaN(orderOf(o)) {
		spec.get("order").invalid("want a number")
	}
	if inOtherTier(o) {
		spec.get("tier").report(NotConvertible, "only the default tier is supported; use the Admin tier of ClusterNetworkPolicy")
	}
	subjects := c.calicoSubjects(spec)
	o.subjects = subjects
	for _, dir := range calicoTypes(spec) {
		isolated := false
		for _, v := range spec.get(dir.String()).items() {
			isolatesAll := c.calicoRule(v, dir, subjects)
			isolated = isolated || isolatesAll
		}
		if isolated {
			continue
		}
		// No converted rule isolates all subjects, so emit a document without rules that does.
		for _, t := range subjects {
			o.emit(target{subject: t, priority: firstSlot(o) / 2, isolate: true}, dir)
		}
	}
}

// narrow returns the alternatives that match both terms and the selector in a field of v.
func narrow(terms []term, v value, field string) []term {
	v = v.get(field)
	if !v.filled() {
		return terms
	}
	more, err := parseSelector(v.text(), selectorOptions{namespaces: field == "namespaceSelector", negate: field == "notSelector"})
	if err == nil {
		more, err = both(terms, more)
	}
	if err != nil {
		v.invalid("%s", err)
		return terms
	}
	return more
}

const hostPolicy = "this is a policy for host endpoints; Bulkhead does not filter the traffic of nodes"

func (c *Converter) calicoSubjects(spec value) []term {
	o := spec.object
	terms := narrow([]term{inNamespace(o.Namespace)}, spec, "selector")
	terms = narrowByAccount(terms, spec.get("serviceAccountSelector"))
	switch v := spec.get("namespaceSelector"); {
	case o.Namespace == "" || !v.filled():
		terms = narrow(terms, spec, "namespaceSelector")
	case o.group == calicoCRDGroup:
		v.report(Exact, "ignored, because the API server removes this field from a namespaced policy")
	default:
		v.invalid("only a GlobalNetworkPolicy has this field")
	}
	selector := spec.get("selector")
	mayMatchHosts := spec.get("applyOnForward").boolean() || len(c.hostEndpoints(terms)) > 0 || slices.ContainsFunc(terms, selectsNodes)
	mayMatchPods := slices.ContainsFunc(terms, func(t term) bool { return t.matches(nil) || t.needsNamespace() })
	hostOnly := spec.get("doNotTrack").boolean() || spec.get("preDNAT").boolean() || (mayMatchHosts && !mayMatchPods)
	switch {
	case hostOnly:
		selector.report(NotConvertible, hostPolicy)
	case mayMatchHosts:
		selector.report(Exact, "converted for pods only; the host endpoints that it selects need a host firewall")
	}
	return podSubjects(selector, terms)
}

// calicoTypes returns the directions that a policy applies to and isolates.
func calicoTypes(spec value) []policy.Direction {
	var ingress, egress bool
	for _, v := range spec.get("types").items() {
		switch v.text() {
		case "Ingress":
			ingress = true
		case "Egress":
			egress = true
		default:
			v.invalid("%q: want Ingress or Egress", v.text())
		}
	}
	if !ingress && !egress { // Calico derives the types from the rules; without any, it is Ingress
		egress = spec.get("egress").filled()
		ingress = spec.get("ingress").filled() || !egress
		if ingress != egress && spec.object.group == calicoCRDGroup {
			spec.report(Exact, "types is missing and this API group has no defaults, so both directions are isolated, as in Calico")
			ingress = true
			egress = true
		}
	}
	var out []policy.Direction
	if ingress {
		out = append(out, policy.Ingress)
	}
	if egress {
		out = append(out, policy.Egress)
	}
	return out
}

// calicoRule converts a rule and reports whether its output isolates all subjects.
func (c *Converter) calicoRule(v value, dir policy.Direction, subjects []term) bool {
	v.only("action", "protocol", "notProtocol", "icmp", "notICMP", "ipVersion", "source", "destination", "http", "metadata")
	action, ok := c.calicoAction(v.get("action"))
	if !ok {
		return false
	}
	r := ruleContext{c, dir, action}
	local := v.get("source").only(entityFields...)
	remote := v.get("destination").only(entityFields...)
	if dir == policy.Ingress {
		local, remote = remote, local
	}
	rule := policy.Rule{Action: action}
	rule.Ports, ok = r.calicoPorts(v)
	if !ok {
		return false
	}
	rule.Peers = r.calicoPeers(remote, calicoFamilies(v))
	rules := r.splitNamedPorts(remote, rule)
	narrowed := r.calicoLocal(local, subjects)
	if len(rules) == 0 || len(narrowed) == 0 {
		return false
	}
	v.object.effects = append(v.object.effects, effect{dir, action, rule.Ports})
	priority := r.nextPriority(v.object)
	coversAll := reflect.DeepEqual(narrowed, subjects)
	for _, t := range narrowed {
		v.object.emit(target{subject: t, priority: priority, isolate: coversAll}, dir, rules...)
	}
	return coversAll
}

func (c *Converter) calicoAction(v value) (action policy.Action, decides bool) {
	switch v.text() {
	case "Allow":
		return policy.ActionAllow, true
	case "Deny":
		return policy.ActionDeny, true
	case "Pass":
		return c.calicoPass(v), true
	case "Log":
		v.report(Exact, "Log rule omitted; bulkhead flows shows all connections")
	default:
		v.invalid("%q: want Allow, Deny, Pass or Log", v.text())
	}
	return 0, false
}

// calicoLocal returns the subjects that meet a rule's conditions on the selected pod itself: the
// destination of an ingress rule or the source of an egress rule.
func (r ruleContext) calicoLocal(v value, subjects []term) []term {
	partial := slices.ContainsFunc(prefixes(v.get("nets").items()...), func(p netip.Prefix) bool { return p.Bits() > 0 })
	testsAddress := partial || v.get("notNets").filled() || v.get("services").filled() || v.get("domains").filled()
	if testsAddress && !r.ignore(v, ownAddress) {
		return nil
	}
	if sets := r.localSets(v); r.mayBePods(sets) {
		if r.ignore(v, "a matching network set may contain addresses of pods, and "+ownAddress) {
			return subjects
		}
		return nil
	}
	var out []term
	for _, t := range entityTerms(subjects, v) {
		t, ok := t.forPods()
		if !ok {
			continue
		}
		if why := t.unsupported(); why == "" || r.ignore(v, why) {
			out = append(out, t)
		}
	}
	return out
}

const ownAddress = "conditions on the selected pod's own address are not supported"

// localSets returns the members of the network sets that affect the selectors of a rule's local end.
func (c *Converter) localSets(v value) []netip.Prefix {
	switch {
	case !hasSelectors(v) || selectsAllEndpoints(v):
		return nil
	case negatesAddresses(v):
		return c.addressesOf(v, negatedBy(v.get("notSelector")))
	}
	return c.addressesOf(v, selectedBy(v))
}

// selectsAllEndpoints reports whether a source or destination has the selector all(), and no other that narrows it.
func selectsAllEndpoints(v value) bool {
	return v.get("selector").text() == "all()" && !v.get("notSelector").filled() && !v.get("namespaceSelector").filled()
}
