package migrate

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// privateRanges are the ranges from which clusters usually take the addresses of pods and nodes.
var privateRanges = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"),
	netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("fc00::/7"),
}

func overlap(a, b []netip.Prefix) bool { return anyPair(a, b, netip.Prefix.Overlaps) }

func isOnHostNetwork(pod *object) bool { return pod.root.get("spec").get("hostNetwork").boolean() }

// podAddresses returns the addresses of a pod that has not ended.
func podAddresses(pod *object) []netip.Prefix {
	status := pod.root.get("status")
	if phase := status.get("phase").text(); phase == "Succeeded" || phase == "Failed" {
		return nil
	}
	values := []value{status.get("podIP")}
	for _, v := range status.get("podIPs").items() {
		values = append(values, v.get("ip"))
	}
	return addresses(values)
}

// addresses returns the values that are IP addresses.
func addresses(values []value) (out []netip.Prefix) {
	for _, v := range values {
		if a, err := netip.ParseAddr(v.text()); err == nil && !slices.Contains(out, identity.Single(a)) {
			out = append(out, identity.Single(a))
		}
	}
	return out
}

// podRanges returns the IP pools and the addresses of the pods in the input.
func (c *Converter) podRanges() (out []netip.Prefix) {
	for _, pool := range c.context["IPPool"] {
		out = append(out, prefixes(pool.root.get("spec").get("cidr"))...)
	}
	for _, pod := range c.context["Pod"] {
		if !isOnHostNetwork(pod) {
			out = append(out, podAddresses(pod)...)
		}
	}
	return out
}

// mayBePods reports whether a pod has one of the addresses, or may have one if the input has no pods.
func (c *Converter) mayBePods(cidrs []netip.Prefix) bool {
	if len(c.context["Pod"])+len(c.context["IPPool"]) == 0 {
		return overlap(cidrs, privateRanges)
	}
	return len(cidrs) > 0 && overlap(cidrs, c.podRanges())
}

// mayBeInCluster reports whether a pod or a node has, or may get, one of the addresses.
func (c *Converter) mayBeInCluster(cidrs []netip.Prefix) bool {
	if len(cidrs) == 0 {
		return false
	}
	ranges := c.podRanges()
	for _, node := range c.context["Node"] {
		for _, v := range node.root.get("status").get("addresses").items() {
			ranges = append(ranges, addresses([]value{v.get("address")})...)
		}
	}
	if len(c.context["IPPool"]) == 0 || len(c.context["Node"]) == 0 {
		ranges = append(ranges, privateRanges...)
	}
	return overlap(cidrs, ranges)
}

// selectsNoPod reports whether the input has pods and the terms match none of them.
func (c *Converter) selectsNoPod(terms []term) bool {
	pods := c.context["Pod"]
	return len(pods) > 0 && !slices.ContainsFunc(pods, func(pod *object) bool { return c.maySelect(terms, pod) })
}

// maySelect reports whether a term matches a pod on the pod network, or cannot be evaluated for it.
func (c *Converter) maySelect(terms []term, pod *object) bool {
	labels, namespaceKnown := c.endpointLabels(pod)
	labels[orchestratorKey] = "k8s"
	if isOnHostNetwork(pod) {
		return false
	}
	return slices.ContainsFunc(terms, func(t term) bool {
		undecidable := t.unsupported() != "" || (!namespaceKnown && t.dependsOnNamespaceLabels(labels))
		return undecidable || t.matches(labels)
	})
}

// endpointLabels returns an object's labels with those of its namespace. known is false if the input lacks the Namespace.
func (c *Converter) endpointLabels(o *object) (labels map[string]string, known bool) {
	labels = o.labels()
	if o.Namespace == "" {
		return labels, true
	}
	ns := c.find("Namespace", "", o.Namespace)
	if ns != nil {
		for key, text := range ns.labels() {
			labels[namespacePrefix+key] = text
		}
	}
	labels[namespaceName] = o.Namespace
	return labels, ns != nil
}

// backends returns the pods that a Service selects, separately for the host network and the pod network.
func (c *Converter) backends(service *object) (onHost, others []*object) {
	selector := labelsTerm(service.root.get("spec").get("selector").textMap())
	for _, pod := range c.context["Pod"] {
		selected := len(selector) > 0 && pod.Namespace == service.Namespace && selector.matches(pod.labels())
		if !selected {
			continue
		}
		if isOnHostNetwork(pod) {
			onHost = append(onHost, pod)
		} else {
			others = append(others, pod)
		}
	}
	return onHost, others
}

// labelsTerm returns a term that requires all the labels.
func labelsTerm(labels map[string]string) (t term) {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		t = append(t, requirement{key: key, op: opIn, values: []string{labels[key]}})
	}
	return t
}
