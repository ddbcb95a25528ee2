package backend

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The mode of a service overrides that of its namespace, and a live "protect" gives one to each service. To end an outage,
// a lower mode of the namespace therefore replaces the stricter ones, until the namespace gets another mode.
//
// The replaced modes move to annotations that no daemon reads. Daemons of every release thus stop blocking, and any
// machine can restore the modes, however many changes the journal has dropped since.

// replacedPrefix is the prefix of the annotation with the replaced mode of one service. Its name follows it.
const replacedPrefix = "replaced." + kube.ModeAnnotationPrefix

// replacedModes returns the unvalidated modes that the mode of a Namespace has replaced, by service name.
func (o *object) replacedModes() map[string]string {
	out := map[string]string{}
	for key, value := range o.Annotations {
		if service, ok := strings.CutPrefix(key, replacedPrefix); ok {
			out[service] = value
		}
	}
	return out
}

// setReplaced records the replaced mode of a service in its Namespace. An empty mode is removed.
func (o *object) setReplaced(service, mode string) {
	if mode == "" {
		delete(o.Annotations, replacedPrefix+service)
		return
	}
	o.Annotations = orEmpty(o.Annotations)
	o.Annotations[replacedPrefix+service] = mode
}

// planServiceModes adds what the mode of a namespace does to the modes of its services.
func (b *Cluster) planServiceModes(ctx context.Context, p *plan, l api.ModeLabel) error {
	if l.Service != "" {
		return nil
	}
	edits, err := b.namespaceEdits(ctx, []api.ModeLabel{l}, nil)
	if !stopsBlocking(l) && (api.HasCode(err, api.Denied) || api.HasCode(err, api.NotFound)) {
		return nil // a preview does not need the Namespace, and the edit itself reports the error
	}
	if err != nil {
		return err
	}
	live := edits[0].before

	if !stopsBlocking(l) {
		p.restoreModes(live, policy.Enforce)
		return nil
	}
	wanted, _ := policy.ParseMode(l.Mode) // stopsBlocking has parsed it
	rows, _ := b.daemon.Modes(ctx)        // the label must also be writable while no daemon answers
	p.restoreModes(live, wanted)
	p.replaceModes(live, rows, wanted)

	if enforce := policy.Enforce.String(); live.Labels[kube.ModeLabel] == enforce {
		p.warnings = append(p.warnings, fmt.Sprintf("%s had the label enforce, which the mode default does not restore; to go back, run: kubectl %s",
			l.Namespace, command.NamespaceMode(l.Namespace, enforce)))
	}
	return nil
}

// restoreModes gives services their replaced modes back, except those that are stricter than a limit.
func (p *plan) restoreModes(live *object, limit policy.Mode) {
	declared := kube.ModeLabels(nil, live.Annotations)
	replaced := live.replacedModes()
	for _, service := range slices.Sorted(maps.Keys(replaced)) {
		mode, err := policy.ParseMode(replaced[service])
		isPlanned := slices.ContainsFunc(p.labels, func(l api.ModeLabel) bool { return l.Namespace == live.Name && l.Service == service })
		switch {
		case isPlanned: // the request itself sets the mode of the service
		case declared[service] != "": // another tool has set it since
			p.replaced = append(p.replaced, api.ModeLabel{Namespace: live.Name, Service: service})
			if declared[service] != replaced[service] {
				p.warnings = append(p.warnings, fmt.Sprintf("%s/%s does not get back the mode %s, because its annotation has the mode %s",
					live.Name, service, quote.Text(replaced[service]), quote.Text(declared[service])))
			}
		case err != nil:
			p.warnings = append(p.warnings, fmt.Sprintf("Namespace %s: annotation %s%s: %v; set the mode of %s/%s yourself",
				live.Name, replacedPrefix, service, err, live.Name, service))
		case mode <= limit:
			p.labels = append(p.labels, api.ModeLabel{Namespace: live.Name, Service: service, Mode: replaced[service]})
		}
	}
}

