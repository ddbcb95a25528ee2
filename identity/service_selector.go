package identity

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// Of returns a selector for the current and future workloads of a service that matches no other service in the
// namespace. It uses only the workloads' own labels, as a NetworkPolicy must, and remembered ones if no workload runs.
//
// If no such selector exists, exact is false and the selector has the stable labels that the workloads share. It is empty
// if there are none.
func (x *Selectors) Of(s Service) (sel metav1.LabelSelector, exact bool) {
	c := x.newSearch(s)
	if labels, ok := c.byStableLabels(); ok {
		return metav1.LabelSelector{MatchLabels: labels}, true
	}
	for _, labels := range []Labels{c.namingLabels(), c.stable} {
		if sel, ok := c.withExclusions(labels); ok {
			return sel, true
		}
	}
	if labels, ok := c.byNamedVersion(); ok {
		return metav1.LabelSelector{MatchLabels: labels}, true
	}
	return metav1.LabelSelector{MatchLabels: c.stable}, false
}

// selectorSearch holds the candidate labels for a service's selector.
type selectorSearch struct {
	*Selectors
	service Service
	stable  Labels // the labels that all its workloads share and that outlast a release
	version Labels // volatile labels whose value is part of the service's name, so that they last as long as the service
}

func (x *Selectors) newSearch(s Service) *selectorSearch {
	c := &selectorSearch{Selectors: x, service: s, stable: x.stableLabels(s), version: Labels{}}
	for key, value := range x.shared(s) {
		_, stable := c.stable[key]
		if !stable && isCandidate(key, value) && isInName(key, value, s.Name) {
			c.version[key] = value
		}
	}
	return c
}

// isInName reports whether a label is part of a service's name, as version=v2 is of reviews-v2, and shard=0 of db-shard0.
func isInName(key, value, service string) bool {
	value = strings.ReplaceAll(value, ".", "-")
	unqualifiedKey := key[strings.LastIndexByte(key, '/')+1:]
	return naming.HasParts(service, value) || naming.HasParts(service, unqualifiedKey+value)
}

// isCandidate reports whether a label can be part of a selector at all.
func isCandidate(key, value string) bool {
	if naming.PerWorkload[key] || naming.IsPlacement(key) || IsDerivedLabel(key) {
		return false
	}
	return len(content.IsLabelKey(key)) == 0 && len(content.IsLabelValue(value)) == 0
}

// stableLabels returns the labels of a service that identify no version, role, member, run or node.
func (x *Selectors) stableLabels(s Service) Labels {
	shared := x.shared(s)
	out := Labels{}
	for key, value := range shared {
		namesMember := value != s.Name && naming.BaseName(value) == s.Name
		volatile := naming.IsVolatile(key, value) || naming.OfImage(key, shared) || runtimeRole(key, value) || namesMember
		if volatile && !slices.Contains(x.order, key) { // a preferred label is kept even if it looks volatile
			continue
		}
		if isCandidate(key, value) && !x.isOfRun(s, value) {
			out[key] = value
		}
	}
	return out
}

// isOfRun reports whether the value of a label identifies one run or revision of a service.
func (x *Selectors) isOfRun(s Service, value string) bool {
	if x.facts[s].runs && naming.NamesRun(value, s.Name) {
		return true
	}
	stem, _ := naming.CutLastPart(value)
	return stem == s.Name && naming.RevisedName(value, x.byService[s][0].labels) != ""
}

// ownerLabels returns the labels that distinguish this installation from other installations of the same software. They
// are part of the selector even if no other installation exists yet.
func (c *selectorSearch) ownerLabels() map[string]string {
	out := map[string]string{}
	operated := false
	for k, val := range c.stable {
		cluster := naming.ClusterKey.MatchString(k)
		installation := slices.Contains(naming.InstallationLabels, k) && strings.HasPrefix(c.service.Name+"-", val+"-")
		if cluster || installation {
			out[k] = val
			operated = operated || cluster
		}
	}
	for k, val := range c.stable {
		// An operator's jobs and proxies have the cluster label too, so the label that tells them apart is needed as well.
		if operated && kindKey.MatchString(k) {
			out[k] = val
		}
	}
	return out
}

// intersect returns the labels that a and b share.
func intersect(a, b Labels) Labels {
	out := Labels{}
	for k, v := range a {
		if have, ok := b[k]; ok && have == v {
			out[k] = v
		}
	}
	return out
}

