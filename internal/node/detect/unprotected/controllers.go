package unprotected

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
)

// The protection of a service is that of its weakest workload. It therefore rises while a canary with a stricter policy runs
// alone, and falls again when the other pods have been replaced. Nothing is lost then, because each controller has what it had.

const (
	// replaceTime is how long the replacement of a workload may take.
	replaceTime = 5 * time.Minute
	// maxControllers limits the controllers in a record.
	maxControllers = 8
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

// controllerName names what replaces a workload by an equal one. That is usually its controller, whose new template ends the old
// one. But the pods of a StatefulSet can have different roles, and an Argo Rollout keeps two templates.
func controllerName(x *identity.Workload) string {
	name := cmp.Or(naming.OwnerFromLabels(x.Name, x.Labels), x.Name)
	if restart.ControllerKind(x.Labels) == "statefulset" {
		role := maps.Clone(x.Labels)
		maps.DeleteFunc(role, func(key, _ string) bool {
			return naming.PerWorkload[key] || naming.ChangingKey.MatchString(key) || naming.IsPlacement(key)
		})
		return fmt.Sprintf("%s %x", name, crc32.ChecksumIEEE(fmt.Append(nil, role)))
	}
	return name + x.Labels["rollouts-pod-template-hash"]
}

// partsByController returns the active parts of some workloads for each controller.
func partsByController(s *state.State, sub subject, workloads []*identity.Workload) map[string]parts {
	groups := map[string][]*identity.Workload{}
	for _, x := range workloads {
		name := controllerName(x)
		groups[name] = append(groups[name], x)
	}

	active := map[string]parts{}
	for name, group := range groups {
		active[name] = protectionOf(s, sub, group).active()
	}
	return active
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
	for name, active := range partsByController(s, sub, workloads) {
		all[name] = controllerRecord{Parts: active}
	}
	maps.DeleteFunc(all, func(_ string, c controllerRecord) bool { return c.isExpired(now) })

	distinct := map[parts]bool{}
	for _, c := range all {
		distinct[c.Parts] = true
	}
	if len(distinct) == 1 || len(all) > maxControllers {
		return nil
	}
	return all
}

// readmitControllers removes the parts from records that are lacking only because a controller that never had them is back.
func (w *Watcher) readmitControllers(s *state.State, running members) {
	for sub, workloads := range running {
		r := w.records[sub]
		if len(r.Controllers) == 0 {
			continue
		}

		var neverHad, lost parts
		for name, active := range partsByController(s, sub, workloads) {
			had := r.Parts
			if c, known := r.Controllers[name]; known && !c.isExpired(w.env.Now()) {
				had &= c.Parts
			}
			neverHad |= r.Parts &^ had &^ active
			lost |= had &^ active
		}
		if excused := neverHad &^ lost; excused != 0 {
			r.Parts, r.Missing = r.Parts&^excused, r.Missing&^excused
			w.put(sub, r)
		}
	}
}