// replaceModes removes and records the modes of services that are stricter than a limit. rows are the modes that a daemon
// reports. One that the nodes store returns as an annotation, like every mode that the plugin sets.
func (p *plan) replaceModes(live *object, rows []api.ServiceMode, limit policy.Mode) {
	isStricter := func(word string) bool {
		mode, err := policy.ParseMode(word)
		return err != nil || mode > limit // under an invalid value, the previous one stays active
	}
	declared := kube.ModeLabels(nil, live.Annotations)
	delete(declared, kube.ModeLimit)
	stricter := maps.Clone(declared)
	maps.DeleteFunc(stricter, func(_, word string) bool { return !isStricter(word) })

	byCommand := map[string]bool{}
	for _, m := range rows {
		service, inNamespace := strings.CutPrefix(m.Service, live.Name+"/")
		if !inNamespace || !isStricter(m.Mode) {
			continue
		}
		if m.ByCommand && m.Source != api.ModeFromAll { // other namespaces have that one too
			p.overrides = append(p.overrides, m.Service)
		}

		own := withoutResponse(m)
		_, invalid := policy.ParseMode(declared[service])
		switch {
		case own.ByCommand && (m.Source == api.ModeFromService || m.Response != nil) && isStricter(own.Mode):
			stricter[service], byCommand[service] = own.Mode, true
		case m.Source == api.ModeFromAnnotation && declared[service] != "" && invalid != nil:
			stricter[service] = m.Mode
		}
	}

	for _, service := range slices.Sorted(maps.Keys(stricter)) {
		if problems := content.IsLabelKey(replacedPrefix + service); len(problems) > 0 {
			p.warnings = append(p.warnings, fmt.Sprintf("only undo restores the mode of %s/%s, because an annotation cannot have this name",
				live.Name, service))
			continue
		}

		// An annotation that a controller would restore stays, so that it does not prevent the rest of the change.
		removal := edit{live, live.clone()}
		removal.after.setMode(service, "")
		manager := ""
		if _, annotated := declared[service]; annotated {
			manager = managedBy(removal)
		}
		if manager == "" {
			p.labels = append(p.labels, api.ModeLabel{Namespace: live.Name, Service: service})
		} else {
			p.warnings = append(p.warnings, fmt.Sprintf("%s/%s keeps the mode %s, because %s manages its annotation; change that in your repository",
				live.Name, service, declared[service], manager))
		}
		if manager == "" || byCommand[service] {
			p.replaced = append(p.replaced, api.ModeLabel{Namespace: live.Name, Service: service, Mode: stricter[service]})
		}
	}
}

// replacedEdits returns the replaced modes that the edit of a Namespace changes, sorted by service.
func replacedEdits(e edit) (out []api.ModeEdit) {
	changes := changedValues(e.before.replacedModes(), e.after.replacedModes())
	for _, service := range slices.Sorted(maps.Keys(changes)) {
		label := api.ModeLabel{Namespace: e.after.Name, Service: service, Mode: changes[service].after}
		out = append(out, api.ModeEdit{ModeLabel: label, Before: changes[service].before})
	}
	return out
}

// revertReplaced adds the inverse of some edits of replaced modes, newest first, except where they have changed since.
func (b *Cluster) revertReplaced(ctx context.Context, p *plan, edits []api.ModeEdit) error {
	namespaces := map[string]*object{}
	for _, x := range edits {
		live, known := namespaces[x.Namespace]
		if !known {
			var err error
			if live, err = b.get(ctx, namespaceObject(x.Namespace)); err != nil {
				return err
			}
			namespaces[x.Namespace] = live
		}
		if live != nil && live.Annotations[replacedPrefix+x.Service] == x.Mode {
			live.setReplaced(x.Service, x.Before)
			p.replaced = append(p.replaced, api.ModeLabel{Namespace: x.Namespace, Service: x.Service, Mode: x.Before})
		}
	}
	return nil
}

// replacedBy returns the edits of replaced modes that some changes have made in a namespace, or in all if that is empty.
// The newest is first. Only the journal has them.
func (h *joinedObjectHistory) replacedBy(numbers []uint64, namespace string) (edits []api.ModeEdit) {
	for _, c := range h.changes {
		if c.command != nil && slices.Contains(numbers, c.Number) {
			edits = append(edits, c.command.Replaced...)
		}
	}
	return slices.DeleteFunc(edits, func(x api.ModeEdit) bool { return namespace != "" && x.Namespace != namespace })
}
