package policy

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// forms lists the kinds of peer that the policy's kind supports in a direction.
func (c *checker) forms(d Direction) []string {
	native := []string{
		"podSelector", "namespaceSelector", "ipBlock", "network", "service", "nodes", "remoteNodes", "apiServer", "addressGroup",
	}
	switch {
	case c.native() && d == Egress:
		return append(native, "dnsName")
	case c.native():
		return native
	case c.cluster() && d == Egress:
		return []string{"namespaces", "pods", "nodes", "networks", "domainNames"}
	case c.cluster():
		return []string{"namespaces", "pods"}
	}
	return []string{"podSelector", "namespaceSelector", "ipBlock"}
}

// peer checks one peer, which must have exactly one form. The API says of ipBlock: "If this field
// is set then neither of the other fields can be." The same applies to the other forms.
func (c *checker) peer(path string, d Direction, r Rule, p Peer) {
	var set []string // the forms that are set; both selectors count as one
	clusterNodes := c.cluster() && d == Egress && !p.Remote
	forms := []struct {
		name      string
		present   bool
		supported bool
	}{
		{"podSelector", p.PodSelector != nil || p.NamespaceSelector != nil, true},
		{"ipBlock", p.IPBlock != nil, !c.cluster() || d == Egress},
		{"network", p.Network != "", c.native()},
		{"service", p.Service != nil, c.native()},
		{"dnsName", p.DNSName != "", d == Egress && c.kind != KindNetworkPolicy},
		{p.nodesField(), p.NodeSelector != nil, c.native() || clusterNodes},
		{"apiServer", p.APIServer, c.native()},
		{"addressGroup", p.AddressGroup != "", c.native()},
	}
	for _, form := range forms {
		if !form.present {
			continue
		}
		if len(set) > 0 {
			c.add(path+"."+form.name, "%s cannot be combined with %s in one peer; use two list items",
				form.name, describeForm(set[0]))
		} else if !form.supported {
			c.add(path+"."+form.name, "%s: %s of a %s has no such peers", form.name, d, c.kind)
		}
		set = append(set, form.name)
	}
	if len(set) == 0 {
		c.add(path, "the peer is empty; want %s (to match all peers, omit the list)", list(c.forms(d)))
	}
	c.peerParts(path, r, p)
}

// nodesField returns the YAML field that holds NodeSelector.
func (p Peer) nodesField() string {
	if p.Remote {
		return "remoteNodes"
	}
	return "nodes"
}

func describeForm(form string) string {
	if form == "podSelector" {
		return "a selector"
	}
	return form
}

// peerParts checks the value of each field that a peer sets.
func (c *checker) peerParts(path string, r Rule, p Peer) {
	if p.PodSelector != nil {
		c.selector(path+".podSelector", p.PodSelector)
	}
	if p.NamespaceSelector != nil {
		c.selector(path+".namespaceSelector", p.NamespaceSelector)
	}
	if p.NodeSelector != nil {
		c.selector(path+"."+p.nodesField(), p.NodeSelector)
	}
	if p.AddressGroup != "" {
		if m := validation.IsDNS1123Subdomain(p.AddressGroup); len(m) > 0 {
			c.add(path+".addressGroup", "addressGroup %q: %s", shorten(p.AddressGroup), firstMessage(m))
		}
	}
	mayBeExternal := c.native() && (p.IPBlock != nil || p.AddressGroup != "")
	if p.External && !mayBeExternal {
		c.add(path+".external", "external applies only to an ipBlock or addressGroup in a native policy")
	}
	if p.Network != "" {
		if m := validation.IsDNS1123Label(p.Network); len(m) > 0 {
			c.add(path+".network", "network %q: %s%s", p.Network, firstMessage(m), didYouMean(p.Network, builtInNetworks))
		}
	}
	if p.IPBlock != nil {
		c.block(path+".ipBlock", p.IPBlock)
	}
	if p.Service != nil {
		c.service(path+".service", p.Service)
	}
	if p.DNSName != "" {
		c.dnsName(path+".dnsName", r, p.DNSName)
	}
}

func (c *checker) service(path string, s *ServiceRef) {
	if s.Namespace == "" && c.kind == KindGlobalPolicy {
		c.add(path, "namespace is missing; a %s has no namespace to default to", c.kind)
	}
	if s.Name == "" {
		c.add(path, "name is missing; want the Service's name")
	} else if m := validation.IsDNS1123Label(s.Name); len(m) > 0 {
		c.add(path+".name", "service %q: %s", shorten(s.Name), firstMessage(m))
	}
	if m := validation.IsDNS1123Label(s.Namespace); s.Namespace != "" && len(m) > 0 {
		c.add(path+".namespace", "namespace %q: %s", shorten(s.Namespace), firstMessage(m))
	}
}

// dnsNamePattern is the pattern of DomainName in ClusterNetworkPolicy.
var dnsNamePattern = regexp.MustCompile(`^(\*\.)?([a-zA-Z0-9]([-a-zA-Z0-9_]*[a-zA-Z0-9])?\.)+[a-zA-Z0-9]([-a-zA-Z0-9_]*[a-zA-Z0-9])?\.?$`)

var wildcardsAsLetters = strings.NewReplacer("*", "x", "?", "x")

// Length limits of DNS names, in octets (RFC 1035, 2.3.4).
const (
	maxDNSName  = 253
	maxDNSLabel = 63
)

func (c *checker) dnsName(path string, r Rule, name string) {
	glob := strings.ContainsAny(strings.TrimPrefix(name, "*."), "*?")
	withoutWildcards := name // dnsNamePattern accepts only a leading "*."
	if glob {
		withoutWildcards = wildcardsAsLetters.Replace(name)
	}
	switch {
	case len(name) > maxDNSName:
		c.add(path, "DNS name of %d characters; want at most %d", len(name), maxDNSName)
	case glob && !c.native():
		c.add(path, "DNS name %q: * may only replace whole leading labels: *.example.com", shorten(name))
	case strings.Contains(name, "**"):
		c.add(path, "DNS name %q: ** is not a wildcard; a leading *. matches one or more labels", shorten(name))
	case !dnsNamePattern.MatchString(withoutWildcards):
		c.add(path, "DNS name %q: want for example api.example.com or *.example.com", shorten(name))
	case r.Action != ActionAllow:
		// The API says: "DomainNames is only supported for Accept rules." A denial would also
		// affect other hosts that share the address.
		c.add(path, "DNS name %q in a rule that does not allow: names can only be allowed, since others share their addresses",
			shorten(name))
	}
	for _, label := range strings.Split(name, ".") {
		if len(label) > maxDNSLabel {
			c.add(path, "DNS name %q: a label of %d characters; want at most %d", shorten(name), len(label), maxDNSLabel)
			return
		}
	}
}

// HostBitWarnings returns the part of [Policy.Warnings] that is about CIDRs with host bits.
func (p *Policy) HostBitWarnings() []string {
	var out []string
	checkCIDR := func(path, text string) {
		if cidr, err := netip.ParsePrefix(text); err == nil && cidr != cidr.Masked() {
			out = append(out, fmt.Sprintf("%s: %s has host bits set; it is read as %s", path, text, cidr.Masked()))
		}
	}
	for _, d := range []Direction{Ingress, Egress} {
		for i, r := range p.Rules(d) {
			for j, x := range r.Peers {
				if x.IPBlock == nil {
					continue
				}
				path := fmt.Sprintf("%s[%d] peer %d", d, i, j)
				checkCIDR(path, x.IPBlock.CIDR)
				for _, e := range x.IPBlock.Except {
					checkCIDR(path, e)
				}
			}
		}
	}
	return out
}
