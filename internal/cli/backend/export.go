package backend

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Export has the policies and modes that the nodes store, in the form of objects.
type Export struct {
	Warnings []string

	policies   []*document
	labels     []api.ModeLabel
	namespaces []edit       // they set the labels
	stored     []api.Policy // the nodes' copies of policies
	services   []string     // the services whose mode was set by command
}

// Empty reports whether nothing is set by command.
func (e *Export) Empty() bool { return len(e.stored)+len(e.services) == 0 }

// Export collects the policies and modes that were set by command in the selected namespace, or in all.
func (b *Cluster) Export(ctx context.Context) (*Export, error) {
	e := &Export{}
	if err := b.exportPolicies(ctx, e); err != nil {
		return nil, err
	}
	labels, err := b.exportModes(ctx, e)
	if err != nil {
		return nil, err
	}

	p := &plan{labels: labels}
	b.planLimits(ctx, p)
	e.labels = p.labels
	e.namespaces, err = b.namespaceEdits(ctx, e.labels, nil)
	return e, err
}

func (b *Cluster) exportPolicies(ctx context.Context, e *Export) error {
	all, err := b.daemon.Policies(ctx)
	if err != nil {
		return err
	}
	scope := b.options.Scope()
	for _, p := range all {
		inScope := scope == "" || p.Namespace == scope
		if p.Source != state.SourceAPI || !inScope {
			continue
		}
		name := describe(nameOf(p))
		o, err := decode(p.YAML)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		o.Namespace = p.Namespace
		if p.Mode == policy.ModeShadow {
			if o.Kind == policy.KindAddressGroup {
				e.warnf("the shadow of %s is not exported: the Kubernetes API cannot have both", name)
				continue
			}
			o.makeShadow()
			o.Name = strings.TrimSuffix(o.Name, policy.ShadowSuffix) + policy.ShadowSuffix
		}
		e.policies = append(e.policies, generated(o))
		e.stored = append(e.stored, p)
	}
	return nil
}

func (e *Export) warnf(format string, args ...any) {
	e.Warnings = append(e.Warnings, fmt.Sprintf(format, args...))
}

func (b *Cluster) exportModes(ctx context.Context, e *Export) ([]api.ModeLabel, error) {
	modes, err := b.daemon.Modes(ctx)
	if err != nil {
		return nil, err
	}
	namespaces, err := b.list(ctx, namespaceObject(""))
	if err != nil {
		return nil, err
	}
	scope := b.options.Scope()
	var labels []api.ModeLabel
	for _, m := range modes { // the mode of all services comes first
		namespace, service, _ := strings.Cut(m.Service, "/")
		switch m = withoutResponse(m); {
		case !m.ByCommand: // the nodes do not store it
		case m.Service == allServices && (m.Mode == policy.Learn.String() || scope != ""):
			e.warnf("mode %s of all services is not exported; to remove it, see: kubectl bulkhead mode --help", m.Mode)
		case m.Service == allServices:
			labels = append(labels, labelsOfAll(namespaces, m.Mode)...)
			e.services = append(e.services, allServices)
			e.warnf("for new namespaces, also set the chart value config.defaultMode=%s", m.Mode)
		case scope != "" && namespace != scope: // outside the selected namespace
		case slices.ContainsFunc(namespaces, func(o *object) bool { return o.Name == namespace }):
			labels = append(labels, api.ModeLabel{Namespace: namespace, Service: service, Mode: m.Mode})
			e.services = append(e.services, m.Service)
		default:
			e.warnf("the mode of %s is not exported: its namespace does not exist", m.Service)
		}
	}
	return labels, nil
}

// labelsOfAll returns the labels that give a mode to every namespace, and to each service that has its own mode annotation.
func labelsOfAll(namespaces []*object, mode string) (labels []api.ModeLabel) {
	for _, ns := range namespaces {
		labels = append(labels, api.ModeLabel{Namespace: ns.Name, Mode: mode})
		for service := range kube.ModeLabels(nil, ns.Annotations) {
			labels = append(labels, api.ModeLabel{Namespace: ns.Name, Service: service, Mode: mode})
		}
	}
	return labels
}

