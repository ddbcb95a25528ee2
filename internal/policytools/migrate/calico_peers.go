package migrate

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var entityFields = []string{
	"nets", "notNets", "selector", "notSelector", "namespaceSelector", "ports", "notPorts", "serviceAccounts", "services", "domains",
}

// calicoFamilies returns the address families that a rule applies to. Any list of nets, even a negated
// one, limits the rule to the families in that list.
func calicoFamilies(rule value) []netip.Prefix {
	families := slices.Clone(identity.Everything)
	switch v := rule.get("ipVersion"); v.scalar() {
	case "": // both families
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
				unlisted := func(family netip.Prefix) bool { return !slices.ContainsFunc(nets, family.Overlaps) }
				families = slices.DeleteFunc(families, unlisted)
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
	accounts := v.get("serviceAccounts")
	if !accounts.filled() {
		return terms
	}
	accounts.only("names", "selector")
	account := requirement{key: serviceAccountKey, op: opExists}
	for _, name := range accounts.get("names").items() {
		account.op = opIn
		account.values = append(account.values, name.text())
	}
	terms = slices.Clone(terms)
	for i, t := range terms {
		terms[i] = append(slices.Clip(t), account)
	}
	return narrowByAccount(terms, accounts.get("selector"))
}

// narrowByAccount is like narrow for a selector of service accounts. Calico gives each account a label with its name.
func narrowByAccount(terms []term, v value) []term {
	if !v.filled() {
		return terms
	}
	more, err := parseSelector(v.text(), selectorOptions{})
	for i, t := range more {
		more[i] = term{{key: serviceAccountKey, op: opExists}}
		for _, r := range t {
			if r.key == "projectcalico.org/name" {
				r.key = serviceAccountKey
			} else {
				r.key = serviceAccountLabelPrefix + r.key
			}
			more[i] = append(more[i], r)
		}
	}
	if err == nil {
		more, err = both(terms, more)
	}
	if err != nil {
		v.invalid("%s", err)
		return terms
	}
	return more
}

// calicoPeers converts the remote end of a rule. All of its conditions must match.
func (r ruleContext) calicoPeers(v value, within []netip.Prefix) []policy.Peer {
	if nets := v.get("nets"); nets.filled() {
		within = intersect(prefixes(nets.items()...), within)
	}
	except := prefixes(v.get("notNets").items()...)
	selects := hasSelectors(v)
	var named, addresses []policy.Peer
	switch service := v.get("services"); {
	case v.get("domains").filled():
		return r.unknownPeer(v.get("domains"), "Calico Enterprise domains are not converted; use dnsName")
	case service.filled() && selects:
		service.invalid("cannot be combined with selectors")
	case service.filled() && !service.get("namespace").filled():
		service.report(Exact, "omitted, because a Service without a namespace matches nothing in Calico 3.32, contrary to its manual")
	case service.filled():
		named = []policy.Peer{{Service: calicoService(service)}}
		addresses = blockPeers(intersect(r.hostBackends(service), within), except, false)
	case negatesAddresses(v):
		named, addresses = r.calicoNegated(v, within, except)
	case selects:
		named, addresses = r.calicoSelected(v, within, except)
	default:
		return blockPeers(within, except, false)
	}
	limitsAddresses := len(except) > 0 || !slices.Equal(within, identity.Everything)
	if len(named) > 0 && limitsAddresses {
		keepNamed := r.ignore(v, "pods cannot be selected by both label and address or IP version")
		if !keepNamed {
			named = nil
		}
	}
	return append(named, addresses...)
}

func calicoService(v value) *policy.ServiceRef {
	v.only("name", "namespace")
	return &policy.ServiceRef{Name: v.get("name").text(), Namespace: v.get("namespace").text()}
}

// hostBackends returns the addresses of a Service's pods on the host network. Calico matches them like any other
// endpoint, whereas a native service peer matches only workloads.
func (r ruleContext) hostBackends(v value) (out []netip.Prefix) {
	ref := calicoService(v)
	service := r.find("Service", ref.Namespace, ref.Name)
	if service == nil || len(r.context["Pod"]) == 0 {
		if !isAPIService(ref.Namespace, ref.Name) {
			v.report(Exact, "assuming that no pod of this Service is on the host network; add the Service and its pods with -f")
		}
		return nil
	}
	pods, _ := r.backends(service)
	for _, pod := range pods {
		v.report(Exact, "the current addresses of the Service's pods on the host network were copied; consider a nodes peer")
		out = append(out, podAddresses(pod)...)
	}
	return out
}

func hasPositiveSelector(v value) bool {
	return v.get("selector").filled() || v.get("namespaceSelector").filled() || v.get("serviceAccounts").filled()
}

func hasSelectors(v value) bool { return hasPositiveSelector(v) || v.get("notSelector").filled() }

// negatesAddresses reports whether a notSelector excludes addresses instead of endpoints, so that unknown addresses
// match. Beside any other selector, including a policy's own namespace, it only narrows that selector.
func negatesAddresses(v value) bool {
	return v.get("notSelector").filled() && !hasPositiveSelector(v) && v.object.Namespace == ""
}

// selectedBy returns the alternatives for the endpoints that a source or destination selects.
func selectedBy(v value) []term {
	if v.get("namespaceSelector").filled() {
		return entityTerms(constant(true), v)
	}
	return entityTerms([]term{inNamespace(v.object.Namespace)}, v)
}

func (r ruleContext) selectedPods(v value, terms []term) (pods []policy.Peer) {
	for _, t := range terms {
		if !selectsNodes(t) {
			pods = append(pods, r.podPeers(v, t)...)
		}
	}
	return pods
}

// calicoNegated returns peers for all addresses that no endpoint or network set of a notSelector has.
func (r ruleContext) calicoNegated(v value, within, except []netip.Prefix) (named, addresses []policy.Peer) {
	not := v.get("notSelector")
	terms := negatedBy(not)
	excluded := r.addressesOf(not, terms)
	switch {
	case !r.mayBeInCluster(excluded): // the peers below are exact
	case r.selectsNoPod(terms):
		not.report(Exact,
			"converted to addresses, assuming that it matches no pod, as in the input; the members of network sets were copied")
		return nil, blockPeers(within, slices.Concat(except, excluded), false)
	default:
		keepPods := r.ignore(not, "excludes addresses that may be in the cluster, and pods cannot be selected by both label and address; "+
			"if it matches no pod, add the pods with -f")
		if !keepPods {
			return nil, blockPeers(within, slices.Concat(except, excluded), true)
		}
	}
	return append(r.selectedPods(v, selectedBy(v)), notPods(excluded)...), nil
}

// calicoSelected returns the pods that the selectors match, and the addresses of matching network sets and
// host endpoints. Only the latter are limited by within and except.
func (r ruleContext) calicoSelected(v value, within, except []netip.Prefix) (pods, addresses []policy.Peer) {
	terms := selectedBy(v)
	pods = r.selectedPods(v, terms)
	sets := r.networkSets(v, terms)
	hosts := r.hostEndpoints(terms)
	if r.action == policy.ActionDeny && len(r.groups) == 0 && v.get("selector").filled() {
		v.get("selector").report(Exact,
			"matches only pods, because the input has no network sets; if the cluster has any, add them with -f")
	}
	for _, g := range sets {
		addresses = append(addresses, r.groupPeers(v, g, within, except)...)
	}
	for _, h := range hosts {
		v.report(Exact, "the current addresses of matching HostEndpoints were copied; consider a nodes peer")
		addresses = append(addresses, blockPeers(intersect(expectedIPs(h), within), except, false)...)
	}
	wantsHosts := slices.ContainsFunc(terms, selectsNodes) || strings.Contains(v.get("namespaceSelector").text(), "global(")
	if wantsHosts && len(sets) == 0 && len(hosts) == 0 {
		addresses = r.unknownPeer(v, "no matching GlobalNetworkSet or HostEndpoint is in the input; add them with -f")
	}
	return pods, addresses
}

// negatedBy returns the alternatives of a notSelector without its negation.
func negatedBy(v value) []term {
	terms, err := parseSelector(v.text(), selectorOptions{})
	if err != nil {
		v.invalid("%s", err)
	}
	return terms
}
