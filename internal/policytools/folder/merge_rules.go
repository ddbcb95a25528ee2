package folder

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// permissions lists the permissions of a policy in a direction, in order. Unlike [reasons.Split], it leaves each peer as
// it is written.
func permissions(p *policy.Policy, d policy.Direction) []reasons.Permission {
	var out []reasons.Permission
	for _, r := range p.Rules(d) {
		if r.Action != policy.ActionAllow {
			continue
		}
		for i := range max(len(r.Peers), 1) {
			for j := range max(len(r.Ports), 1) {
				x := reasons.Permission{Direction: d}
				if len(r.Peers) > 0 {
					x.Peer = &r.Peers[i]
				}
				if len(r.Ports) > 0 {
					x.Port = &r.Ports[j]
				}
				out = append(out, x)
			}
		}
	}
	return out
}

// without returns the permissions of list that are in none of the others.
func without(list []reasons.Permission, others ...[]reasons.Permission) []reasons.Permission {
	known := map[string]bool{}
	for _, x := range slices.Concat(others...) {
		known[x.Key()] = true
	}
	return slices.DeleteFunc(slices.Clone(list), func(x reasons.Permission) bool { return known[x.Key()] })
}

// addLearned appends rules to mine for the permissions that fresh adds to base. It returns nil if fresh has other
// changes or mine cannot be edited.
func addLearned(base, mine, fresh []byte, key policy.Key) []byte {
	basePolicy := find(base, key)
	myPolicy := find(mine, key)
	freshPolicy := find(fresh, key)
	if basePolicy == nil || myPolicy == nil || freshPolicy == nil {
		return nil
	}
	if specWithoutRules(basePolicy) != specWithoutRules(freshPolicy) {
		return nil
	}
	text := string(mine)
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		before := permissions(basePolicy, d)
		after := permissions(freshPolicy, d)
		if len(without(before, after)) > 0 { // fresh removes a permission
			return nil
		}
		missing := without(after, before, permissions(myPolicy, d))
		var err error
		add := func(p *policy.Policy) {
			written := p.Spec.PolicyTypes
			policytext.SetRules(p, d, append(p.Rules(d), rulesByPeer(missing)...))
			if freshPolicy.Isolates(d) && !basePolicy.Isolates(d) { // the first rules imply it, as they do in fresh
				p.Spec.PolicyTypes = written
			}
		}
		if text, err = policytext.Update(text, key, add); err != nil {
			return nil
		}
	}
	if find([]byte(text), key) == nil { // the result is not valid
		return nil
	}
	return []byte(text)
}

// allowsAll reports whether mine selects the same workloads as fresh and allows at least as much.
func allowsAll(mine, fresh []byte, key *policy.Key) bool {
	if key == nil {
		return false
	}
	myPolicy := find(mine, *key)
	freshPolicy := find(fresh, *key)
	if myPolicy == nil || freshPolicy == nil || specWithoutRules(myPolicy) != specWithoutRules(freshPolicy) {
		return false
	}
	for _, d := range directions {
		if missing := without(permissions(freshPolicy, d), permissions(myPolicy, d)); len(missing) > 0 {
			return false
		}
	}
	return true
}

// documentOf returns the YAML document of a policy, or the whole text if the policy is not found.
func documentOf(text []byte, key *policy.Key) []byte {
	for _, d := range manifest.Split(text) {
		if key != nil && find(d.Text, *key) != nil {
			return bytes.TrimPrefix(d.Text, []byte("---\n"))
		}
	}
	return text
}

// specWithoutRules serializes the remaining fields of a policy, such as its selector, for comparison.
func specWithoutRules(p *policy.Policy) string {
	spec := p.Spec
	spec.Ingress = nil
	spec.Egress = nil
	text, err := json.Marshal(spec)
	if err != nil {
		panic(err) // strings and numbers always encode
	}
	return string(text)
}

// find returns one policy of text, or nil if it is missing or the text is invalid.
func find(text []byte, key policy.Key) *policy.Policy {
	list, err := policy.ParseAmong("generated", text)
	if err != nil {
		return nil
	}
	if i := slices.IndexFunc(list, func(p policy.Policy) bool { return p.Key() == key }); i >= 0 {
		return &list[i]
	}
	return nil
}

// rulesByPeer returns one rule for each peer of the permissions.
func rulesByPeer(list []reasons.Permission) (rules []policy.Rule) {
	ruleIndex := map[string]int{}
	allPorts := map[string]bool{}
	for _, x := range list {
		peer := reasons.Permission{Peer: x.Peer}.Key()
		i, known := ruleIndex[peer]
		if !known {
			i = len(rules)
			ruleIndex[peer] = i
			rules = append(rules, policy.Rule{})
			if x.Peer != nil {
				rules[i].Peers = []policy.Peer{*x.Peer}
			}
		}
		switch {
		case x.Port == nil:
			allPorts[peer] = true
			rules[i].Ports = nil
		case !allPorts[peer]:
			rules[i].Ports = append(rules[i].Ports, *x.Port)
		}
	}
	return rules
}
