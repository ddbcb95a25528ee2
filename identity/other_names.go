package identity

import (
	"iter"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// Releases have named the same workload differently, and policies and modes in files outlast a release. A workload
// therefore answers to each name that a release derives for it, whichever of them its service has on its node. The names
// follow from its own name and labels, so they are the same on every node, with or without stored services.
//
// The exception is a name under which an earlier release merged workloads without evidence of a run, such as db for
// db-1001. It may belong to an unrelated service; see [Workload.MergedService].

// ContainerLabel lets policies select a container that has no label for its application. The daemon adds it in its own
// records, because an engine cannot add labels to an existing container. The value is the name of the service.
const ContainerLabel = "bulkhead.dev/container"

// maxOtherNames limits Remembered.OtherNames.
const maxOtherNames = 32

// otherNames are the names of a workload besides that of its service. The value is immutable.
type otherNames struct {
	service string // the name that they belong to, because a copy of the workload may get another service
	list    []string
	lasting int // how many names at the start of the list later runs may have too
}

// OtherNames returns the names that other releases give to the service of a workload. Only the workloads of a [View],
// its stand-ins and the results of [WithOtherNames] have them. The caller must not modify the result.
func (w *Workload) OtherNames() []string {
	if w.others == nil || w.others.service != w.Service.Name {
		return nil
	}
	return w.others.list
}

// WithOtherNames returns a workload that no index has yet, with the names that it will have there.
func WithOtherNames(w Workload) *Workload {
	w.others = w.findOtherNames()
	return &w
}

// OtherLabels yields the keys and values with which selectors refer to the other names of a workload.
func (w *Workload) OtherLabels() iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		for _, name := range w.OtherNames() {
			if !yield(ServiceLabel, LabelValue(name)) {
				return
			}
			if w.Labels[ContainerLabel] != "" && !yield(ContainerLabel, name) {
				return
			}
		}
	}
}

// LabelAmong is like [Workload.Label] for a term of a selector that lists some values. If one of them is another name of
// the workload, it returns that one, so that the operator In matches any of its names, and NotIn none.
func (w *Workload) LabelAmong(key string, values ...string) (value string, has bool) {
	if w.others != nil && (key == ServiceLabel || key == ContainerLabel) {
		for otherKey, other := range w.OtherLabels() {
			if otherKey == key && slices.Contains(values, other) {
				return other, true
			}
		}
	}
	return w.Label(key)
}

// NativeLabelsFor is like [Workload.NativeLabels], with the other names that a selector uses. s may be nil.
func (w *Workload) NativeLabelsFor(s *metav1.LabelSelector) Labels {
	out := w.NativeLabels()
	if s == nil {
		return out
	}
	for key, value := range w.OtherLabels() {
		listsIt := func(e metav1.LabelSelectorRequirement) bool { return e.Key == key && slices.Contains(e.Values, value) }
		if s.MatchLabels[key] == value || slices.ContainsFunc(s.MatchExpressions, listsIt) {
			out[key] = value
		}
	}
	return out
}

// findOtherNames returns nil if all releases agree on the name of a workload's service, or if a label names it.
func (w *Workload) findOtherNames() *otherNames {
	if w.Labels[ServiceNameLabel] != "" || w.Service.Name == "" {
		return nil
	}
	owners := possibleOwners(w)
	if w.Operated { // it has an owner, so the rules for bare pods never applied
		owners = owners[:len(owners)-1]
	}

	var lasting, ofRun []string
	for _, owner := range owners {
		if names, run := w.namesUnder(owner); slices.Contains(names, w.Service.Name) || run == w.Service.Name {
			lasting = append(lasting, names...)
			ofRun = append(ofRun, run)
		}
	}

	// A merged service identifies a job if the format of the name shows that the workload is a run.
	if w.isLaunched() && len(lasting) > 0 {
		if merged, ok := w.MergedService(); ok {
			lasting = append(lasting, merged.Name)
		}
	}

	var list []string
	add := func(names []string) {
		for _, name := range names {
			if name != "" && name != w.Service.Name && !slices.Contains(list, name) {
				list = append(list, name)
			}
		}
	}
	add(lasting)
	count := len(list)
	add(ofRun)
	if len(list) == 0 {
		return nil
	}
	return &otherNames{service: w.Service.Name, list: list, lasting: count}
}

// namesUnder returns the names that releases derive for a workload with an owner, the latest first. run is the name that
// includes the identity of its run, or "" if it has none.
func (w *Workload) namesUnder(owner naming.Owner) (names []string, run string) {
	named := func(name string) string { return serviceNamed(w.Namespace, name).Name }
	own := w.Labels
	isContainer := own[ContainerLabel] != ""
	if isContainer {
		own = maps.Clone(own)
		delete(own, ContainerLabel)
	}

	general := naming.GeneralName(w.Name, owner, own)
	names = []string{named(general)}
	if job := naming.Job(w.Name, owner, own, general); job != "" {
		names = []string{named(job), named(general)}

		// The container got its general name as a label, which could then lengthen the name of its service.
		if isContainer {
			labelled := maps.Clone(own)
			labelled[ContainerLabel] = named(general)
			names = append(names, named(naming.GeneralName(w.Name, owner, labelled)))
		}
	}

	// A shorter name would be that of a merged service; see givenName.
	if name := naming.NameOfRun(w.Name, owner, naming.WithoutPlacement(own)); len(name) > len(general) {
		run = named(name)
	}
	return names, run
}

// learnOtherNames adds the other names of a workload that later runs may have too. It drops the oldest beyond the limit.
func (r *Remembered) learnOtherNames(w *Workload) {
	if w.others == nil {
		return
	}
	for _, name := range w.others.list[:w.others.lasting] {
		if !slices.Contains(r.OtherNames, name) {
			r.OtherNames = append(slices.Clip(r.OtherNames), name)
		}
	}
	r.OtherNames = r.OtherNames[max(0, len(r.OtherNames)-maxOtherNames):]
}

// otherNames returns the names for the stand-in of a service, which stands for all of its runs.
func (r *Remembered) otherNames() *otherNames {
	if len(r.OtherNames) == 0 {
		return nil
	}
	return &otherNames{service: r.Name, list: r.OtherNames, lasting: len(r.OtherNames)}
}
