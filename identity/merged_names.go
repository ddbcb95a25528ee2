package identity

import "github.com/bulkhead-firewall/bulkhead/internal/naming"

// v0.5.0 removed numbers and hashes from the names of workloads without evidence that they were runs, so that c-10001-db
// and c-10003-db were the service c-db. Its policies and modes use such names. Splitting the service during an upgrade
// would leave its workloads unprotected or cut off, so a node that stored a merged service keeps it.

// MergedService returns the service that v0.5.0 derived from the name of a workload without an owner. ok is false if this
// release derives the same one.
func (w *Workload) MergedService() (merged Service, ok bool) {
	if w.Operated || w.Ownership == ByOwner || w.Labels[ServiceNameLabel] != "" {
		return Service{}, false
	}
	if naming.JobName(w.Labels) != "" || naming.HasLastingOwner(w.Name, naming.Owner{}, w.Labels) || naming.HasRunLabel(w.Labels) {
		return Service{}, false
	}

	own := serviceNamed(w.Namespace, naming.GeneralName(w.Name, naming.Owner{}, w.Labels))
	merged = serviceNamed(w.Namespace, naming.WithoutGeneratedParts(naming.NameOfRun(w.Name, naming.Owner{}, naming.WithoutPlacement(w.Labels))))
	current := serviceNamed(w.Namespace, naming.LastingName(w.Name, naming.Owner{}, w.Labels))
	derived := w.Service == own || w.Service == current || w.Service == merged // and not taken from a configured label
	return merged, derived && merged != own
}

// keptMergedService returns the merged service of a workload, if an earlier release stored it.
func (ix *Index) keptMergedService(w *Workload) (Service, bool) {
	merged, ok := w.MergedService()
	if !ok {
		return Service{}, false
	}
	if own := ix.registry.of(w.Service); own != nil && !own.Unmerged {
		return Service{}, false // the earlier release knew the workload by its present name
	}
	r := ix.registry.of(merged)
	if r == nil || r.Unmerged || r.hasController() {
		return Service{}, false
	}

	// The service db may only ever have had a container of that name, and db-10001 must not join it. If v0.5.0 removed a
	// number or hash, it set Runs, and it labelled a container with the result.
	return merged, r.Runs || naming.HasLabelValue(merged.Name, w.Labels) || !naming.NamesRun(w.Name, merged.Name)
}

func (r *Remembered) hasController() bool {
	l := r.PortableLabels()
	return naming.HasControllerLabels(l) || naming.JobName(l) != ""
}

// restoreKeptLocked moves the workloads that were reported before the stored services into the services that they keep.
func (ix *Index) restoreKeptLocked() {
	for _, r := range ix.records {
		if r.published == nil {
			continue
		}
		if _, kept := ix.keptMergedService(r.published); kept || ix.keptLaunchService(r.published) != r.published.Service {
			ix.publishLocked(r)
			ix.changedLocked()
		}
	}
}
