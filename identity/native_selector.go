package identity

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// NativeSelectorOf is like [Selectors.Native] for a single service.
func (v *View) NativeSelectorOf(s Service, order []string) metav1.LabelSelector {
	return v.Selectors(s.Namespace, order).Native(s)
}

// Native returns the selector of a service for a policy that sees derived labels. It uses the workloads' own labels if
// they identify the service, and [ServiceLabel] if they are missing, shared with another service, or volatile.
func (x *Selectors) Native(s Service) metav1.LabelSelector {
	c := x.newSearch(s)
	if own, ok := c.nativeLabels(); ok {
		return metav1.LabelSelector{MatchLabels: own}
	}
	if successor := x.facts[s].successor; successor != "" {
		return metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{
			{Key: ServiceLabel, Operator: metav1.LabelSelectorOpIn, Values: []string{LabelValue(successor), LabelValue(s.Name)}},
		}}
	}
	return metav1.LabelSelector{MatchLabels: Labels{ServiceLabel: LabelValue(s.Name)}}
}

// nativeLabels returns the service's own labels if they are a better selector than its name.
func (c *selectorSearch) nativeLabels() (Labels, bool) {
	own, ok := c.byStableLabels()
	if !ok {
		own, ok = c.byNamedVersion()
	}
	if c.facts[c.service].successor != "" && naming.HasLabelValue(c.service.Name, own) { // the later runs have another value
		return nil, false
	}
	if !ok || !c.facts[c.service].runs || c.hasDoubtfulName() {
		return own, ok
	}
	// A workflow engine or CI runner gives the same labels to everything that it runs. The labels of a run are therefore
	// used only if they name its application or its service; other labels are unique only by chance.
	namesApplication := slices.ContainsFunc(c.order, func(key string) bool { return own[key] != "" })
	return own, namesApplication || naming.HasLabelValue(c.service.Name, own)
}

// Doubt explains why the result of [Selectors.Native] may not cover exactly the future workloads of a service, and what
// to change. It returns "" if there is no such reason.
func (x *Selectors) Doubt(s Service) string {
	c := x.newSearch(s)
	if image := x.shared(s)[UnnamedLabel]; image != "" {
		return fmt.Sprintf("its containers have no name, so it stands for every unnamed container of image %s; "+
			"start them with --name, or with the label %s=NAME", image, ServiceNameLabel)
	}
	if !c.hasDoubtfulName() {
		return ""
	}
	if _, byLabels := c.nativeLabels(); byLabels && !c.hasOtherRun() {
		return ""
	}
	stem, last := naming.CutLastPart(s.Name)
	return fmt.Sprintf("%q in its name may identify a single run; if so, set the label %s=%s in its pod template",
		last, ServiceNameLabel, LabelValue(stem))
}

// hasDoubtfulName reports whether the name of the service may be that of one run.
func (c *selectorSearch) hasDoubtfulName() bool {
	_, last := naming.CutLastPart(c.service.Name)
	facts := c.facts[c.service]
	nameLasts := facts.controlled || facts.successor != "" || facts.keys[ServiceNameLabel]
	return !nameLasts && mayBeRandom(last) && !naming.RunnerService.MatchString(c.service.Name)
}

func mayBeRandom(part string) bool {
	return len(part) >= naming.MinGenerated && strings.ContainsAny(part, "0123456789") && !naming.RealWords["-"+part]
}

// hasOtherRun reports whether the stable labels of the service match another service that may be a run of the same program.
func (c *selectorSearch) hasOtherRun() bool {
	for set := range c.matching(c.stable) {
		if set.service != c.service && c.mayBeOtherRun(set.service) {
			return true
		}
	}
	return false
}

// mayBeOtherRun reports whether two services have the same stable labels, and names that may be those of two runs.
func (c *selectorSearch) mayBeOtherRun(other Service) bool {
	return c.differsInRandomPart(other) && maps.Equal(c.stable, c.stableLabels(other))
}

// differsInRandomPart reports whether the names of two services differ only in a last part that may be random. One of the
// names may lack that part altogether, if its service consists of runs.
func (c *selectorSearch) differsInRandomPart(other Service) bool {
	if c.facts[c.service].controlled || c.facts[other].controlled {
		return false
	}
	ownStem, ownPart := naming.CutLastPart(c.service.Name)
	otherStem, otherPart := naming.CutLastPart(other.Name)
	switch {
	case ownStem == other.Name:
		return mayBeRandom(ownPart) && c.facts[other].runs
	case otherStem == c.service.Name:
		return mayBeRandom(otherPart) && c.facts[c.service].runs
	case ownStem != otherStem || len(ownPart) != len(otherPart):
		return false
	case !mayBeRandom(ownPart) && !mayBeRandom(otherPart):
		return false
	}
	const prefixLen = 3 // parts that begin alike, such as shard1 and shard2, are not random
	return ownPart[:prefixLen] != otherPart[:prefixLen]
}

// mayBeRenamed reports whether one of two long-running services may have replaced the other: at most one runs, and their
// templates have the same labels.
func (c *selectorSearch) mayBeRenamed(other Service) bool {
	own := c.facts[c.service]
	theirs := c.facts[other]
	bothRunning := own.running && theirs.running
	if !own.isLongRunning() || !theirs.isLongRunning() || bothRunning {
		return false
	}
	return maps.Equal(c.templateLabels(c.service), c.templateLabels(other))
}

// templateLabels returns those common labels of a service's workloads that are candidates for a selector.
func (x *Selectors) templateLabels(s Service) Labels {
	out := x.shared(s)
	maps.DeleteFunc(out, func(key, value string) bool { return !isCandidate(key, value) })
	return out
}

func (f serviceFacts) isLongRunning() bool { return f.controlled && !f.runs }
