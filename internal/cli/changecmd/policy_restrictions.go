package changecmd

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file handles the restrictions that protect has written into a service's own policy; see [permit.Restriction].

// restricted is a stored, active policy that has a restriction besides its rules.
type restricted struct {
	row     api.Policy
	parsed  *policy.Policy
	service string // without its namespace
}

func restrictedAmong(all []api.Policy) (out []restricted) {
	for _, row := range all {
		isStored := row.Source == state.SourceAPI || row.Source == state.SourceKubernetes
		namesField := func(r permit.Restriction) bool { return strings.Contains(row.YAML, r.Field) } // saves parsing the others
		if !isStored || row.Kind != policy.KindPolicy || row.Mode != policy.ModeEnforce || !slices.ContainsFunc(permit.Restrictions, namesField) {
			continue
		}
		p, _ := policytext.Parse(row.YAML) // an invalid policy has nothing worth keeping
		if p == nil || p.Spec.NoIsolation {
			continue
		}

		p.Namespace = row.Namespace
		x := restricted{row: row, parsed: p, service: row.Name}
		if len(row.Selects) == 1 {
			_, x.service, _ = strings.Cut(row.Selects[0], "/")
		}
		out = append(out, x)
	}
	return out
}

// keepRestrictions adds a separate policy to a request for each restriction that protect has written and that its files
// would remove. A field that a user wrote is the user's to remove, and only the policy history tells the two apart.
func (a *app) keepRestrictions(ctx context.Context, r *api.ApplyRequest) error {
	all, _ := a.RawClient().Policies(ctx) // the request reports why the daemon does not answer
	candidates := restrictedAmong(all)
	if len(candidates) == 0 {
		return nil
	}
	files := map[policy.Key]*policy.Policy{}
	for _, p := range a.PoliciesIn(r.Files) {
		if !p.Shadow {
			files[p.Key()] = &p
		}
	}
	isTaken := func(key policy.Key) bool {
		hasKey := func(p api.Policy) bool { return key == policy.Key{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name} }
		return files[key] != nil || slices.ContainsFunc(all, hasKey)
	}

	for _, x := range candidates {
		file := files[x.parsed.Key()]
		if file == nil && x.parsed.Spec.Lookups != nil {
			if err := replaceList(r, x, files, all); err != nil {
				return err
			}
		}
		for _, restriction := range permit.Restrictions {
			if file == nil || !restriction.In(x.parsed) || restriction.In(file) {
				continue
			}
			if file.Annotations[restriction.Mark] != "" { // the file is a copy from which the user has removed it
				continue
			}
			step, err := a.restrictingStep(ctx, x, restriction)
			if err != nil {
				return err
			}
			if step == nil {
				continue
			}

			p := restriction.Separate(x.service, x.parsed, file, *step)
			if own := files[p.Key()]; own != nil && restriction.In(own) { // the files have moved it themselves
				continue
			}
			p.Name = policytext.FreeName(p.Key(), isTaken)
			text, err := policy.Marshal(p)
			if err != nil {
				return err
			}
			files[p.Key()] = &p
			r.Files = append(r.Files, change.FileOf(api.PolicyText{PolicyName: api.PolicyName(p.Key()), After: string(text)}))
			a.Warn("protect has written %s into %s, whose file lacks that field, so this change moves it to %s; to end that restriction afterwards: %s",
				restriction.Field, x.parsed.Key(), p.Key(), command.Delete(p.Namespace+"/"+p.Name))
		}
	}
	return nil
}

// replaceList takes the list out of a policy if a request has a file for SERVICE-lookups, as "policy get" prints it. Lists
// add up, so that file could otherwise remove no name.
func replaceList(r *api.ApplyRequest, x restricted, files map[policy.Key]*policy.Policy, all []api.Policy) error {
	list := permit.ListIn(x.service, x.parsed)
	isStored := slices.ContainsFunc(all, func(p api.Policy) bool { return p.Namespace == list.Namespace && p.Name == list.Name })
	file := files[list.Key()]
	if isStored || !permit.IsLookupPolicy(file) || !policytext.SameSubject(x.parsed, file) || r.Prune {
		return nil
	}

	text, err := permit.WithoutList(x.parsed)
	r.Files = append(r.Files, change.FileOf(api.PolicyText{PolicyName: api.PolicyName(x.parsed.Key()), After: text}))
	return err
}

