package lint

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// vocabulary holds the labels, namespaces and Services of the inventory.
type vocabulary struct {
	pods            knownLabels
	namespaceLabels knownLabels
	namespaces      []string
	services        []string // "shop/cart"
}

// knownLabels holds the labels of either workloads or namespaces.
type knownLabels struct {
	values      map[string][]string  // sorted, by key
	suggestions map[[2]string]string // results of nearest, by key and value
}

func (l *linter) learnLabels() {
	if l.view == nil {
		return
	}
	pods := map[string]map[string]bool{}
	namespaces := map[string]map[string]bool{}
	names := map[string]bool{}
	for _, w := range l.view.Workloads {
		collect(pods, w.NativeLabels())
		for key, value := range w.OtherLabels() {
			collect(pods, identity.Labels{key: value})
		}
		if !names[w.Namespace] {
			names[w.Namespace] = true
			collect(namespaces, namespaceLabels(w))
		}
	}
	l.known = vocabulary{pods: newKnownLabels(pods), namespaceLabels: newKnownLabels(namespaces), namespaces: slices.Sorted(maps.Keys(names))}
	services := map[string]bool{}
	for _, name := range l.view.VIPNames {
		services[name] = true
	}
	for _, s := range l.view.Services {
		services[s.Namespace+"/"+s.Name] = true
	}
	l.known.services = slices.Sorted(maps.Keys(services))
}

func collect(into map[string]map[string]bool, from map[string]string) {
	for k, v := range from {
		if into[k] == nil {
			into[k] = map[string]bool{}
		}
		into[k][v] = true
	}
}

func newKnownLabels(m map[string]map[string]bool) knownLabels {
	out := knownLabels{values: make(map[string][]string, len(m)), suggestions: map[[2]string]string{}}
	for k, values := range m {
		out.values[k] = slices.Sorted(maps.Keys(values))
	}
	return out
}

// use is one occurrence of a label key or value in a selector.
type use struct {
	key, value string // value is empty if the term has only a key
	path       string
	keyPath    string
	excludes   bool // the operator is NotIn or DoesNotExist
}

func isExclusion(e metav1.LabelSelectorRequirement) bool {
	return e.Operator == metav1.LabelSelectorOpNotIn || e.Operator == metav1.LabelSelectorOpDoesNotExist
}

func uses(path string, s *metav1.LabelSelector) []use {
	if s == nil {
		return nil
	}
	var out []use
	for _, k := range slices.Sorted(maps.Keys(s.MatchLabels)) {
		at := fmt.Sprintf("%s.matchLabels[%s]", path, k)
		out = append(out, use{key: k, value: s.MatchLabels[k], path: at, keyPath: at})
	}
	for i, e := range s.MatchExpressions {
		at := fmt.Sprintf("%s.matchExpressions[%d]", path, i)
		excludes := isExclusion(e)
		if len(e.Values) == 0 {
			out = append(out, use{key: e.Key, path: at + ".key", keyPath: at + ".key", excludes: excludes})
		}
		for j, v := range e.Values {
			out = append(out, use{key: e.Key, value: v, path: fmt.Sprintf("%s.values[%d]", at, j), keyPath: at + ".key", excludes: excludes})
		}
	}
	return out
}

// typos reports labels that are not in the inventory but resemble one that is. It returns true if it found any.
func (l *linter) typos(p *policy.Policy, path string, s *metav1.LabelSelector, known knownLabels) bool {
	found := false
	for _, u := range uses(path, s) {
		reported := l.typo(p, u, known)
		found = found || reported
	}
	return found
}

// areDeclared reports whether some permissions of a policy were all written for a release. Their labels come from its
// manifests, so a resemblance to those that run now, as after a rename, is no typo.
func areDeclared(p *policy.Policy, list []reasons.Permission) bool {
	table := reasons.Of(p)
	return len(list) > 0 && !slices.ContainsFunc(list, func(x reasons.Permission) bool {
		return !table.Permission(x.Direction, x.Peer, x.Port).IsDeclared()
	})
}

// typo is like typos for one label.
func (l *linter) typo(p *policy.Policy, u use, known knownLabels) bool {
	values, has := known.values[u.key]
	if !has {
		near := policy.Nearest(u.key, slices.Sorted(maps.Keys(known.values)))
		if near == "" || l.isPastLabel(u) {
			return false
		}
		l.add(p, u.keyPath, checkTypo, "no workload has label %q, but %q is in use", u.key, near).
			fix("write %s", near).replace(u.key, near)
		return true
	}
	if u.value == "" || slices.Contains(values, u.value) {
		return false
	}
	near := l.nearest(u, known)
	if near == "" || l.isPastLabel(u) {
		return false
	}
	l.add(p, u.path, checkTypo, "no workload has label %s=%s; %s=%s is in use", u.key, u.value, u.key, near).
		fix("write %s", near).replace(u.value, near)
	return true
}

// isPastLabel reports whether a service that is not running has a label, or its namespace has.
func (l *linter) isPastLabel(u use) bool {
	return slices.ContainsFunc(l.past, func(w *identity.Workload) bool {
		value, has := w.LabelAmong(u.key, u.value)
		if strings.Contains(u.path, "namespaceSelector") {
			value, has = w.NamespaceLabels[u.key]
		}
		return has && (u.value == "" || u.value == value)
	})
}

// maxNear limits the total number of values that are searched for suggestions.
const maxNear = 10_000_000

// nearest returns the known value that u.value is most likely a typo of, or "".
func (l *linter) nearest(u use, known knownLabels) string {
	label := [2]string{u.key, u.value}
	if near, cached := known.suggestions[label]; cached {
		return near
	}
	values := known.values[u.key]
	l.compared += len(values)
	if l.compared > maxNear {
		return ""
	}
	near := policy.Nearest(u.value, values)
	known.suggestions[label] = near
	return near
}

// checkExclusions looks for typos in the exclusions of a matching selector, because a mistyped
// exclusion excludes nothing.
func (l *linter) checkExclusions(p *policy.Policy, path string, s *metav1.LabelSelector) {
	if s == nil || !slices.ContainsFunc(s.MatchExpressions, isExclusion) {
		return
	}
	known := l.known.pods
	if strings.HasSuffix(path, "namespaceSelector") {
		known = l.known.namespaceLabels
	}
	for _, u := range uses(path, s) {
		if u.excludes {
			l.typo(p, u, known)
		}
	}
}
