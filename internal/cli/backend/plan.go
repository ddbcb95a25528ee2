package backend

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// plan is a request, translated into changes of API objects.
type plan struct {
	puts    []*document
	deletes []*object // live objects
	labels  []api.ModeLabel
	only    bool // the preview evaluates only the objects in puts, as if all others were deleted

	// overrides are the services whose mode was set by command. Such a mode would override the labels, so the plan removes it.
	overrides []string
	replaced  []api.ModeLabel // changes of the replaced modes that Namespaces record; see replaced_modes.go
	warnings  []string
	undo      *reversal       // nil for other requests
	order     *api.WriteOrder // see [Cluster.planOrder]
	decisions *api.Decisions  // for a preview: the one about an alert, which may end a quarantine
}

// plan translates a request. It returns nil for a request that the daemons handle themselves: the emergency switch,
// signed orders, and changes to policies that they store.
func (b *Cluster) plan(ctx context.Context, r api.ApplyRequest) (*plan, error) {
	if isEmergency(r) || slices.ContainsFunc(r.Files, hasOrders) {
		return nil, nil
	}
	const isPreview = true // plans serve previews too, so the fields of a preview are accepted
	if err := change.Check(&r, isPreview); err != nil {
		return nil, err
	}
	if r.Do == api.DoLift || r.Do == api.DoMerge {
		return nil, nil
	}
	if r.Do == api.DoUndo {
		return b.planUndo(ctx, r)
	}
	if r.Do == api.DoRollback {
		return b.planRollback(ctx, r)
	}
	// The versions of the edits are checked against the live objects when the plan is applied.
	files, deleted := change.ExpandEdits(r.Edits)
	r.Files = slices.Concat(r.Files, files)
	r.Names = slices.Concat(r.Names, deleted)
	r.Edits = nil

	docs, err := b.parse(r.Files)
	if err != nil {
		return nil, err
	}
	names := slices.Clone(r.Names)
	for _, d := range docs {
		names = append(names, d.name())
	}
	if len(names) == 0 {
		names = r.Shadows
	}
	var known []api.Policy
	if r.Do == api.DoPromote { // a promotion needs the evidence of all nodes
		if known, err = b.daemon.Policies(api.WithScope(ctx, api.Scope{Node: api.AllNodes})); err != nil {
			return nil, err
		}
	} else if len(names) > 0 {
		known, _ = b.daemon.Policies(ctx) // objects must also be writable while no daemon answers
	}
	stored, err := storedByNodes(names, known)
	if err != nil {
		return nil, err
	}
	if stored {
		return nil, nil
	}
	p, err := b.planObjects(ctx, r, docs, change.Options{Preview: true, NamedShadows: true, Prune: change.LikeGiven})
	if err != nil {
		return nil, err
	}
	if r.Do == api.DoPromote {
		return p, checkEvidence(r, known)
	}
	if err := b.planModes(ctx, p, r); err != nil {
		return nil, err
	}
	for _, l := range r.ModeLabels {
		if err := b.planServiceModes(ctx, p, l); err != nil {
			return nil, err
		}
	}
	b.planLimits(ctx, p)
	return p, nil
}

// planObjects plans the policies of a request against the live objects.
func (b *Cluster) planObjects(ctx context.Context, r api.ApplyRequest, docs []*document, o change.Options) (p *plan, err error) {
	p = &plan{labels: slices.Clone(r.ModeLabels), only: r.Kubernetes && r.Prune}
	r.Kubernetes = true
	r.Prune = r.Prune && !p.only
	if r.Files, err = filesOf(docs); err != nil {
		return nil, err
	}
	live, err := b.load(ctx, &r, docs)
	if err != nil {
		return nil, err
	}
	existing := withoutRules(live)
	given, wanted, err := change.EditPolicies(existing, &r, o)
	if err != nil {
		return nil, err
	}
	if r.Do == api.DoApply {
		for i := range given {
			p.puts = append(p.puts, docs[i].as(&given[i]))
		}
	}
	for _, x := range state.DiffPolicies(existing, wanted) {
		_, staysActive := wanted[state.PolicyRef{Key: x.Key}]
		_, staysShadow := wanted[state.PolicyRef{Key: x.Key, Shadow: true}]
		if !staysActive && !staysShadow {
			p.deletes = append(p.deletes, live[x.Key])
		}
		if r.Do == api.DoPromote && x.After == nil {
			p.puts = append(p.puts, generated(live[x.Key].promoted()))
		}
	}
	return p, nil
}

