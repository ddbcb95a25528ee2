package kubewrite

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// Values of api.Policy.Source.
const (
	sourceCommand    = "api"
	sourceKubernetes = "kubernetes"
)

// plan is a request, translated into changes of API objects.
type plan struct {
	puts    []*document
	deletes []*object // live objects
	labels  []api.ModeLabel

	// overrides are the services whose mode is set by command. That mode is removed, so that the labels apply.
	overrides []string
	warnings  []string
}

// plan translates a request. It returns nil for a request that the daemons handle themselves: the emergency switch,
// signed orders, and changes to policies that they store.
func (w *Writer) plan(ctx context.Context, r api.ApplyRequest) (*plan, error) {
	if isEmergency(r) || slices.ContainsFunc(r.Files, hasOrders) {
		return nil, nil
	}
	if r.Do == api.DoRollback {
		return w.planRollback(ctx, r)
	}
	docs, err := w.parse(r.Files)
	if err != nil {
		return nil, err
	}
	names := slices.Clone(r.Names)
	for _, d := range docs {
		names = append(names, d.name())
	}
	var known []api.Policy
	if r.Do == api.DoPromote { // it needs the evidence of all nodes
		if known, err = w.daemon.Policies(api.WithScope(ctx, api.Scope{Node: api.AllNodes})); err != nil {
			return nil, err
		}
	} else if len(names) > 0 {
		known, _ = w.daemon.Policies(ctx) // objects must also be writable while no daemon answers
	}
	if stored, err := storedByNodes(names, known); stored || err != nil {
		return nil, err
	}
	switch r.Do {
	case api.DoApply:
		return w.planApply(ctx, r, docs)
	case api.DoDelete:
		return w.planDelete(ctx, names, r.Shadow)
	case api.DoPromote:
		return w.planPromote(ctx, r, known)
	}
	return nil, nil
}

func hasOrders(f api.File) bool {
	_, orders, err := sign.Orders([]byte(f.Data))
	return len(orders) > 0 || err != nil
}

// storedByNodes reports whether the daemons store all of the named policies themselves. A mix is an error, because no
// change spans both stores atomically.
func storedByNodes(names []api.PolicyName, known []api.Policy) (bool, error) {
	stored := map[api.PolicyName]bool{}
	for _, p := range known {
		if p.Source != sourceKubernetes {
			stored[nameOf(p)] = true
		}
	}
	i := slices.IndexFunc(names, func(n api.PolicyName) bool { return stored[n] })
	if i >= 0 && slices.ContainsFunc(names, func(n api.PolicyName) bool { return !stored[n] }) {
		return false, api.Errorf(api.Conflict, "%s is stored by the nodes, unlike other policies of this change; change it separately, or move it to the Kubernetes API first: kubectl bulkhead export --help", describe(names[i]))
	}
	return i >= 0, nil
}

func nameOf(p api.Policy) api.PolicyName {
	return api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}
}

func describe(n api.PolicyName) string {
	return n.Kind + " " + strings.TrimPrefix(n.Namespace+"/"+n.Name, "/")
}

func (w *Writer) planApply(ctx context.Context, r api.ApplyRequest, docs []*document) (*plan, error) {
	p := &plan{puts: docs, labels: slices.Clone(r.ModeLabels)}
	seen := map[api.PolicyName]bool{}
	for _, d := range docs {
		if r.Shadow || d.isShadow() {
			if err := w.placeShadow(ctx, d); err != nil {
				return nil, err
			}
		}
		if seen[d.name()] {
			return nil, api.Errorf(api.BadRequest, "%s:%d: %s is defined twice", d.source.File, d.source.Line, d)
		}
		seen[d.name()] = true
	}
	if r.Prune {
		if err := w.planPrune(ctx, p, seen, r.Shadow); err != nil {
			return nil, err
		}
	}
	return p, w.planModes(ctx, p, r)
}

