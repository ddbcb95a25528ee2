package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// MissingGroups returns a message for each policy that refers to AddressGroups that are not active. Such a
// policy is still accepted, because objects arrive in any order and its other rules must apply.
func (snap *Policies) MissingGroups() map[PolicyRef]string {
	out := map[PolicyRef]string{}
	for ref, p := range snap.ByRef {
		if text := snap.missingGroupsOf(&p.Policy); text != "" {
			out[ref] = text
		}
	}
	return out
}

func (snap *Policies) missingGroupsOf(p *policy.Policy) string {
	var names []string
	effect := "rules allow none of its addresses"
	for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
		for _, r := range p.Rules(dir) {
			for _, peer := range r.Peers {
				if peer.AddressGroup == "" || snap.Set.Find(policy.Key{Kind: policy.KindAddressGroup, Name: peer.AddressGroup}) != nil {
					continue
				}
				names = append(names, peer.AddressGroup)
				if r.Action == policy.ActionDeny {
					effect = "a Deny rule blocks none of its addresses"
				}
			}
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return fmt.Sprintf("missing AddressGroup %s: %s; apply the group or correct the name", strings.Join(names, ", "), effect)
}

// GroupWarnings lists the missing AddressGroups for the status.
func (snap *Policies) GroupWarnings() []string {
	return listByPolicy(snap.MissingGroups())
}

func listByPolicy(messages map[PolicyRef]string) (out []string) {
	refs := slices.SortedFunc(maps.Keys(messages), ComparePolicyRefs)
	for _, ref := range refs[:min(len(refs), MaxReported)] {
		out = append(out, ref.String()+": "+messages[ref])
	}
	return out
}

// NewGroupWarnings lists the missing AddressGroups of the policies that have changed or lost their group since before.
func (snap *Policies) NewGroupWarnings(before *Policies) []string {
	missing := snap.MissingGroups()
	maps.DeleteFunc(missing, func(ref PolicyRef, text string) bool {
		old := before.ByRef[ref]
		return old.Same(snap.ByRef[ref]) && before.missingGroupsOf(&old.Policy) == text
	})
	return listByPolicy(missing)
}