// byStableLabels tries selectors from simplest to most complex: the label whose value is the service's name, the labels
// that name the application and its component, and the smallest sufficient set of labels.
func (c *selectorSearch) byStableLabels() (Labels, bool) {
	named := c.ownerLabels()
	// Without an installation label, the name alone could also match other charts of this software, so add the component.
	if component := naming.PartLabels[0]; len(named) == 0 && c.stable[component] == c.service.Name {
		named[component] = c.service.Name
	}
	for _, key := range c.keysWithName() {
		named[key] = c.service.Name
		if c.isUnique(named) {
			return named, true
		}
	}
	named = c.namingLabels()
	if c.isUnique(named) {
		return named, true
	}
	if c.isUnique(c.stable) {
		return c.minimize(c.stable, named), true
	}
	return nil, false
}

// byNamedVersion selects one of several versions that run side by side, such as reviews-v2, by its version label.
func (c *selectorSearch) byNamedVersion() (Labels, bool) {
	all := maps.Clone(c.stable)
	maps.Copy(all, c.version)
	if !c.isUnique(all) {
		return nil, false
	}
	return c.minimize(all, c.namingLabels()), true
}

// keysWithName returns the keys of the labels whose value is the service's name, in order of preference. It omits those
// that are not enough alone, because other charts use the same values.
func (c *selectorSearch) keysWithName() []string {
	insufficient := slices.Concat(naming.InstallationLabels, naming.PartLabels, naming.ComposeLabels)
	var keys []string
	for _, key := range slices.Concat(c.order, sortedKeys(c.stable)) {
		if c.stable[key] == c.service.Name && !slices.Contains(insufficient, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// namingLabels returns the labels that name the service, its application, its installation and its component.
func (c *selectorSearch) namingLabels() Labels {
	keys := slices.Concat(c.keysWithName(), naming.InstallationLabels, naming.PartLabels, naming.ComposeLabels)
	if at := slices.IndexFunc(c.order, c.stable.hasKey); at >= 0 {
		keys = append(keys, c.order[at]) // one application label is enough
	}
	named := c.ownerLabels()
	for _, key := range keys {
		if value, has := c.stable[key]; has {
			named[key] = value
		}
	}
	return named
}

// isUnique reports whether no other service has these labels.
func (c *selectorSearch) isUnique(labels map[string]string) bool {
	for set := range c.matching(labels) {
		if c.excludes(set) {
			return false
		}
	}
	return len(labels) > 0 // an empty selector would match every workload
}

// excludes reports whether the selector must not match a set of labels. That applies to the labels of every other service,
// even one that has ended, because it may run again. The exception is a service that may be this one under another name.
func (c *selectorSearch) excludes(set *labelSet) bool {
	other := set.service
	return other != c.service && !c.mayBeRenamed(other) && !c.mayBeOtherRun(other)
}

func (l Labels) hasKey(key string) bool {
	_, has := l[key]
	return has
}

func (l Labels) hasAll(want map[string]string) bool {
	for k, val := range want {
		if have, ok := l[k]; !ok || have != val {
			return false
		}
	}
	return true
}

// minimize removes the labels that are not needed to exclude other services, starting with version
// labels. It keeps the labels in named.
func (c *selectorSearch) minimize(labels, named map[string]string) map[string]string {
	out := maps.Clone(labels)
	for _, key := range append(sortedKeys(c.version), sortedKeys(c.stable)...) {
		val, has := out[key]
		_, required := named[key]
		if !has || required {
			continue
		}
		delete(out, key)
		if !c.isUnique(out) {
			out[key] = val
		}
	}
	return out
}

// withExclusions returns a selector for the given labels that excludes the other matching services
// by label keys that only they have.
func (c *selectorSearch) withExclusions(labels map[string]string) (metav1.LabelSelector, bool) {
	sel := metav1.LabelSelector{MatchLabels: labels}
	if len(labels) == 0 {
		return sel, false
	}
	var keys []string
	for set := range c.matching(labels) {
		if !c.excludes(set) || slices.ContainsFunc(keys, set.labels.hasKey) {
			continue
		}
		key := c.keyOnlyIn(set)
		if key == "" {
			return sel, false
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
			absent := metav1.LabelSelectorRequirement{Key: key, Operator: metav1.LabelSelectorOpDoesNotExist}
			sel.MatchExpressions = append(sel.MatchExpressions, absent)
		}
	}
	return sel, true
}

// keyOnlyIn returns the key of a lasting label that another service has and this one never had, or "".
func (c *selectorSearch) keyOnlyIn(set *labelSet) string {
	own := c.facts[c.service]
	for _, key := range sortedKeys(naming.Own(set.labels)) {
		if !own.keys[key] && naming.IsStable(key, set.labels) && isCandidate(key, set.labels[key]) {
			return key
		}
	}
	// The value of job-name differs for each run, but its key still tells a Job from other workloads.
	if other := c.facts[set.service]; other.keys["job-name"] && !other.controlled && !own.isJob() {
		return "job-name"
	}
	return ""
}
