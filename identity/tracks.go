package identity

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// Tracks describes the services that a Kubernetes Service selects now or will select after the next canary or
// blue/green release.
type Tracks struct {
	Selector Labels    // the Service's selector without the labels of a release, and with those of the installation
	Services []Service // services whose workloads all match Selector, sorted
	Versions bool      // the services' labels differ only in track, version and name
	Widened  bool      // Selector lacks a label of the Service's selector
}

// Tracks generalizes the selector of a Service to all release tracks. The result is empty if the selector depends on a
// role that changes at runtime, or if it also matches a Job, which is not a release of the server.
func (x *Selectors) Tracks(selector Labels) Tracks {
	t := Tracks{Selector: Labels{}, Versions: true}
	for k, v := range selector {
		switch {
		case runtimeRole(k, v), IsDerivedLabel(k):
			return Tracks{}
		case trackLabel(k, v), naming.ReleaseKey.MatchString(k), naming.IsPlacement(k):
			t.Widened = true
		default:
			t.Selector[k] = v
		}
	}
	matched := map[Service]bool{}
	for set := range x.matching(t.Selector) {
		if x.facts[set.service].isPlainJob() {
			return Tracks{}
		}
		matched[set.service] = true
	}
	var first Labels
	byName := func(a, b Service) int { return strings.Compare(a.Name, b.Name) }
	for _, s := range slices.SortedFunc(maps.Keys(matched), byName) {
		labels := x.shared(s)
		if labels.hasAll(t.Selector) {
			t.Services = append(t.Services, s)
		}
		maps.DeleteFunc(labels, func(k, v string) bool { return t.Selector[k] != v && differsByRelease(s, k, v) })
		if first == nil {
			first = labels
		}
		t.Versions = t.Versions && maps.Equal(first, labels)
	}
	x.keepInstallation(&t)
	return t
}

// differsByRelease reports whether a label of a service may differ from that of another release of the same program.
func differsByRelease(s Service, key, value string) bool {
	namesService := value == s.Name && !slices.Contains(naming.PartLabels, key)
	return namesService || trackLabel(key, value) || naming.PerWorkload[key] || naming.ChangingKey.MatchString(key) || naming.IsPlacement(key)
}

// keepInstallation adds the installation labels that all tracks share to their selector. A Service whose selector lacks
// them would otherwise extend a rule to a second installation of the same chart.
func (x *Selectors) keepInstallation(t *Tracks) {
	if len(t.Services) == 0 {
		return
	}
	sharedByTracks := x.stableLabels(t.Services[0])
	for _, s := range t.Services[1:] {
		sharedByTracks = intersect(sharedByTracks, x.shared(s))
	}
	for _, key := range naming.InstallationLabels {
		if value, has := sharedByTracks[key]; has && !trackLabel(key, value) {
			t.Selector[key] = value
		}
	}
}
