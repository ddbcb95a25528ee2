package migrate

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var entityFields = []string{"nets", "notNets", "selector", "notSelector", "namespaceSelector", "ports", "notPorts", "serviceAccounts", "services", "domains"}

// calicoFamilies returns the address families that a rule applies to. Any list of nets, even a negated
// one, limits the rule to the families in that list.
func calicoFamilies(rule value) []netip.Prefix {
	families := slices.Clone(identity.Everything)
	switch v := rule.get("ipVersion"); v.scalar() {
	case "":
	case "4":
		families = families[:1]
	case "6":
		families = families[1:]
	default:
		v.invalid("want 4 or 6")
	}
	for _, end := range []string{"source", "destination"} {
		for _, field := range []string{"nets", "notNets"} {
			if nets := prefixes(rule.get(end).get(field).items()...); len(nets) > 0 {
				families = slices.DeleteFunc(families, func(all netip.Prefix) bool { return !slices.ContainsFunc(nets, all.Overlaps) })
			}
		}
	}
	return families
}

// entityTerms narrows terms by the selectors of a source or destination.
func entityTerms(terms []term, v value) []term {
	for _, field := range []string{"namespaceSelector", "selector", "notSelector"} {
		terms = narrow(terms, v, field)
	}
	if v.get("serviceAccounts").filled() {
		terms = slices.Clone(terms)
		for i, t := range terms {
			terms[i] = append(slices.Clip(t), requirement{key: serviceAccountKey + " name or label", op: opExists})
		}
	}
	return terms
}

// calicoPeers converts the remote end of a rule. All of its conditions must match.
func (r ruleContext) calicoPeers(v value, within []netip.Prefix) []policy.Peer {
	if nets := v.get("nets"); nets.filled() {
		within = intersect(prefixes(nets.items()...), within)
	}
	except := prefixes(v.get("notNets").items()...)
	positive := v.get("selector").filled() || v.get("namespaceSelector").filled() || v.get("serviceAccounts").filled()
	selects := positive || v.get("notSelector").filled()
	var named, addresses []policy.Peer
	switch service := v.get("services"); {
	case v.get("domains").filled():
		return r.unknownPeer(v.get("domains"), "Calico Enterprise domains are not converted; use dnsName")
	case service.filled() && selects:
		service.invalid("cannot be combined with selectors")
	case service.filled():
		named = []policy.Peer{{Service: calicoService(service)}}
	case selects:
		named, addresses = r.calicoSelected(v, within, except, positive)
	default:
		return blockPeers(within, except, false)
	}
	if len(named) > 0 && (len(except) > 0 || !slices.Equal(within, identity.Everything)) &&
		!r.ignore(v, "pods cannot be selected by both label and address or IP version") {
		named = nil
	}
	return append(named, addresses...)
}

func calicoService(v value) *policy.ServiceRef {
	v.only("name", "namespace")
	return &policy.ServiceRef{Name: v.get("name").text(), Namespace: cmp.Or(v.get("namespace").text(), v.object.Namespace)}
}

// calicoSelected returns the pods that the selectors match, and the addresses of matching network sets and
// host endpoints. Only the latter are limited by within and except.
func (r ruleContext) calicoSelected(v value, within, except []netip.Prefix, positive bool) (pods, addresses []policy.Peer) {
	terms := constant(true)
	if !v.get("namespaceSelector").filled() {
		terms = []term{inNamespace(v.object.Namespace)}
	}
	terms = entityTerms(terms, v)
	for _, t := range terms {
		if !selectsNodes(t) {
			pods = append(pods, r.podPeers(v, t)...)
		}
	}
	excluded := r.excludedSets(v.get("notSelector"))
	if !positive && v.object.Namespace == "" { // negates the match on the packet, so unknown addresses match
		return append(pods, notPods(excluded)...), nil
	}
	except = slices.Concat(except, excluded)
	sets, hosts := r.networkSets(v, terms), r.hostEndpoints(terms)
	if r.action == policy.ActionDeny && len(r.groups) == 0 && v.get("selector").filled() {
		v.get("selector").report(Exact, "matches only pods, because the input has no network sets; if the cluster has any, add them with -f")
	}
	for _, g := range sets {
		addresses = append(addresses, r.groupPeers(v, g, within, except)...)
	}
	for _, h := range hosts {
		v.report(Exact, "the current addresses of matching HostEndpoints were copied; consider a nodes peer")
		addresses = append(addresses, blockPeers(intersect(prefixes(h.root.get("spec").get("expectedIPs").items()...), within), except, false)...)
	}
	if len(sets)+len(hosts) == 0 && (slices.ContainsFunc(terms, selectsNodes) || strings.Contains(v.get("namespaceSelector").text(), "global(")) {
		addresses = r.unknownPeer(v, "no matching GlobalNetworkSet or HostEndpoint is in the input; add them with -f")
	}
	return pods, addresses
}

// excludedSets returns the members of the network sets that a notSelector matches.
func (c *Converter) excludedSets(v value) []netip.Prefix {
	if !v.filled() {
		return nil
	}
	terms, err := parseSelector(v.text(), false, false)
	if err != nil {
		v.invalid("%s", err)
	}
	var out []netip.Prefix
	for _, g := range c.networkSets(v, terms) {
		out = append(out, g.members...)
	}
	return out
}

func matchesAny(terms []term, labels map[string]string) bool {
	return slices.ContainsFunc(terms, func(t term) bool { return t.matches(labels) })
}

// networkSets returns the sets that match. Like a pod, a NetworkSet inherits the labels of its namespace.
func (c *Converter) networkSets(v value, terms []term) []*group {
	var out []*group
	for _, g := range c.groups {
		labels := g.labels()
		if g.Namespace != "" {
			if ns := c.find("Namespace", "", g.Namespace); ns != nil {
				for key, text := range ns.labels() {
					labels[namespacePrefix+key] = text
				}
			} else if slices.ContainsFunc(terms, func(t term) bool { return t.dependsOnNamespaceLabels(labels) }) {
				v.report(NotConvertible, "may match %s, depending on the labels of its Namespace; add that with -f", g.Key())
			}
			labels[namespaceName] = g.Namespace
		}
		if isCalico(g.group) && matchesAny(terms, labels) {
			out = append(out, g)
		}
	}
	return out
}

// dependsOnNamespaceLabels reports whether an object's own labels match and the term also tests namespace labels.
func (t term) dependsOnNamespaceLabels(own map[string]string) bool {
	depends := false
	for _, r := range t {
		if strings.HasPrefix(r.key, namespacePrefix) {
			depends = depends || r.key != namespaceName
		} else if !r.matches(own) {
			return false
		}
	}
	return depends
}

func (c *Converter) hostEndpoints(terms []term) []*object {
	return slices.DeleteFunc(slices.Clone(c.context["HostEndpoint"]), func(h *object) bool { return !matchesAny(terms, h.labels()) })
}

// needsNamespace reports whether the term matches only namespaced endpoints.
func (t term) needsNamespace() bool {
	return slices.ContainsFunc(t, func(r requirement) bool { return !r.not && strings.HasPrefix(r.key, namespacePrefix) })
}

// nodeLabel matches well-known labels that automatic host endpoints inherit from their nodes.
var nodeLabel = regexp.MustCompile(`^(node(-role)?\.kubernetes\.io/.*|kubernetes\.io/(hostname|os|arch)|projectcalico\.org/created-by)$`)

func selectsNodes(t term) bool {
	return !t.needsNamespace() && slices.ContainsFunc(t, func(r requirement) bool { return !r.not && nodeLabel.MatchString(r.key) })
}