// restrictingStep returns the change in which protect gave a policy a restriction. It returns nil if there is no record of
// such a change, or if a file has had the restriction since.
func (a *app) restrictingStep(ctx context.Context, x restricted, restriction permit.Restriction) (*permit.RestrictingStep, error) {
	newestFirst, err := a.RawClient().History(ctx, 0)
	if err != nil {
		return nil, err
	}
	has := func(text string) bool {
		p, _ := policytext.Parse(text) // the policy history may have lost it
		return p != nil && restriction.In(p)
	}

	for _, row := range newestFirst {
		if row.Changed == 0 || row.Removed+len(row.Files) == 0 {
			continue
		}
		g, err := a.RawClient().Generation(ctx, row.Number)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(g.Changes, func(c api.GenerationChange) bool { return c.Name == x.parsed.Key().String() })
		if i < 0 {
			continue
		}
		if after := g.Changes[i].After; after != "" && !has(after) { // the history of Kubernetes objects has only former texts
			continue
		}

		for _, c := range g.Changes {
			shadow := removedShadow(c)
			if shadow != nil && restriction.IsTriedBy(x.service, x.parsed, shadow) && !has(g.Changes[i].Before) {
				before, _ := policytext.Parse(g.Changes[i].Before) // the policy history may have lost it
				return &permit.RestrictingStep{Shadow: shadow, Before: before}, nil
			}
		}
		if len(row.Files) > 0 && !strings.HasPrefix(g.Message, rollout.Signature) {
			return nil, nil
		}
	}

	if x.parsed.Annotations[restriction.Mark] != "" {
		return &permit.RestrictingStep{}, nil
	}
	return nil, nil
}

// removedShadow returns the shadow that a change has removed, or nil.
func removedShadow(c api.GenerationChange) *policy.Policy {
	if c.What != "removed" {
		return nil
	}
	p, _ := policytext.Parse(c.Before) // the policy history may have lost it
	if p == nil {
		return nil
	}

	// On a host, the text of a shadow need not say that it is one.
	storedAsShadow := c.Name == state.PolicyRef{Key: p.Key(), Shadow: true}.String()
	if !p.Shadow && !storedAsShadow {
		return nil
	}
	return p
}

// storedListName returns SERVICE-lookups with the stored name of its service, such as default/shop-db-lookups for
// shop/db-lookups. It returns the name of a policy, and any other name, unchanged.
func (a *app) storedListName(ctx context.Context, all []api.Policy, name string) string {
	service, isList := strings.CutSuffix(name, permit.LookupPolicySuffix)
	if !isList || slices.ContainsFunc(all, func(p api.Policy) bool { return hasName(p, name) }) {
		return name
	}
	if _, err := a.FindServices(ctx, name); err == nil { // a service has that name itself
		return name
	}
	if m, err := a.FindServices(ctx, service); err == nil && len(m.Services) == 1 {
		return m.Services[0].Service.String() + permit.LookupPolicySuffix
	}
	return name
}

// findList returns the policy that has the list which SERVICE-lookups stands for, and that list as a row of its own. It
// returns nil if a policy has the name, or if no list does.
func findList(all []api.Policy, name string) (*restricted, api.Policy) {
	if slices.ContainsFunc(all, func(p api.Policy) bool { return hasName(p, name) }) {
		return nil, api.Policy{}
	}
	var owners []restricted
	var row api.Policy
	for _, x := range restrictedAmong(all) {
		if x.parsed.Spec.Lookups == nil || len(x.row.Selects) > 1 {
			continue
		}
		list := permit.ListIn(x.service, x.parsed)
		own := x.row
		own.Name = list.Name
		text, err := policy.Marshal(list)
		if err != nil || !hasName(own, name) {
			continue
		}

		own.YAML = string(text)
		own.Types, own.Stats, own.Expires, own.Expired = []string{}, nil, nil, nil
		row = own
		owners = append(owners, x)
	}
	if len(owners) != 1 { // a name without a namespace may be ambiguous
		return nil, api.Policy{}
	}
	return &owners[0], row
}

// deleteLists turns a deletion into edits, which also remove the lists of some policies.
func deleteLists(r *api.ApplyRequest, all []api.Policy, owners []restricted) error {
	for _, name := range r.Names {
		edit := api.PolicyText{PolicyName: name}
		for _, p := range all {
			if p.Mode != policy.ModeShadow && name == (api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}) {
				edit.Before = p.YAML
			}
		}
		r.Edits = append(r.Edits, edit)
	}
	for _, x := range owners {
		name := api.PolicyName(x.parsed.Key())
		if slices.ContainsFunc(r.Edits, func(e api.PolicyText) bool { return e.PolicyName == name }) {
			continue
		}
		text, err := permit.WithoutList(x.parsed)
		if err != nil {
			return err
		}
		r.Edits = append(r.Edits, api.PolicyText{PolicyName: name, Before: x.row.YAML, After: text})
	}
	r.Do, r.Names = api.DoApply, nil
	return nil
}
