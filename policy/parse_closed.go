package policy

import (
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// ParseClosed parses one policy that an API server has accepted, and fails closed on fields and
// values that only a newer server supports. An Allow rule that cannot be parsed is omitted. A Deny
// or Pass rule that cannot be parsed denies all peers, unless its only invalid parts are peers or
// ports that match nothing. If the spec itself has an unknown field, all Allow rules are omitted.
//
// parseErr is the error from [Parse], or nil if the whole policy is valid. ok is false if the selected
// workloads cannot be determined.
func ParseClosed(name string, data []byte) (p Policy, parseErr error, ok bool) {
	list, parseErr := Parse(name, data)
	if parseErr == nil && len(list) == 1 {
		return list[0], nil, true
	}
	if parseErr == nil {
		parseErr = fmt.Errorf("%s: contains %d policies, want one", name, len(list))
	}
	c := partialPolicy{name: name}
	if yaml.Unmarshal(data, &c.doc) != nil {
		return Policy{}, parseErr, false
	}
	removeGrants(c.doc)
	removeInvalidWorkloadMode(c.doc)
	spec, isMap := c.doc["spec"].(map[string]any)
	if !isMap || !c.subject(spec) {
		return Policy{}, parseErr, false
	}
	for key, value := range spec {
		if key == "ingress" || key == "egress" || c.spec[key] != nil {
			continue // rules are added below, and c.subject has already added some fields
		}
		added := c.try(key, value)
		if !added {
			c.unknown = true
		}
	}
	for _, dir := range []string{"ingress", "egress"} {
		rules, _ := spec[dir].([]any)
		for _, r := range rules {
			c.rule(dir, r)
		}
	}
	if c.deniesAll {
		parseErr = fmt.Errorf("%w; a Deny or Pass rule that cannot be read denies all peers", parseErr)
	}
	c.last.Text = string(data)
	return c.last, parseErr, true
}

// partialPolicy assembles a policy from the valid parts of a document.
type partialPolicy struct {
	name    string
	doc     map[string]any
	spec    map[string]any // the valid part of the spec so far
	last    Policy         // the policy that was parsed from spec
	unknown bool           // a field of the spec cannot be read

	deniesAll bool // a rule was replaced with a denial of all peers
}

// accept reports whether spec can be parsed, and if so makes it the current result.
func (c *partialPolicy) accept(spec map[string]any) bool {
	doc := map[string]any{"apiVersion": c.doc["apiVersion"], "kind": c.doc["kind"], "metadata": c.doc["metadata"], "spec": spec}
	text, err := yaml.Marshal(doc)
	if err != nil {
		return false
	}
	list, err := Parse(c.name, text)
	if err != nil || len(list) != 1 {
		return false
	}
	c.spec = spec
	c.last = list[0]
	return true
}

// try adds a field to the spec if the result can be parsed, and reports whether it did.
func (c *partialPolicy) try(key string, value any) bool {
	next := maps.Clone(c.spec)
	next[key] = value
	return c.accept(next)
}

// subject initializes the spec with the selected workloads and the isolated directions. It returns
// false if they cannot be parsed.
func (c *partialPolicy) subject(spec map[string]any) bool {
	switch c.doc["kind"] {
	case KindClusterNetworkPolicy:
		return c.accept(map[string]any{"tier": spec["tier"], "priority": spec["priority"], "subject": spec["subject"]})
	case KindAdminNetworkPolicy:
		return c.accept(map[string]any{"priority": spec["priority"], "subject": spec["subject"]})
	case KindBaselineAdminNetworkPolicy:
		return c.accept(map[string]any{"subject": spec["subject"]})
	}
	trySubject := func(key string, value any) bool {
		subject := map[string]any{"podSelector": spec["podSelector"], key: value}
		if c.doc["kind"] == KindGlobalPolicy {
			subject["namespaceSelector"] = spec["namespaceSelector"]
		}
		return c.accept(subject)
	}
	if spec["policyTypes"] != nil && trySubject("policyTypes", spec["policyTypes"]) {
		return true
	}
	if spec["isolate"] == false && trySubject("isolate", false) {
		return true
	}
	// Isolate the directions that Kubernetes defaults to, or both if policyTypes cannot be read.
	types := []string{"Ingress"}
	if egress, _ := spec["egress"].([]any); len(egress) > 0 || spec["policyTypes"] != nil {
		types = append(types, "Egress")
	}
	return trySubject("policyTypes", types)
}

// rule adds a rule. If the rule cannot be parsed, it is omitted or replaced with one that is at least as restrictive.
func (c *partialPolicy) rule(dir string, r any) {
	fields, _ := r.(map[string]any)
	allows := slices.Contains([]any{nil, "Allow", "Accept"}, fields["action"])
	if c.unknown && allows { // the unknown field of the spec might restrict the rule
		return
	}
	if c.tryRule(dir, r) {
		return
	}
	if fields != nil {
		remaining := pruned(fields, allows)
		matchesNothing := remaining == nil
		if matchesNothing || c.tryRule(dir, remaining) {
			return
		}
	}
	if allows {
		return
	}
	added := c.tryRule(dir, c.denial(dir))
	c.deniesAll = c.deniesAll || added
}

// tryRule is like try for one more rule of a direction.
func (c *partialPolicy) tryRule(dir string, r any) bool {
	rules, _ := c.spec[dir].([]any)
	return c.try(dir, append(slices.Clip(rules), r))
}

// denial returns a rule that denies all peers.
func (c *partialPolicy) denial(dir string) any {
	if c.spec["subject"] == nil { // only the kinds with a subject require a list of peers
		return map[string]any{"action": "Deny"}
	}
	all := []any{map[string]any{"namespaces": map[string]any{}}}
	if dir == "ingress" {
		return map[string]any{"action": "Deny", "from": all}
	}
	return map[string]any{"action": "Deny", "to": append(all, map[string]any{"networks": []any{"0.0.0.0/0", "::/0"}})}
}
