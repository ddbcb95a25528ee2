package identity

// KeptService returns the service of a workload in the index, which is normally w.Service.
//
// In v0.4.0 and earlier, the name of a service included the parts that identify one run (see nameOfRun). If the index
// remembers the workload under such a name, the workload keeps it, so that its edges, decisions, mutes and modes still
// apply. Later runs get the name without those parts (see lastingName). A service that v0.5.0 merged is kept too; see
// [Workload.MergedService].
func (ix *Index) KeptService(w *Workload) Service {
	if merged, kept := ix.keptMergedService(w); kept {
		return merged
	}
	return ix.keptRunService(w)
}

// keptRunService returns the remembered service that is named after the workload's run, or else w.Service.
func (ix *Index) keptRunService(w *Workload) Service {
	if w.Labels[ServiceNameLabel] != "" {
		return w.Service
	}
	for _, owner := range possibleOwners(w) {
		former := serviceNamed(w.Namespace, nameOfRun(w.Name, owner, w.Labels))
		if former == w.Service {
			continue
		}
		r := ix.registry.of(former)
		if r == nil || strip(numberSuffix, w.Service.Name) == former.Name { // see givenName
			continue
		}
		// A service that was remembered without labels was named before the workload's labels were known. That name is not kept.
		if len(r.Labels) == 0 && len(w.Labels) > 0 {
			continue
		}
		if serviceNamed(w.Namespace, lastingName(w.Name, owner, w.Labels)) == w.Service {
			return former
		}
	}
	return w.Service
}

// possibleOwners guesses the owner of a workload, which Workload does not record. The name of a custom controller is a
// prefix of its pods' names, so each prefix that ends at a hyphen is a candidate, as is the whole name. The last
// candidate is the zero Owner, which suffices for built-in controllers because their labels identify them.
func possibleOwners(w *Workload) []Owner {
	var out []Owner
	if w.Operated {
		for end := 1; end <= len(w.Name); end++ {
			if end == len(w.Name) || w.Name[end] == '-' {
				out = append(out, Owner{Name: w.Name[:end]})
			}
		}
	}
	return append(out, Owner{})
}
