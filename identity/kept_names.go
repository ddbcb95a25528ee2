package identity

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// KeptService returns the service of a workload in the index, which is normally w.Service.
//
// In v0.4.0 and earlier, the name of a service included the parts that identify one run (see naming.NameOfRun). If the index
// remembers the workload under such a name, the workload keeps it, so that its edges, decisions, mutes and modes still
// apply. Later runs get the name without those parts (see naming.LastingName). The same holds for a name that was stored before
// the format of its tool was known (see naming.GeneralName). A service that v0.5.0 merged is kept too; see [Workload.MergedService].
func (ix *Index) KeptService(w *Workload) Service {
	if merged, kept := ix.keptMergedService(w); kept {
		return merged
	}
	if kept := ix.keptRunService(w); kept != w.Service || !w.isLaunched() {
		return kept
	}

	// A container gets its general name as a label, which may then lengthen the name of its service. Policies select the label.
	general := serviceNamed(w.Namespace, naming.GeneralName(w.Name, naming.Owner{}, w.Labels))
	isLabel := func(r *Remembered) bool { return r.Successor != "" && naming.HasLabelValue(general.Name, r.Labels) }
	if w.Service.Name == naming.LastingName(w.Name, naming.Owner{}, w.Labels) && slices.ContainsFunc(ix.registry.in(w.Namespace), isLabel) {
		return general
	}
	return w.Service
}

// keptRunService returns the remembered service that is named after the workload's run, or else w.Service.
func (ix *Index) keptRunService(w *Workload) Service {
	if w.Labels[ServiceNameLabel] != "" {
		return w.Service
	}
	for _, owner := range possibleOwners(w) {
		former := serviceNamed(w.Namespace, naming.NameOfRun(w.Name, owner, w.Labels))
		if former == w.Service {
			continue
		}
		r := ix.registry.of(former)
		if r == nil || naming.Strip(naming.NumberSuffix, w.Service.Name) == former.Name { // see givenName
			continue
		}
		// A service that was remembered without labels was named before the workload's labels were known. That name is not kept.
		if len(r.Labels) == 0 && len(w.Labels) > 0 {
			continue
		}
		if serviceNamed(w.Namespace, naming.LastingName(w.Name, owner, w.Labels)) == w.Service {
			return former
		}
	}
	return ix.keptLaunchService(w)
}

// keptLaunchService returns the remembered service that has the workload's general name, or else w.Service.
func (ix *Index) keptLaunchService(w *Workload) Service {
	if w.Labels[ServiceNameLabel] != "" || !w.isLaunched() {
		return w.Service
	}
	for _, owner := range possibleOwners(w) {
		former := serviceNamed(w.Namespace, naming.GeneralName(w.Name, owner, w.Labels))
		r := ix.registry.of(former)
		wasKnown := r != nil && (len(r.Labels) > 0 || len(w.Labels) == 0) // see keptRunService
		if former != w.Service && wasKnown && serviceNamed(w.Namespace, naming.LastingName(w.Name, owner, w.Labels)) == w.Service {
			return former
		}
	}
	return w.Service
}

// findSuccessor relates a run that an earlier release stored as a service to the service of the later runs, so that rules
// which are generated from its calls cover those too.
func (r *Remembered) findSuccessor() {
	if r.Successor != "" || r.Labels[ServiceNameLabel] != "" {
		return
	}
	if job := naming.Job(r.Name, naming.Owner{}, r.Labels, r.Name); job != r.Name {
		r.Successor = job
	}
}

// possibleOwners guesses the owner of a workload, which Workload does not record. The name of a custom controller is a
// prefix of its pods' names, so each prefix that ends at a hyphen is a candidate, as is the whole name. The last
// candidate is the zero Owner, which suffices for built-in controllers because their labels identify them.
func possibleOwners(w *Workload) []naming.Owner {
	var out []naming.Owner
	if w.Operated {
		for end := 1; end <= len(w.Name); end++ {
			if end == len(w.Name) || w.Name[end] == '-' {
				out = append(out, naming.Owner{Name: w.Name[:end]})
			}
		}
	}
	return append(out, naming.Owner{})
}
