package migrate

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// addressesOf returns the addresses of the network sets and host endpoints that match.
func (c *Converter) addressesOf(v value, terms []term) (out []netip.Prefix) {
	for _, g := range c.networkSets(v, terms) {
		out = append(out, g.members...)
	}
	for _, h := range c.hostEndpoints(terms) {
		out = append(out, expectedIPs(h)...)
	}
	return out
}

// expectedIPs returns the addresses of a HostEndpoint.
func expectedIPs(host *object) []netip.Prefix {
	return prefixes(host.root.get("spec").get("expectedIPs").items()...)
}

func matchesAny(terms []term, labels map[string]string) bool {
	return slices.ContainsFunc(terms, func(t term) bool { return t.matches(labels) })
}

// networkSets returns the sets that match. Like a pod, a NetworkSet inherits the labels of its namespace.
func (c *Converter) networkSets(v value, terms []term) []*group {
	var out []*group
	for _, g := range c.groups {
		labels, known := c.endpointLabels(g.object)
		if !known && slices.ContainsFunc(terms, func(t term) bool { return t.dependsOnNamespaceLabels(labels) }) {
			v.report(NotConvertible, "may match %s, depending on the labels of its Namespace; add that with -f", g.Key())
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

// hostEndpoints returns the HostEndpoints that match.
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
