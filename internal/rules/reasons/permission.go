package reasons

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Permission is the smallest part of a rule that can have a reason. A nil peer or port stands for all.
type Permission struct {
	Direction policy.Direction
	Peer      *policy.Peer
	Port      *policy.Port
}

// In reports whether a list has the same permission.
func (x Permission) In(list []Permission) bool {
	key := x.Key()
	return slices.ContainsFunc(list, func(o Permission) bool { return o.Key() == key })
}

// Split returns the permissions of a rule, ordered by peer.
func Split(d policy.Direction, r policy.Rule) (out []Permission) {
	for _, listed := range pointers(r.Peers) {
		for _, peer := range alternatives(listed) {
			for _, port := range pointers(r.Ports) {
				out = append(out, Permission{d, peer, port})
			}
		}
	}
	return out
}

// Allowed returns the permissions of all Allow rules of a policy.
func Allowed(p *policy.Policy) (out []Permission) {
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		for _, r := range p.Rules(d) {
			if r.Action == policy.ActionAllow {
				out = append(out, Split(d, r)...)
			}
		}
	}
	return out
}

// pointers returns a pointer to each element, or one nil pointer for an empty list.
func pointers[T any](list []T) []*T {
	out := make([]*T, max(len(list), 1))
	for i := range list {
		out[i] = &list[i]
	}
	return out
}

// alternatives splits a peer such as "app in (a, b)" into one for each value. The generator joins peers in this way.
func alternatives(p *policy.Peer) (out []*policy.Peer) {
	if p == nil || p.PodSelector == nil || len(p.PodSelector.MatchExpressions) == 0 {
		return []*policy.Peer{p}
	}
	e := p.PodSelector.MatchExpressions[0]
	if _, twice := p.PodSelector.MatchLabels[e.Key]; twice || e.Operator != metav1.LabelSelectorOpIn {
		return []*policy.Peer{p}
	}

	rest := *p.PodSelector
	rest.MatchExpressions = append([]metav1.LabelSelectorRequirement(nil), rest.MatchExpressions[1:]...)
	for _, value := range e.Values {
		one := *p
		one.PodSelector = metav1.CloneSelectorAndAddLabel(&rest, e.Key, value)
		out = append(out, &one)
	}
	return out
}

// terms is the stored form of a peer: one word for its kind, and one for each condition that narrows it.
type terms []string

const (
	all           = "*"
	ownPods       = "pods"         // of the policy's namespace
	clusterPods   = "cluster-pods" // of the namespaces that the further terms select
	namespaceTerm = "namespace:"
)

func termsOf(p *policy.Peer) (out terms) {
	if p == nil {
		return terms{all}
	}
	//exhaustive:enforce
	switch p.Kind() {
	case policy.PeerPods, policy.PeerNone:
		out = terms{ownPods}
		if p.NamespaceSelector != nil {
			out = append(terms{clusterPods}, selectorTerms(namespaceTerm, p.NamespaceSelector)...)
		}
		out = append(out, selectorTerms("", p.PodSelector)...)
	case policy.PeerIPBlock:
		out = terms{"ipBlock:" + p.IPBlock.CIDR}
		for _, block := range slices.Sorted(slices.Values(p.IPBlock.Except)) {
			out = append(out, "except:"+block)
		}
	case policy.PeerNetwork:
		out = terms{"network:" + p.Network}
	case policy.PeerService:
		out = terms{"service:" + p.Service.Namespace + "/" + p.Service.Name}
	case policy.PeerDNSName:
		out = terms{"dnsName:" + p.DNSName}
	case policy.PeerNodes:
		out = append(terms{"nodes"}, selectorTerms("", p.NodeSelector)...)
	case policy.PeerAPIServer:
		out = terms{"apiServer"}
	case policy.PeerAddressGroup:
		out = terms{"addressGroup:" + p.AddressGroup}
	}

	if p.Remote {
		out = append(out, "remote")
	}
	if p.External {
		out = append(out, "external")
	}
	return out
}

func selectorTerms(prefix string, s *metav1.LabelSelector) (out []string) {
	if s == nil {
		return nil
	}
	for key, value := range s.MatchLabels {
		out = append(out, prefix+key+"="+value)
	}
	for _, e := range s.MatchExpressions {
		values := strings.Join(slices.Sorted(slices.Values(e.Values)), ",")
		out = append(out, fmt.Sprintf("%s%s:%s(%s)", prefix, e.Key, e.Operator, values))
	}
	slices.Sort(out)
	return out
}

// covers reports whether o has the same kind and at least the same conditions.
func (t terms) covers(o terms) bool {
	return t[0] == o[0] && !slices.ContainsFunc(t, func(word string) bool { return !slices.Contains(o, word) })
}

func (t terms) hasPodLabel() bool {
	isPods := t[0] == ownPods || t[0] == clusterPods
	return isPods && len(t) > 1 && !strings.HasPrefix(t[len(t)-1], namespaceTerm)
}

// portWord returns the stored form of a port, such as "TCP/80", "TCP/http", "UDP/1000-2000" or "GRE".
func portWord(p *policy.Port) string {
	if p == nil {
		return all
	}
	word := strings.ReplaceAll(cmp.Or(p.Protocol, identity.TCP).String(), " ", "-")
	if p.Port != nil {
		word += "/" + p.Port.String()
	}
	if p.EndPort != nil {
		word += "-" + strconv.Itoa(int(*p.EndPort))
	}
	return word
}

// inRange reports whether the numbers of one port word lie within those of another.
func inRange(inner, outer string) bool {
	in, innerOK := parseRange(inner)
	out, outerOK := parseRange(outer)
	return innerOK && outerOK && in.protocol == out.protocol && out.first <= in.first && in.last <= out.last
}

type portRange struct {
	protocol    string
	first, last int
}

// parseRange returns false for a port word without numbers.
func parseRange(word string) (portRange, bool) {
	protocol, numbers, _ := strings.Cut(word, "/")
	from, to, _ := strings.Cut(numbers, "-")
	first, firstErr := strconv.Atoi(from)
	last, lastErr := strconv.Atoi(cmp.Or(to, from))
	return portRange{protocol, first, last}, firstErr == nil && lastErr == nil
}
