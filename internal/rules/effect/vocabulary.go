package effect

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// vocabulary has the attributes by which policies distinguish workloads and nodes.
type vocabulary struct {
	view      *identity.View
	keys      map[string]bool // of labels
	values    map[string]bool // of labels
	portNames map[string]bool
	blocks    map[netip.Prefix]bool
	lengths   []int // of the blocks, longest first
	scopes    []scope
	lookups   bool // a policy restricts them
}

var directions = []policy.Direction{policy.Ingress, policy.Egress}

func newVocabulary(view *identity.View, sets []*policy.Set) *vocabulary {
	v := &vocabulary{
		view:      view,
		keys:      map[string]bool{},
		values:    map[string]bool{},
		portNames: map[string]bool{},
		blocks:    map[netip.Prefix]bool{},
	}
	seen := map[*policy.Policy]bool{}
	for _, set := range sets {
		for _, p := range slices.Concat(set.Policies(), set.Shadows()) {
			if !seen[p] {
				seen[p] = true
				v.addPolicy(p)
			}
		}
	}

	slices.Sort(v.lengths)
	slices.Reverse(v.lengths)
	return v
}

func (v *vocabulary) addPolicy(p *policy.Policy) {
	if p.Kind == policy.KindAddressGroup {
		v.addBlocks(parseBlocks(p.Spec.CIDRs...))
		return
	}

	v.lookups = v.lookups || p.Spec.Lookups != nil
	v.addKeys(&p.Spec.PodSelector)
	v.scopes = append(v.scopes, subjectsOf(p))
	for _, d := range directions {
		for _, r := range p.Rules(d) {
			for _, port := range r.Ports {
				if port.Port != nil && port.Port.Type == intstr.String {
					v.portNames[port.Port.StrVal] = true
				}
			}
			for _, peer := range r.Peers {
				v.addPeer(p, peer)
			}
		}
	}
}

func (v *vocabulary) addPeer(p *policy.Policy, peer policy.Peer) {
	v.addKeys(peer.PodSelector)
	v.addKeys(peer.NodeSelector)
	v.addBlocks(blocksOf(v.view, p, peer))
	if s, selectsPods := peersOf(v.view, p, peer, p.Namespace); selectsPods {
		v.addKeys(s.pods)
		v.scopes = append(v.scopes, s)
	}
}

func (v *vocabulary) addKeys(s *metav1.LabelSelector) {
	if s == nil {
		return
	}
	for key, value := range s.MatchLabels {
		v.keys[key] = true
		v.values[value] = true
	}
	for _, e := range s.MatchExpressions {
		v.keys[e.Key] = true
		for _, value := range e.Values {
			v.values[value] = true
		}
	}
}

func (v *vocabulary) addBlocks(blocks []netip.Prefix) {
	for _, b := range blocks {
		v.blocks[b] = true
		if !slices.Contains(v.lengths, b.Bits()) {
			v.lengths = append(v.lengths, b.Bits())
		}
	}
}

// signature is equal for the workloads of a service that no policy distinguishes.
func (v *vocabulary) signature(w *identity.Workload) string {
	parts := append(v.labelsOf(w.Labels), w.Service.String())
	for key, value := range w.OtherLabels() {
		if v.keys[key] && v.values[value] {
			parts = append(parts, key+"="+value)
		}
	}
	if v.lookups {
		parts = append(parts, w.OpenLookups)
	}
	if v.keys[identity.ServiceAccountLabel] {
		parts = append(parts, w.ServiceAccount.String())
	}
	for _, p := range w.Ports {
		if v.portNames[p.Name] {
			parts = append(parts, fmt.Sprint(p))
		}
	}
	for _, a := range w.Addrs {
		if block := v.innermost(a); block.IsValid() {
			parts = append(parts, block.String())
		}
	}
	return strings.Join(parts, "\x00")
}

// labelsOf returns the labels that selectors name, sorted.
func (v *vocabulary) labelsOf(all identity.Labels) (out []string) {
	for key, value := range all {
		if v.keys[key] {
			out = append(out, key+"="+value)
		}
	}
	slices.Sort(out)
	return out
}

// innermost returns the smallest block that contains an address, or the zero value. Blocks are nested or disjoint, so
// it determines all blocks that contain the address.
func (v *vocabulary) innermost(a netip.Addr) netip.Prefix {
	for _, bits := range v.lengths {
		if p, err := a.Prefix(bits); err == nil && v.blocks[p] {
			return p
		}
	}
	return netip.Prefix{}
}
