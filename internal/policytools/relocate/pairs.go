package relocate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
)

const nameLabel = corev1.LabelMetadataName

// pair is a pod of the source and its counterpart in the target.
type pair struct {
	source, target *effect.Party
	assumed        bool // only a selector for other pods names its labels
}

// divide separates the parties of both environments from the shared ones. The labels of a shared pod also give a pair,
// because a selector that is not limited to an environment matches them there too.
func (m *mapper) divide(parties []*effect.Party) (shared []*effect.Party, pairs []pair) {
	back := &mapper{namespaces: m.namespaces.inverse(), projects: m.projects.inverse(), projectLabel: m.projectLabel}
	seen := map[string]bool{}
	add := func(w *identity.Workload, assumed bool) {
		if id := fmt.Sprint(w.NamespaceLabels, w.Labels, assumed); !seen[id] {
			seen[id] = true
			pairs = append(pairs, pair{partyOf(w), partyOf(m.workload(w)), assumed})
		}
	}

	for _, p := range parties {
		switch w := p.Workload; {
		case w == nil:
			shared = append(shared, p)
		case m.contains(w):
			add(m.placed(w, w.Namespace, m.projectOf(w)), false)
		case back.contains(w):
			add(back.workload(m.placed(w, w.Namespace, back.projectOf(w))), false)
		default:
			shared = append(shared, p)
			for _, moved := range m.inEachSource(w) {
				add(moved, true)
			}
		}
	}
	return shared, pairs
}

// partyOf returns a party with an ID of its own, because a workload's traffic with itself is not filtered.
func partyOf(w *identity.Workload) *effect.Party {
	w.ID = fmt.Sprintf("%p", w)
	return &effect.Party{Kind: effect.Labelled, Workload: w}
}

func (m *mapper) contains(w *identity.Workload) bool {
	return m.namespaces[w.Namespace] != "" || m.projectOf(w) != ""
}

// projectOf returns the source project that the labels of a stand-in imply, or "".
func (m *mapper) projectOf(w *identity.Workload) string {
	for _, from := range slices.Backward(slices.Sorted(maps.Keys(m.projects))) {
		one := mapper{projects: Map{from: m.projects[from]}}
		for key, value := range w.Labels {
			if one.label(key, value) != value {
				return from
			}
		}
	}
	return ""
}

// inEachSource returns a pod with the labels of a shared one for each source that it could be in.
func (m *mapper) inEachSource(w *identity.Workload) (out []*identity.Workload) {
	for _, from := range slices.Sorted(maps.Keys(m.namespaces)) {
		moved := m.placed(w, from, "")
		moved.NamespaceLabels = identity.Labels{nameLabel: from}
		out = append(out, moved)
	}
	isPlain := w.Labels[directory.ContainerLabel] != "" // only a container outside all projects has this label
	if directory.Project(w.Labels) == "" && w.Labels[identity.ServiceLabel] == "" && !isPlain {
		for _, from := range slices.Sorted(maps.Keys(m.projects)) {
			out = append(out, m.placed(w, w.Namespace, from))
		}
	}
	return out
}

// placed returns a copy of a stand-in in a namespace and, unless that is empty, a project.
func (m *mapper) placed(w *identity.Workload, namespace, project string) *identity.Workload {
	out := *w
	out.Namespace = namespace
	out.Service.Namespace = namespace
	out.NamespaceLabels = maps.Clone(w.NamespaceLabels)
	out.NamespaceLabels[nameLabel] = namespace
	out.Labels = identity.Labels{}
	if project != "" {
		out.Labels[m.projectLabel] = project
	}
	maps.Copy(out.Labels, w.Labels)
	return &out
}

// workload returns the counterpart of a stand-in.
func (m *mapper) workload(w *identity.Workload) *identity.Workload {
	out := m.placed(w, cmp.Or(m.namespaces[w.Namespace], w.Namespace), "")
	out.Service.Name, _ = m.prefixed(w.Service.Name)
	for key, value := range out.Labels {
		out.Labels[key] = m.label(key, value)
	}
	return out
}

func (m Map) inverse() Map {
	out := Map{}
	for from, to := range m {
		out[to] = max(out[to], from)
	}
	return out
}

func (m Map) hasTarget(name string) bool { return m.inverse()[name] != "" }
