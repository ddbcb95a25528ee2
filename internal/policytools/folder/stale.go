package folder

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Lacking returns the edits that give the files the rules, stricter modes and closed nodes that only the active versions
// of their policies have. Applying the files without these edits would revert them. It omits what commands have removed from the
// files; see [Snapshot.NoteRemovals].
func Lacking(dir string, folder *api.Folder, list []api.Policy, now time.Time) (edits []api.PolicyText, err error) {
	parsed, err := patch.ParseFolder(folder)
	if err != nil {
		return nil, err
	}
	active := byKey(list)
	removed, _ := readRemovals(dir, active)

	for _, file := range parsed.Policies {
		live, _ := policytext.Parse(active[file.Key()].YAML) // an invalid policy has nothing worth keeping
		if live == nil || file.Shadow {
			continue
		}
		versions := []*policy.Policy{&file}
		for _, text := range removed[file.Key()].Texts {
			if former, _ := policytext.Parse(text); former != nil {
				versions = append(versions, former)
			}
		}
		if missing := lacking(live, now, versions...); missing.size() > 0 {
			after, err := takeOver(file.Text, live, missing)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file.Source, err)
			}
			edits = append(edits, api.PolicyText{PolicyName: api.PolicyName(file.Key()), Before: file.Text, After: after})
		}
	}
	return edits, nil
}

// Ahead returns a function that reports whether the files may have a rule for a service that the active policies lack. It
// is nil if they have no such rule.
func Ahead(folder *api.Folder, list []api.Policy, now time.Time) (func(service string) bool, error) {
	parsed, err := patch.ParseFolder(folder)
	if err != nil {
		return nil, err
	}
	active := byKey(list)

	services, namespaces := map[string]bool{}, map[string]bool{}
	for _, file := range parsed.Policies {
		row := active[file.Key()]
		switch live, _ := policytext.Parse(row.YAML); {
		case file.Shadow:
		case live == nil && policytext.IsSeparate(&file): // it is deleted with its last rule
			namespaces[file.Namespace] = true
		case live != nil && len(lacking(&file, now, live).rules) > 0:
			for _, service := range servicesOf(row) {
				services[service] = true
			}
		}
	}
	if len(services)+len(namespaces) == 0 {
		return nil, nil
	}
	return func(service string) bool {
		namespace, _, _ := strings.Cut(service, "/")
		return services[service] || namespaces[namespace]
	}, nil
}

func isExpired(r policy.Rule, now time.Time) bool {
	return !r.Expires.IsZero() && !r.Expires.After(now)
}

// parts are some of the rules of a policy, its mode, allowNode: false, and its list of lookups.
type parts struct {
	rules   map[policy.Direction][]policy.Rule
	mode    bool
	noNode  bool
	lookups bool
}

func (p parts) size() (n int) {
	for _, rules := range p.rules {
		n += len(policytext.Parts(rules...))
	}
	if p.mode {
		n++
	}
	if p.noNode {
		n++
	}
	if p.lookups {
		n++
	}
	return n
}

// lacking returns the parts of a policy that none of its other versions has. Expired rules and a lower mode do not count.
func lacking(p *policy.Policy, now time.Time, versions ...*policy.Policy) parts {
	expired := func(r policy.Rule) bool { return isExpired(r, now) }
	out := parts{rules: map[policy.Direction][]policy.Rule{}}
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		var known []policy.Rule
		for _, v := range versions {
			known = append(known, v.Rules(d)...)
		}
		if rules := policytext.Without(policytext.Minus(p.Rules(d), known), expired); len(rules) > 0 {
			out.rules[d] = rules
		}
	}
	out.mode = !slices.ContainsFunc(versions, func(v *policy.Policy) bool { return v.WorkloadMode() >= p.WorkloadMode() })
	out.noNode = p.Spec.NoNode && !slices.ContainsFunc(versions, func(v *policy.Policy) bool { return v.Spec.NoNode })
	out.lookups = p.Spec.Lookups != nil && !slices.ContainsFunc(versions, func(v *policy.Policy) bool { return v.Spec.Lookups != nil })
	return out
}

// takeOver returns the text of a policy with some parts of its live version.
func takeOver(text string, live *policy.Policy, missing parts) (string, error) {
	p, err := policytext.Parse(text) // with its comments
	if p == nil || err != nil {
		return text, err
	}
	if missing.mode {
		policytext.AnnotateMode(p, live.WorkloadMode())
	}
	p.Spec.NoNode = p.Spec.NoNode || missing.noNode
	if missing.lookups {
		p.Spec.Lookups = live.Spec.Lookups
	}
	for d, rules := range missing.rules {
		policytext.SetRules(p, d, slices.Concat(p.Rules(d), rules))
	}

	table := reasons.Of(p)
	table.Merge(reasons.Of(live))
	table.Annotate(p)
	return policytext.Rewrite(text, *p)
}
