package backend

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const allServices = "*"

// isEmergency reports whether a request turns the emergency switch on or off.
func isEmergency(r api.ApplyRequest) bool {
	return slices.Contains(r.Services, allServices) && (r.Mode == policy.Learn.String() || r.Mode == api.ModeDefault)
}

// switchWarnings returns a warning if the emergency switch covers the modes that a plan has written. They apply once it
// is lifted, so writing them is no error: users lower a mode first, and then lift the switch.
func (b *Cluster) switchWarnings(ctx context.Context, p *plan) []string {
	if len(p.labels) == 0 {
		return nil
	}
	modes, _ := b.daemon.Modes(ctx) // the change itself succeeded
	if slices.ContainsFunc(modes, func(m api.ServiceMode) bool { return m.Source == api.ModeFromSwitch }) {
		return []string{state.SwitchOverride}
	}
	return nil
}

// planModes turns the mode of a request into labels and annotations of Namespaces.
func (b *Cluster) planModes(ctx context.Context, p *plan, r api.ApplyRequest) (err error) {
	if r.Mode == "" {
		return nil
	}
	mode := r.Mode
	services := r.Services
	if mode == api.ModeDefault {
		mode = "" // removes the label or annotation
	} else if _, err := policy.ParseMode(mode); err != nil {
		return api.Errorf(api.BadRequest, "%v", err)
	}
	if slices.Contains(services, allServices) {
		return b.planAllModes(ctx, p, mode)
	}
	if len(services) == 0 {
		if services, err = b.selected(ctx, p, mode); err != nil {
			return err
		}
	}
	current, _ := b.daemon.Modes(ctx) // annotations must also be writable while no daemon answers
	for _, service := range services {
		namespace, name, _ := strings.Cut(service, "/")
		if problems := content.IsLabelKey(kube.ModeAnnotationPrefix + name); len(problems) > 0 {
			return api.Errorf(api.BadRequest, "service %s: an annotation cannot have this name: %s", service, problems[0])
		}
		p.labels = append(p.labels, api.ModeLabel{Namespace: namespace, Service: name, Mode: mode})
		i := slices.IndexFunc(current, func(m api.ServiceMode) bool { return m.Service == service })
		if i >= 0 && current[i].ByCommand {
			p.overrides = append(p.overrides, service)
		} else if i < 0 && len(current) > 0 {
			p.warnings = append(p.warnings, fmt.Sprintf("service %s is not known; list services with: kubectl bulkhead mode", service))
		}
	}
	return nil
}

// withoutResponse returns a row with the mode that a command has set, so that an automatic response is never made to last.
func withoutResponse(m api.ServiceMode) api.ServiceMode {
	if m.Response != nil {
		m.Mode, m.ByCommand = m.Response.OwnMode, m.Response.OwnMode != ""
	}
	return m
}

// selected returns the services that the planned policies select and that do not have the given mode yet.
func (b *Cluster) selected(ctx context.Context, p *plan, mode string) ([]string, error) {
	r, err := p.request()
	if err != nil {
		return nil, err
	}
	r.Mode = mode
	preview, err := b.daemon.Preview(ctx, r)
	if preview.ModeServices == nil {
		return legacyModeServices(preview.Modes), err
	}
	return preview.ModeServices, err
}

// planAllModes labels every namespace that has services, and removes the mode annotations of single services from it.
// It leaves kube-system alone, as the chart does.
func (b *Cluster) planAllModes(ctx context.Context, p *plan, mode string) error {
	current, err := b.daemon.Modes(ctx)
	if err != nil {
		return err
	}
	needsLabel := map[string]bool{}
	for _, m := range current {
		namespace, _, _ := strings.Cut(m.Service, "/")
		needsLabel[namespace] = namespace != metav1.NamespaceSystem
		if m.ByCommand {
			p.overrides = []string{allServices}
		}
	}
	namespaces, err := b.list(ctx, namespaceObject(""))
	for _, ns := range namespaces {
		if !needsLabel[ns.Name] {
			continue
		}
		p.labels = append(p.labels, api.ModeLabel{Namespace: ns.Name, Mode: mode})
		for service := range kube.ModeLabels(nil, ns.Annotations) {
			p.labels = append(p.labels, api.ModeLabel{Namespace: ns.Name, Service: service})
		}
		for service := range ns.replacedModes() {
			p.replaced = append(p.replaced, api.ModeLabel{Namespace: ns.Name, Service: service})
		}
	}
	p.warnings = append(p.warnings,
		"kube-system and namespaces without services are not labeled; new namespaces use the chart's config.defaultMode")
	return err
}