// YAML returns the policies, and the modes as comments. It has no Namespace: applying one could remove its owner's
// labels, and deleting or pruning it would delete everything in it.
func (e *Export) YAML() (string, error) {
	var modes strings.Builder
	for _, ns := range e.namespaces {
		for _, change := range modeChanges(ns) {
			fmt.Fprintf(&modes, "# export --release sets the mode of %s\n", quote.Text(change))
		}
	}

	var docs []string
	for _, d := range e.policies {
		data, err := yaml.Marshal(d.object)
		if err != nil {
			return "", err
		}
		docs = append(docs, string(data))
	}
	return modes.String() + strings.Join(docs, "---\n"), nil
}

// moveModes sets the exported modes on their Namespaces. The nodes' copies still override them.
func (b *Cluster) moveModes(ctx context.Context, e *Export) error {
	changes, err := b.check(ctx, e.namespaces)
	if err != nil || len(changes) == 0 {
		return err
	}
	if _, err := b.commit(ctx, changes, nil); err != nil {
		return err
	}
	return b.settle(ctx, &plan{labels: e.labels, overrides: e.services})
}

// Release moves the modes to the Namespaces, removes the nodes' copies and returns their names. It refuses unless the
// exported policies exist.
func (b *Cluster) Release(ctx context.Context, e *Export) (released []string, err error) {
	if err := b.checkExported(ctx, e); err != nil {
		return nil, err
	}
	if err := b.checkNodes(ctx); err != nil {
		return nil, err
	}
	if err := b.moveModes(ctx, e); err != nil {
		return nil, err
	}

	remove := api.ApplyRequest{Do: api.DoDelete, Message: "moved to the Kubernetes API"}
	for _, p := range e.stored {
		if !slices.Contains(remove.Names, nameOf(p)) {
			remove.Names = append(remove.Names, nameOf(p))
			released = append(released, describe(nameOf(p)))
		}
	}
	if len(remove.Names) > 0 {
		if _, err := b.daemon.Apply(ctx, remove); err != nil {
			return nil, err
		}
	}
	if len(e.services) > 0 {
		unset := api.ApplyRequest{Mode: api.ModeDefault, Services: e.services, Message: remove.Message}
		if _, err := b.daemon.Apply(ctx, unset); err != nil {
			return released, err
		}
	}
	for _, service := range e.services {
		released = append(released, "mode of "+service)
	}
	return released, nil
}

// PreviewRelease checks the objects and nodes as [Cluster.Release] does, and returns what it would release.
func (b *Cluster) PreviewRelease(ctx context.Context, e *Export) (names []string, err error) {
	if err := b.checkExported(ctx, e); err != nil {
		return nil, err
	}
	if err := b.checkNodes(ctx); err != nil {
		return nil, err
	}

	for _, p := range e.stored {
		if name := describe(nameOf(p)); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, service := range e.services {
		names = append(names, "mode of "+service)
	}
	return names, nil
}

// checkNodes fails if a node may lack the objects, because it would then have neither copy.
func (b *Cluster) checkNodes(ctx context.Context) error {
	var behind []string
	scope := api.Scope{Node: api.AllNodes, Report: func(c api.Coverage) { behind = c.Gaps() }}
	status, err := b.daemon.Status(api.WithScope(ctx, scope))
	for _, n := range status.Nodes {
		if k := n.Kubernetes; k == nil || !k.Reached || !k.Synced {
			behind = append(behind, n.Node)
		}
	}
	if err == nil && len(behind) > 0 {
		err = api.Errorf(api.Conflict,
			"node %s may not have the objects yet; nothing was changed; see: kubectl bulkhead status", behind[0])
	}
	return err
}

// checkExported fails unless the cluster has every exported object, apart from the API server's defaults.
func (b *Cluster) checkExported(ctx context.Context, e *Export) error {
	differs := func(o *object) error {
		return api.Errorf(api.Conflict,
			"%s is missing or differs from the export; nothing was changed; apply the output of: kubectl bulkhead export", o)
	}
	for _, d := range e.policies {
		live, err := b.get(ctx, d.object)
		if err != nil {
			return err
		}
		if live == nil {
			return differs(d.object)
		}
		if reflect.DeepEqual(live.Spec, d.Spec) {
			continue
		}
		// The difference may consist only of defaults. A dry run returns the exported object with those defaults filled in.
		const dryRun = true
		defaulted, err := b.write(ctx, edit{live, applied(live, d.object)}, dryRun)
		if err != nil {
			return err
		}
		if !reflect.DeepEqual(live.Spec, defaulted.after.Spec) {
			return differs(d.object)
		}
	}
	return nil
}
