package unprotected

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// The protection of a service is that of its weakest workload. It therefore rises while a canary with a stricter policy runs
// alone, and falls again when the other pods have been replaced. Nothing is lost then, because each controller has what it had.

const (
	// replaceTime is how long the replacement of a workload may take.
	replaceTime = 5 * time.Minute
	// maxControllers limits the controllers in a record, with their further entries.
	maxControllers = 8

	argoTemplateLabel = "rollouts-pod-template-hash"
)

// controllerRecord is the last known protection of the workloads of one controller.
type controllerRecord struct {
	Parts parts     `json:"parts,omitempty"`
	Ended time.Time `json:"ended,omitzero"` // zero while one of them runs
}

func (c controllerRecord) equal(other controllerRecord) bool {
	return c.Parts == other.Parts && c.Ended.Equal(other.Ended)
}

func (c controllerRecord) isExpired(now time.Time) bool {
	return !c.Ended.IsZero() && !now.Before(c.Ended.Add(replaceTime))
}

// The pods of one controller can differ too. While they do, it has a further entry in the record, whose name has one of these
// suffixes. That entry ends like a controller, so it excuses the return of a weaker pod.
const (
	mixedRoles     = " roles"     // pods of one template differ, such as the primary and the replicas of a database
	mixedTemplates = " templates" // only pods of different templates differ
)

func controllerName(x *identity.Workload) string {
	return cmp.Or(naming.OwnerFromLabels(x.Name, x.Labels), x.Name)
}

// templateOf identifies the version of the template from which a pod was created.
func templateOf(l identity.Labels) string {
	return cmp.Or(l["pod-template-hash"], l[argoTemplateLabel], l["controller-revision-hash"])
}

// entriesOf returns the active parts of some workloads for each entry of a record.
func entriesOf(s *state.State, sub subject, workloads []*identity.Workload) map[string]parts {
	byTemplate := map[[2]string]parts{}
	entries, mixed := map[string]parts{}, map[string]string{}
	for _, x := range workloads {
		name, active := controllerName(x), protectionOf(s, sub, []*identity.Workload{x}).active()
		weakest, isKnown := entries[name]
		if !isKnown {
			weakest = active
		}
		entries[name] = weakest & active

		template := [2]string{name, templateOf(x.Labels)}
		if other, isKnown := byTemplate[template]; isKnown && other != active {
			mixed[name] = mixedRoles
		} else if weakest != active {
			mixed[name] = cmp.Or(mixed[name], mixedTemplates)
		}
		byTemplate[template] = active
	}

	for name, suffix := range mixed {
		entries[name+suffix] = entries[name]
	}
	return entries
}

// updatedControllers returns the controllers for the record of a service that lacks nothing. It returns nil if they all have
// the same protection, as in most services.
func (r record) updatedControllers(s *state.State, sub subject, workloads []*identity.Workload, now time.Time) map[string]controllerRecord {
	if len(r.Controllers) == 0 && len(workloads) == 1 {
		return nil
	}

	all := map[string]controllerRecord{}
	for name, c := range r.Controllers {
		all[name] = controllerRecord{c.Parts, cmp.Or(c.Ended, now.UTC())}
	}
	maps.DeleteFunc(all, func(_ string, c controllerRecord) bool { return c.isExpired(now) })
	for name, active := range entriesOf(s, sub, workloads) {
		// Two roles may still differ while the weakest of three is absent.
		old, isKnown := all[name]
		if isKnown && strings.HasSuffix(name, mixedRoles) && active&^old.Parts != 0 {
			continue
		}
		all[name] = controllerRecord{Parts: active}

		// Each role may have its own template for as long as a rollout takes.
		controller, isOfTemplates := strings.CutSuffix(name, mixedTemplates)
		roles, hadRoles := all[controller+mixedRoles]
		if isOfTemplates && hadRoles && roles.Parts == active {
			all[controller+mixedRoles] = all[name]
		}
	}

	distinct, isMixed := map[parts]bool{}, false
	for name, c := range all {
		distinct[c.Parts] = true
		isMixed = isMixed || strings.HasSuffix(name, mixedRoles) || strings.HasSuffix(name, mixedTemplates)
	}
	isUniform := len(distinct) == 1 && !isMixed
	if isUniform || len(all) > maxControllers {
		return nil
	}
	return all
}

// readmitControllers removes the parts from records that are lacking only because a kind of pod that never had them is back.
func (w *Watcher) readmitControllers(ctx context.Context, s *state.State, running members) {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	for sub, workloads := range running {
		r := w.records[sub]
		if len(r.Controllers) == 0 {
			continue
		}

		var present parts // in any pod
		for _, x := range workloads {
			present |= protectionOf(s, sub, []*identity.Workload{x}).active()
		}
		var neverHad, lost parts
		for _, x := range workloads {
			if lacking := r.Parts &^ protectionOf(s, sub, []*identity.Workload{x}).active(); lacking != 0 {
				had := w.partsOfKind(ctx, s, r, x, present)
				neverHad, lost = neverHad|lacking&^had, lost|lacking&had
			}
		}
		lost |= r.inexcusable(s, sub, workloads, w.env.Now())
		if excused := neverHad &^ lost; excused != 0 {
			r.Parts, r.Missing = r.Parts&^excused, r.Missing&^excused
			w.put(sub, r)
		}
	}
}

// partsOfKind returns the parts of a record that every recent pod had which x may replace. Some running pod has present.
func (w *Watcher) partsOfKind(ctx context.Context, s *state.State, r record, x *identity.Workload, present parts) parts {
	name, now := controllerName(x), w.env.Now()
	had := r.Parts
	if c, isKnown := r.Controllers[name]; isKnown && !c.isExpired(now) {
		had &= c.Parts
	}

	for _, suffix := range []string{mixedRoles, mixedTemplates} {
		weaker, isKnown := r.Controllers[name+suffix]
		if !isKnown || weaker.isExpired(now) {
			continue
		}

		// A pod that ran all along can take the weaker role only while another one has the stricter role.
		excused := had &^ weaker.Parts
		if x.Since.Before(weaker.Ended) || r.Alert.Kind == kindLost {
			excused &= present
		}

		// A controller that rolls out each template brings weaker pods back only with another edit, such as a rollback.
		if excused != 0 && (suffix == mixedRoles || w.keepsTemplates(ctx, s, x)) {
			had &^= excused
		}
	}
	return had
}

// awaitsExpiry reports whether a record has an entry for roles that a later check may have to replace.
func (w *Watcher) awaitsExpiry() bool {
	for _, r := range w.records {
		for name, c := range r.Controllers {
			if strings.HasSuffix(name, mixedRoles) && !c.Ended.IsZero() && !c.isExpired(w.checked) {
				return true
			}
		}
	}
	return false
}

// keepsTemplates reports whether the controller of a pod creates pods from several templates.
func (w *Watcher) keepsTemplates(ctx context.Context, s *state.State, x *identity.Workload) bool {
	if w.env.Config.Kubernetes == nil {
		return false
	}
	if x.Labels[argoTemplateLabel] != "" {
		return true
	}
	c, found := relabeler{w, s}.controllerOf(ctx, x)
	return found && !c.Rolls
}