// namespaceEdits returns the edits that set labels and annotations, and then the records of replaced modes.
func (b *Cluster) namespaceEdits(ctx context.Context, labels, replaced []api.ModeLabel) ([]edit, error) {
	var edits []edit
	wanted := map[string]*object{}
	for _, l := range slices.Concat(labels, replaced) {
		if len(validation.IsDNS1123Label(l.Namespace)) > 0 {
			return nil, api.Errorf(api.BadRequest, "%q is not the name of a namespace", l.Namespace)
		}
		if wanted[l.Namespace] == nil {
			var live object
			if err := b.kube.Get(ctx, namespaceObject(l.Namespace).path(), &live); err != nil {
				return nil, err
			}
			wanted[l.Namespace] = live.clone()
			edits = append(edits, edit{&live, wanted[l.Namespace]})
		}
	}

	for _, l := range labels {
		wanted[l.Namespace].setMode(l.Service, l.Mode)
	}
	for _, l := range replaced {
		wanted[l.Namespace].setReplaced(l.Service, l.Mode)
	}
	return edits, nil
}

// setMode sets the mode of a Namespace, or of one of its services. An empty mode is removed.
func (o *object) setMode(service, mode string) {
	o.Labels = orEmpty(o.Labels)
	o.Annotations = orEmpty(o.Annotations)
	values := o.Labels
	key := kube.ModeLabel
	if service != "" {
		values = o.Annotations
		key = kube.ModeAnnotationPrefix + service
		o.setReplaced(service, "") // an earlier mode must not return over this one
	}
	if service == kube.ModeLimit {
		key = kube.ModeLimitAnnotation
	}
	if mode == "" {
		delete(values, key)
	} else {
		values[key] = mode
	}
}

// labelChange is the value of a mode label or annotation before and after an edit. It is empty where the key is absent.
type labelChange struct{ before, after string }

// labelChanges returns the modes that the edit of a Namespace changes, by service.
func labelChanges(e edit) map[string]labelChange {
	return changedValues(kube.ModeLabels(e.before.Labels, e.before.Annotations), kube.ModeLabels(e.after.Labels, e.after.Annotations))
}

// changedValues returns the modes that differ, by service.
func changedValues(before, after map[string]string) map[string]labelChange {
	services := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	out := map[string]labelChange{}
	for _, service := range services {
		if before[service] != after[service] {
			out[service] = labelChange{before[service], after[service]}
		}
	}
	return out
}

// beginsToEnforce reports whether the edit of a Namespace can put a service in mode enforce.
func beginsToEnforce(e edit) bool {
	enforce := policy.Enforce.String()
	for _, c := range labelChanges(e) {
		declared := cmp.Or(c.after, e.after.Labels[kube.ModeLabel])
		mayEnforce := declared == enforce || declared == "" // the configured mode is not known here
		if c.before != enforce && mayEnforce {
			return true
		}
	}
	return false
}

// modeChanges describes the edit of a Namespace.
func modeChanges(e edit) (out []string) {
	for service, c := range labelChanges(e) {
		subject := e.after.Name + "/" + service
		switch service {
		case "":
			subject = "namespace " + e.after.Name
		case kube.ModeLimit:
			subject = "limit for the policies of " + e.after.Name
		}
		out = append(out, subject+": "+cmp.Or(c.before, api.ModeDefault)+" → "+cmp.Or(c.after, api.ModeDefault))
	}
	slices.Sort(out)
	return out
}
