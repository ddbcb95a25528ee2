package sequence

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// source is a version of an object that exists before or after the change.
type source struct {
	*object
	index int
}

func (s source) version() version { return s.versions[s.index] }

// addInterims adds the intermediate versions that are worth trying:
//
//   - With its old and new rules, a policy can swap rules with another.
//   - With the rules of the other changed policies of its pods, it can be the first or the last to isolate them.
//   - Without isolating, a native policy can precede or outlast all others.
func (o *object) addInterims() {
	if o.expanded {
		return
	}
	o.expanded = true

	for _, shell := range []source{{o, after}, {o, before}} {
		p := shell.version().policy
		if p == nil || p.Annotations[sign.Annotation] != "" { // nodes would reject another version of a signed policy
			continue
		}
		own := []source{shell}
		if other := (source{o, after - shell.index}); other.version().policy != nil {
			own = append(own, other)
		}

		for _, sources := range [][]source{own, slices.Concat(own, shell.lenders())} {
			if len(sources) > 1 {
				o.addInterim(sources, isolated(shell))
				o.addInterim(sources, isolated(sources...))
			}
		}
		if p.Native() {
			o.addInterim(own, nil)
		}
	}
}

// lenders returns the versions of other policies that select all pods of this one, and whose rules it can express.
func (s source) lenders() (out []source) {
	pods := s.version().selects
	if len(pods) == 0 {
		return nil
	}
	for _, o := range pods[0].objects {
		compatible := o.name.Kind == s.name.Kind || o.name.Kind == policy.KindNetworkPolicy && s.name.Kind == policy.KindPolicy
		for _, lender := range []source{{o, after}, {o, before}} {
			omits := func(pod *subject) bool { return !slices.Contains(lender.version().selects, pod) }
			if o != s.object && compatible && !slices.ContainsFunc(pods, omits) {
				out = append(out, lender)
			}
		}
	}
	return out
}

var policyTypes = map[policy.Direction]string{policy.Egress: "Egress", policy.Ingress: "Ingress"}

// isolated returns the policy types that any of the sources isolates.
func isolated(sources ...source) (types []string) {
	for _, d := range directions {
		if slices.ContainsFunc(sources, func(s source) bool { return s.version().policy.Isolates(d) }) {
			types = append(types, policyTypes[d])
		}
	}
	return types
}

// addInterim adds one version, unless it is invalid or known. It is built from the texts, exactly as its writer will.
func (o *object) addInterim(sources []source, isolates []string) {
	interim := &api.Interim{Isolates: isolates}
	for _, s := range sources {
		interim.Sources = append(interim.Sources, api.PolicyVersion{Policy: s.name, Before: s.index == before})
	}
	if slices.ContainsFunc(o.versions, func(v version) bool { return reflect.DeepEqual(v.interim, interim) }) {
		return
	}

	documents := make([]map[string]any, len(sources))
	specs := make([]map[string]any, len(sources))
	for i, s := range sources {
		if yaml.Unmarshal([]byte(s.version().policy.Text), &documents[i]) != nil || documents[i] == nil {
			return
		}
		specs[i], _ = documents[i]["spec"].(map[string]any)
	}
	documents[0]["spec"] = InterimSpec(o.name.Kind, specs, isolates)

	text, _ := json.Marshal(documents[0]) // it was decoded as JSON
	parsed, err := policy.Parse(o.name.Name, text)
	if err == nil {
		_, err = policy.NewSet(parsed...)
	}
	if err == nil && len(parsed) == 1 && parsed[0].Key() == policy.Key(o.name) {
		o.versions = append(o.versions, version{policy: &parsed[0], interim: interim})
	}
}

// InterimSpec returns the spec of an [api.Interim], given those of its sources as decoded JSON.
func InterimSpec(kind string, sources []map[string]any, isolates []string) map[string]any {
	lists := map[string][]any{}
	var names []any
	for _, spec := range sources {
		types, _ := spec["policyTypes"].([]any)
		for d, policyType := range policyTypes {
			if len(types) == 0 || slices.Contains(types, any(policyType)) { // otherwise these rules are ignored
				lists[d.String()] = append(lists[d.String()], unnamed(spec[d.String()])...)
			}
		}
		lists["cidrs"] = append(lists["cidrs"], unnamed(spec["cidrs"])...)
		lookups, _ := spec["lookups"].(map[string]any)
		names = append(names, unnamed(lookups["names"])...)
	}

	out := map[string]any{}
	maps.Copy(out, sources[0])
	for _, field := range []string{"ingress", "egress", "cidrs", "policyTypes", "isolate"} {
		delete(out, field)
		if len(lists[field]) > 0 {
			out[field] = distinct(lists[field])
		}
	}
	if out["lookups"] != nil && len(names) > 0 {
		out["lookups"] = map[string]any{"names": distinct(names)}
	}

	switch {
	case len(isolates) > 0:
		out["policyTypes"] = isolates
	case kind == policy.KindPolicy || kind == policy.KindGlobalPolicy:
		out["isolate"] = false
	}
	return out
}

// unnamed returns the items of a JSON list. Rules lose their names, which must be unique in a policy.
func unnamed(list any) []any {
	items, _ := list.([]any)
	items = slices.Clone(items)
	for i, item := range items {
		if rule, isRule := item.(map[string]any); isRule {
			rule = maps.Clone(rule)
			delete(rule, "name")
			items[i] = rule
		}
	}
	return items
}

func distinct(items []any) []any {
	seen := map[string]bool{}
	return slices.DeleteFunc(items, func(item any) bool {
		text, _ := json.Marshal(item) // it was decoded as JSON
		repeated := seen[string(text)]
		seen[string(text)] = true
		return repeated
	})
}
