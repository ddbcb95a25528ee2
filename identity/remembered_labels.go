package identity

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// maxVarying limits Remembered.Varying.
const maxVarying = 256

// learnLabels updates the labels of a service with those of one of its workloads. before has the labels that the same
// workload had until now, if any.
//
// A label that differs between workloads is dropped for good. A label that a new workload adds is adopted, because it
// comes from a changed template. If the application's labels are renamed, learning starts again.
func (r *Remembered) learnLabels(w *Workload, before Labels, now time.Time) {
	if len(w.Labels) == 0 { // they are not known yet
		return
	}
	started := w.Since
	if started.IsZero() {
		started = now
	}
	isOlder := started.Before(r.LabelsSince) // it started before the workload that last changed the labels

	// Earlier releases let a container join a project's service by its name. The project's labels describe that service.
	hasProject := naming.Project(r.Labels) != ""
	if hasProject && w.Labels[ContainerLabel] != "" {
		return
	}
	wasJoined := r.Labels[ContainerLabel] != "" || slices.Contains(r.Varying, ContainerLabel)
	returnsToProject := wasJoined && !hasProject && naming.Project(w.Labels) != ""

	if returnsToProject || !isOlder && areRenamed(r.Labels, w.Labels) {
		r.Labels = w.Labels
		r.Varying = nil
		r.LabelsSince = started
		return
	}
	if !isOlder || r.Labels[naming.InheritedLabel] == "" {
		r.learnInherited(w)
	}
	var added, varying []string
	for key, value := range r.Labels {
		own, has := w.Labels[key]
		differs := has && own != value
		removed := !has && !isOlder
		if (differs || removed) && key != naming.InheritedLabel {
			varying = append(varying, key)
		}
	}
	for key := range w.Labels {
		_, known := r.Labels[key]
		_, had := before[key]
		switch {
		case known, slices.Contains(r.Varying, key): // already recorded
		case isOlder: // a label of an earlier template
		case len(before) > 0 && !had: // set at runtime, so the next workload starts without it
			varying = append(varying, key)
		case r.LabelsSince.IsZero():
			// The entry comes from an earlier version or another node, which drop varying labels without listing them in Varying.
			varying = append(varying, key)
		default:
			added = append(added, key)
		}
	}
	if !isOlder && (len(added)+len(varying) > 0 || r.LabelsSince.IsZero()) {
		r.LabelsSince = started
	}
	r.changeLabels(w.Labels, added, varying)
}

// learnInherited takes the list of inherited labels from a workload. It changes with the image, and must not be dropped for
// that: the labels that it lists would then seem to be the service's own.
func (r *Remembered) learnInherited(w *Workload) {
	list := w.Labels[naming.InheritedLabel]
	if r.Labels[naming.InheritedLabel] == list {
		return
	}
	r.Labels = naming.WithInherited(r.Labels, nil) // a copy without the list
	if list != "" && r.Labels != nil {
		r.Labels[naming.InheritedLabel] = list
	}
}

// changeLabels copies the added labels from a workload's, and marks others as varying. It modifies no shared data.
func (r *Remembered) changeLabels(from Labels, added, varying []string) {
	if len(added)+len(varying) == 0 {
		return
	}
	r.Labels = maps.Clone(r.Labels)
	if r.Labels == nil {
		r.Labels = Labels{}
	}
	for _, key := range varying {
		delete(r.Labels, key)
	}
	all := slices.Concat(r.Varying, varying)
	r.Varying = all[:min(len(all), maxVarying)]
	slices.Sort(r.Varying)
	if len(all) >= maxVarying { // Varying is full, so a label that seems new may be a varying one that did not fit
		return
	}
	for _, key := range added {
		r.Labels[key] = from[key]
	}
}

// varies is the placeholder of [Remembered.PortableLabels].
const varies = "varies"

// PortableLabels returns the labels for a format that has no field for Varying, such as a gossip message. Some varying
// labels show by their key which kind of controller manages the service. They are included with a placeholder as the
// value, which is safe because no selector uses their values.
func (r *Remembered) PortableLabels() Labels {
	out := Labels{}
	maps.Copy(out, r.Labels)
	for _, key := range r.Varying {
		if naming.PerWorkload[key] && (naming.IsControllerLabel(key) || key == "job-name") {
			out[key] = varies
		}
	}
	return out
}

// areRenamed reports whether new labels lack a key that named the application or its installation, or have nothing in
// common with the old ones.
func areRenamed(old, current Labels) bool {
	for _, keys := range [][]string{DefaultLabelOrder, naming.InstallationLabels} {
		for _, key := range keys {
			if old[key] != "" && current[key] == "" {
				return true
			}
		}
	}
	for key, value := range old {
		if own, has := current[key]; has && own == value {
			return false
		}
	}
	return true
}
