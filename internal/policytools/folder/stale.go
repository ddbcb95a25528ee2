package folder

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Policies returns the policies in the result of [Read].
func Policies(read *api.Folder) (out []policy.Policy) {
	for _, f := range read.Files {
		list, _ := policy.ParseAmong(f.Name, []byte(f.Data)) // Read has validated it
		for _, p := range list {
			if p.Namespace == policy.DefaultNamespace && policytext.OmitsNamespace(p.Text) {
				p.Namespace = cmp.Or(read.Namespace, p.Namespace)
			}
			out = append(out, p)
		}
	}
	return out
}

// Lacking returns the edits that give the files the rules and stricter modes that only the active versions of their
// policies have. Applying the files without these edits would revert them.
func Lacking(folder *api.Folder, active []api.Policy, now time.Time) (edits []api.PolicyText, err error) {
	texts := map[policy.Key]string{}
	for _, p := range active {
		if p.Mode != policy.ModeShadow {
			texts[policy.Key{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}] = p.YAML
		}
	}

	for _, file := range Policies(folder) {
		live, _ := policytext.Parse(texts[file.Key()]) // an invalid policy has nothing worth keeping
		if live == nil || file.Shadow {
			continue
		}
		after, err := takeOver(file, live, now)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file.Source, err)
		}
		if after != file.Text {
			edits = append(edits, api.PolicyText{PolicyName: api.PolicyName(file.Key()), Before: file.Text, After: after})
		}
	}
	return edits, nil
}

// takeOver returns the text of a policy with what it lacks of its live version.
func takeOver(file policy.Policy, live *policy.Policy, now time.Time) (string, error) {
	p, err := policytext.Parse(file.Text) // with its comments
	if p == nil || err != nil {
		return file.Text, err
	}

	lacks := live.WorkloadMode() > p.WorkloadMode()
	if lacks {
		policytext.AnnotateMode(p, live.WorkloadMode())
	}
	expired := func(r policy.Rule) bool { return !r.Expires.IsZero() && !r.Expires.After(now) }
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		if rules := policytext.Without(policytext.Minus(live.Rules(d), p.Rules(d)), expired); len(rules) > 0 {
			policytext.SetRules(p, d, slices.Concat(p.Rules(d), rules))
			lacks = true
		}
	}
	if !lacks {
		return file.Text, nil
	}

	table := reasons.Of(p)
	table.Merge(reasons.Of(live))
	table.Annotate(p)
	return policytext.Rewrite(file.Text, *p)
}
