package state

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A stand-in restricts traffic in place of an [Unreadable] document. It is evaluated like any active policy, but it is
// not in Policies.ByRef, so no change stores, replicates or lists it.

// standIn returns the stand-in of a document, if it is recognizable as an active policy.
func standIn(source string, doc []byte, s subject) (policy.Policy, bool) {
	if s.Kind == policy.KindAddressGroup {
		return groupStandIn(source, doc, s.Metadata.Name)
	}
	p, _, ok := policy.ParseClosed(source, doc)
	if !ok {
		p, _, ok = policy.ParseClosed(source, asNative(doc, s, false))
	}
	if !ok { // its selectors may be the cause
		p, _, ok = policy.ParseClosed(source, asNative(doc, s, true))
	}
	p.Name = strings.ToLower(s.Metadata.Name + "." + s.Kind + ".unreadable")
	word, _ := s.Metadata.Annotations[policy.WorkloadModeAnnotation].(string)
	if mode, err := policy.ParseMode(word); err == nil && p.Annotations == nil {
		p.Annotations = map[string]string{policy.WorkloadModeAnnotation: mode.String()} // asNative drops it
	}
	return p, ok && !p.Shadow
}

// groupStandIn returns an AddressGroup with only its CIDRs. It keeps its name, by which rules refer to it.
func groupStandIn(source string, doc []byte, name string) (policy.Policy, bool) {
	var d struct{ Spec struct{ CIDRs []string } }
	_ = yaml.Unmarshal(doc, &d) // a field of another type stays empty
	text := nativeText(policy.KindAddressGroup, map[string]any{"name": name}, map[string]any{"cidrs": d.Spec.CIDRs})
	p, _, ok := policy.ParseClosed(source, text)
	return p, ok
}

func nativeText(kind string, metadata, spec map[string]any) []byte {
	object := map[string]any{"apiVersion": "bulkhead.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}
	text, _ := yaml.Marshal(object) // the values come from YAML
	return text
}

// needs reports whether a stand-in should be added. It is not needed if the real policy is loaded. The stand-in of an
// AddressGroup is also omitted if any rule other than a Deny rule refers to it, because a stand-in must not allow traffic.
func (snap *Policies) needs(standIn *policy.Policy) bool {
	if _, loaded := snap.ByRef[PolicyRefOf(standIn)]; loaded {
		return false
	}
	if standIn.Kind != policy.KindAddressGroup {
		return true
	}
	isGroup := func(peer policy.Peer) bool { return peer.AddressGroup == standIn.Name }
	for _, p := range snap.Full.Policies() {
		for _, r := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
			if r.Action != policy.ActionDeny && slices.ContainsFunc(r.Peers, isGroup) {
				return false
			}
		}
	}
	return true
}

// asNative rewrites a document of an unknown kind as a Policy or GlobalPolicy. It adds an unknown field, so that
// [policy.ParseClosed] turns the result into a policy that allows nothing. If widen is set, the document's selectors are
// replaced by the matchLabels of s, which may select more workloads. asNative returns nil if the document does not look
// like a policy, or if the widened policy would select the whole cluster.
func asNative(doc []byte, s subject, widen bool) []byte {
	var d struct{ Spec map[string]any }
	_ = yaml.Unmarshal(doc, &d) // a field of another type stays empty
	spec := d.Spec
	labels := s.Spec.PodSelector.MatchLabels
	global := s.Metadata.Namespace == ""
	hasSelector := spec["podSelector"] != nil || (global && spec["namespaceSelector"] != nil)
	hasRules := spec["ingress"] != nil || spec["egress"] != nil
	recognizable := hasSelector || (widen && hasRules)
	switch {
	case !recognizable:
		return nil
	case widen && global && len(labels) == 0: // it would select the whole cluster
		return nil
	case widen:
		spec["podSelector"] = map[string]any{"matchLabels": labels}
		delete(spec, "namespaceSelector")
	case spec["podSelector"] == nil:
		spec["podSelector"] = map[string]any{}
	}
	kind := policy.KindGlobalPolicy
	metadata := map[string]any{"name": "unreadable"}
	if !global {
		kind = policy.KindPolicy
		metadata["namespace"] = s.Metadata.Namespace
	} else if spec["namespaceSelector"] == nil {
		spec["namespaceSelector"] = map[string]any{}
	}
	if spec["policyTypes"] == nil && onlyDenies(doc) {
		spec["isolate"] = false // as for a native policy that only denies
	}
	spec["unreadable"] = true
	return nativeText(kind, metadata, spec)
}

// onlyDenies reports whether a document has rules, and all of them are Deny rules.
func onlyDenies(doc []byte) bool {
	type rule struct{ Action string }
	var d struct {
		Spec struct{ Ingress, Egress []rule }
	}
	_ = yaml.Unmarshal(doc, &d) // a field of another type stays empty
	rules := slices.Concat(d.Spec.Ingress, d.Spec.Egress)
	return len(rules) > 0 && !slices.ContainsFunc(rules, func(r rule) bool { return r.Action != "Deny" })
}

// WithStandIns returns the policies plus the stand-ins of the unreadable records whose policy is not loaded.
func (snap *Policies) WithStandIns(records []Unreadable) (*Policies, error) {
	var policies, groups []policy.Policy
	for _, u := range records {
		ref, _ := ParsePolicyRef(u.Key) // the key of a file gives the zero value
		if _, loaded := snap.ByRef[ref]; loaded {
			continue
		}
		for _, p := range u.standIns {
			if p.Kind == policy.KindAddressGroup {
				groups = append(groups, p)
			} else {
				policies = append(policies, p)
			}
		}
	}
	next := *snap
	// Groups come last, because needs must see the rules of the other stand-ins. An invalid stand-in is skipped silently,
	// because its record is reported as unreadable anyway.
	for _, p := range slices.Concat(policies, groups) {
		if full, err := next.Full.With(p); err == nil && next.needs(&p) {
			next.Full = full
		}
	}
	return next.At(snap.Time)
}

// WithoutStandIns returns the policies without the stand-ins of some records.
func (snap *Policies) WithoutStandIns(records []Unreadable) (*Policies, error) {
	if len(records) == 0 {
		return snap, nil
	}
	next := *snap
	for _, u := range records {
		for _, p := range u.standIns {
			if _, replaced := snap.ByRef[PolicyRefOf(&p)]; !replaced {
				next.Full = next.Full.Without(p.Key())
			}
		}
	}
	return next.At(snap.Time)
}