// placeShadow names a shadow so that it stands beside the enforced policy and does not replace it.
func (w *Writer) placeShadow(ctx context.Context, d *document) error {
	if d.Kind == policy.KindAddressGroup {
		return api.Errorf(api.BadRequest, "%s: an AddressGroup cannot be a shadow in the Kubernetes API; apply it under a new name", d.source.File)
	}
	if !d.isShadow() {
		d.makeShadow()
		d.edited = true
	}
	live, err := w.get(ctx, d.object)
	if err == nil && !strings.HasSuffix(d.Name, policy.ShadowSuffix) && (live == nil || !live.isShadow()) {
		d.Name, d.edited = d.Name+policy.ShadowSuffix, true
	}
	return err
}

// planPrune deletes the objects that the files lack, but only of the kinds and namespaces that occur in the files.
func (w *Writer) planPrune(ctx context.Context, p *plan, keep map[api.PolicyName]bool, onlyShadows bool) error {
	listed := map[string]bool{}
	for _, d := range p.puts {
		if listed[d.collection()] {
			continue
		}
		listed[d.collection()] = true
		list, err := w.list(ctx, d.object)
		if err != nil {
			return err
		}
		for _, live := range list {
			if !keep[live.name()] && !keep[shadowName(live.name())] && (live.isShadow() || !onlyShadows) {
				p.deletes = append(p.deletes, live)
			}
		}
	}
	return nil
}

func shadowName(n api.PolicyName) api.PolicyName {
	n.Name += policy.ShadowSuffix
	return n
}

// planDelete deletes policies with their shadows, or only the shadows.
func (w *Writer) planDelete(ctx context.Context, names []api.PolicyName, onlyShadows bool) (*plan, error) {
	p, planned := &plan{}, map[api.PolicyName]bool{}
	for _, name := range names {
		found := false
		for _, n := range []api.PolicyName{name, shadowName(name)} {
			live, err := w.find(ctx, n)
			if err != nil {
				return nil, err
			}
			if live == nil || !live.isShadow() && (onlyShadows || n != name) {
				continue
			}
			if found = true; !planned[n] {
				p.deletes, planned[n] = append(p.deletes, live), true
			}
		}
		if !found {
			return nil, api.Errorf(api.NotFound, "%s: not found in the Kubernetes API; nothing was changed", describe(name))
		}
	}
	return p, nil
}

// planPromote replaces policies with their shadows.
func (w *Writer) planPromote(ctx context.Context, r api.ApplyRequest, known []api.Policy) (*plan, error) {
	if r.After > 0 {
		return nil, api.Errorf(api.BadRequest, "daemons cannot write to the Kubernetes API, so they cannot promote its shadows later; omit --after")
	}
	p := &plan{}
	for _, name := range r.Names {
		live, err := w.find(ctx, name)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(known, func(p api.Policy) bool { return nameOf(p) == name })
		switch {
		case live == nil || !live.isShadow():
			return nil, api.Errorf(api.NotFound, "%s: not a shadow; list shadows with: kubectl bulkhead policy shadow", describe(name))
		case r.Now:
		case i < 0 || known[i].Shadow == nil:
			return nil, api.Errorf(api.Conflict, "%s has no evidence; to promote it anyway, use --now", live)
		case len(known[i].Shadow.Missing) > 0:
			return nil, api.Errorf(api.Conflict, "%s is not ready: %s; to promote it anyway, use --now", live, strings.Join(known[i].Shadow.Missing, "; "))
		}
		if p.puts = append(p.puts, generated(live.promoted())); strings.HasSuffix(live.Name, policy.ShadowSuffix) {
			p.deletes = append(p.deletes, live)
		}
	}
	return p, nil
}

// request returns the request for a daemon's preview.
func (p *plan) request() (api.ApplyRequest, error) {
	files, err := filesOf(p.puts)
	r := api.ApplyRequest{Kubernetes: true, Files: files, ModeLabels: p.labels}
	for _, o := range p.deletes {
		r.Names = append(r.Names, o.name())
	}
	if len(p.overrides) > 0 {
		r.Mode, r.Services = api.ModeDefault, p.overrides
	}
	if len(r.Names) > 0 && len(r.Files)+len(r.ModeLabels)+len(r.Services) == 0 {
		r.Do = api.DoDelete
	}
	return r, err
}