// load reads the objects that the plan of a request depends on. A plain apply needs none.
func (b *Cluster) load(ctx context.Context, r *api.ApplyRequest, docs []*document) (map[policy.Key]*object, error) {
	names := slices.Concat(r.Names, r.Shadows)
	listed := map[string]bool{}
	live := map[policy.Key]*object{}
	for _, d := range docs {
		if r.Do == api.DoDelete || r.Shadow || d.isShadow() {
			names = append(names, d.name())
		}
		if !r.Prune || listed[d.collection()] {
			continue
		}
		list, err := b.list(ctx, d.object)
		if err != nil {
			return nil, err
		}
		listed[d.collection()] = true
		for _, o := range list {
			live[policy.Key(o.name())] = o
		}
	}
	if r.Do == api.DoDelete { // a deletion includes the shadows
		for _, name := range slices.Clone(names) {
			name.Name += policy.ShadowSuffix
			names = append(names, name)
		}
	}
	for _, name := range names {
		o, err := b.find(ctx, name)
		if err != nil {
			return nil, err
		}
		if o != nil {
			live[policy.Key(name)] = o
		}
	}
	return live, nil
}

// withoutRules returns the objects as policies that have only a name. Their rules are not parsed, so that invalid objects
// can be changed too. The plan does not need the rules: a daemon evaluates the preview, and the API server reports which
// writes change nothing.
func withoutRules(live map[policy.Key]*object) map[state.PolicyRef]state.Policy {
	policies := map[state.PolicyRef]state.Policy{}
	for key, o := range live {
		p := policy.Policy{Kind: key.Kind, Namespace: key.Namespace, Name: key.Name, Shadow: o.isShadow()}
		policies[state.PolicyRefOf(&p)] = state.Policy{Policy: p, From: state.SourceKubernetes}
	}
	return policies
}

// checkEvidence returns an error unless the evidence of the nodes supports a promotion.
func checkEvidence(r api.ApplyRequest, known []api.Policy) error {
	if r.After > 0 {
		return api.Errorf(api.BadRequest,
			"daemons cannot write to the Kubernetes API, so they cannot promote its shadows later; omit --after")
	}
	if r.Now {
		return nil
	}
	for _, name := range r.Names {
		i := slices.IndexFunc(known, func(p api.Policy) bool { return nameOf(p) == name })
		if i < 0 || known[i].Shadow == nil {
			return api.Errorf(api.Conflict, "%s has no evidence; to promote it anyway, use --now", describe(name))
		}
		if missing := known[i].Shadow.Missing; len(missing) > 0 {
			return api.Errorf(api.Conflict, "%s is not ready: %s; to promote it anyway, use --now",
				describe(name), strings.Join(missing, "; "))
		}
	}
	return nil
}

// hasOrders reports whether a file has signed orders, or cannot be checked for them.
func hasOrders(f api.File) bool {
	_, orders, err := sign.Orders([]byte(f.Data))
	return len(orders) > 0 || err != nil
}

// storedByNodes reports whether the daemons store all of the named policies themselves. A mix is an error, because no
// change spans both stores atomically.
func storedByNodes(names []api.PolicyName, known []api.Policy) (bool, error) {
	stored := map[api.PolicyName]bool{}
	for _, p := range known {
		if p.Source != state.SourceKubernetes {
			stored[nameOf(p)] = true
		}
	}
	i := slices.IndexFunc(names, func(n api.PolicyName) bool { return stored[n] })
	if i >= 0 && slices.ContainsFunc(names, func(n api.PolicyName) bool { return !stored[n] }) {
		return false, api.Errorf(api.Conflict, "%s is stored by the nodes, unlike other policies of this change; "+
			"change it separately, or move it to the Kubernetes API first: kubectl bulkhead export --help", describe(names[i]))
	}
	return i >= 0, nil
}

func nameOf(p api.Policy) api.PolicyName {
	return api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}
}

func describe(n api.PolicyName) string { return policy.Key(n).String() }

// request returns the request for a daemon's preview.
func (p *plan) request() (api.ApplyRequest, error) {
	files, err := filesOf(p.puts)
	r := api.ApplyRequest{Kubernetes: true, Files: files, ModeLabels: p.labels, Prune: p.only}
	for _, o := range p.deletes {
		r.Names = append(r.Names, o.name())
	}
	if len(p.overrides) > 0 {
		r.Mode = api.ModeDefault
		r.Services = p.overrides
	}
	if len(r.Names) > 0 && len(r.Files)+len(r.ModeLabels)+len(r.Services) == 0 {
		r.Do = api.DoDelete
	} else {
		r.Decisions = p.decisions
	}
	return r, err
}
