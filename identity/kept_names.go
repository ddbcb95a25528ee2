package identity

// KeptService returns the service of a workload in the index. That is w.Service, unless the index remembers the workload
// under the name of its run, which v0.4.0 and earlier gave it. Such a workload keeps that name, so that its edges,
// decisions, mutes and modes still apply. Later runs get the lasting name.
func (ix *Index) KeptService(w *Workload) Service {
	if w.Labels[ServiceNameLabel] != "" {
		return w.Service
	}
	for _, owner := range possibleOwners(w) {
		former := serviceNamed(w.Namespace, nameOfRun(w.Name, owner, w.Labels))
		if former == w.Service {
			continue
		}
		r := ix.registry.of(former)
		if r == nil {
			continue
		}
		// A service without labels has that name only because the workload's labels were not known yet.
		if len(r.Labels) == 0 && len(w.Labels) > 0 {
			continue
		}
		if serviceNamed(w.Namespace, lastingName(w.Name, owner, w.Labels)) == w.Service {
			return former
		}
	}
	return w.Service
}

// possibleOwners returns the owners that a workload may have, since it does not record its owner. The labels of built-in
// controllers identify them without one, and a custom controller's name is the beginning of its pods' names.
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
