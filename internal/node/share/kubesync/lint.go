package kubesync

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

const (
	// lintSoon is the delay before a changed policy is linted, so that pods deployed with it can start.
	lintSoon = 5 * time.Second
	// lintLater is the delay after a pod or Service has changed.
	lintLater = time.Minute
)

// lintWithinLocked schedules a lint run unless an earlier one is due.
func (k *API) lintWithinLocked(wait time.Duration) {
	due := time.Now().Add(wait + rand.N(reportJitter))
	if k.lintDue.IsZero() || due.Before(k.lintDue) {
		k.lintDue = due
	}
}

// lint checks the policies of the API server for typos. All nodes find the same, so only the elected daemon writes an Event
// for each finding.
func (k *API) lint(ctx context.Context) {
	due := k.takeLintDue()
	if !due {
		return
	}
	var list []policy.Policy
	refs := map[string]store.PolicyRef{} // by the name that a finding has
	policies := k.desired.Snapshot().Policies
	for ref, p := range policies.ByRef {
		if p.From == store.SourceKubernetes && len(list) < desired.MaxLinted {
			list = append(list, p.Policy)
			refs[p.Policy.Key().String()] = ref
		}
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		k.log.Error("policies of the Kubernetes API not checked", "err", err)
		return
	}
	findings, events := findTypos(set, refs, k.index.View(), nil)
	if templates := k.templatesFor(ctx, findings, set, refs); len(templates) > 0 {
		findings, events = findTypos(set, refs, k.index.View(), templates)
	}
	k.mu.Lock()
	reported := k.findingsReported
	uids := maps.Clone(k.uids)
	k.findings = findings
	k.findingsReported = map[string]string{}
	k.mu.Unlock()
	missing := policies.MissingGroups() // only for Events: the status lists them for all sources
	for _, ref := range refs {
		key := policyKey(ref)
		events[key] = cmp.Or(missing[ref], events[key])
		if events[key] != "" {
			k.reportFinding(ref, uids[key], events[key], reported[key])
		}
	}
}

// reportFindingsAgain schedules the Events for the findings from before this daemon was elected.
func (k *API) reportFindingsAgain() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.findingsReported) > 0 {
		clear(k.findingsReported)
		k.lintWithinLocked(0)
	}
}

// takeLintDue reports whether a lint run is due, and if so clears the schedule.
func (k *API) takeLintDue() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.lintDue.IsZero() || !time.Now().After(k.lintDue) {
		return false
	}
	k.lintDue = time.Time{}
	return true
}

// findTypos returns the first finding of each policy, by objectKey. full has the complete texts. visible has the texts
// for the users of the policy's namespace, which reveal nothing about other namespaces.
func findTypos(set *policy.Set, refs map[string]store.PolicyRef, view *identity.View, templates []*identity.Workload) (full, visible map[string]string) {
	full = map[string]string{}
	visible = map[string]string{}
	isTypo := func(f lint.Finding) bool { return slices.Contains(desired.TypoChecks, f.Check) }
	for _, f := range lint.Check(set, view, lint.Options{Strict: true, Bound: 1, Templates: templates, Keep: isTypo}) { // rules are not compared
		ref := refs[f.Policy]
		key := policyKey(ref)
		if full[key] != "" {
			continue
		}
		full[key] = fmt.Sprintf("%s: %s; %s", f.Path, f.Message, f.Fix)
		visible[key] = full[key]
		if !visibleIn(ref.Namespace, &f, view) {
			visible[key] = f.Path + ": it matches nothing in the cluster; check the spelling, " +
				"or ask an administrator for the finding in: kubectl bulkhead status"
		}
	}
	return full, visible
}

// reportFinding writes an Event for a finding that differs from the previous one, and schedules a retry if that fails.
func (k *API) reportFinding(ref store.PolicyRef, uid, finding, previous string) {
	var err error
	if finding != previous {
		k.log.Warn("policy has a lint finding", "policy", ref.String(), "err", finding)
	}
	if finding != previous && k.Leading() {
		object := live.Reference{Kind: kindOf(ref), Namespace: ref.Namespace, Name: ref.Name, UID: uid}
		err = k.warnOnce(object, "PolicyNotAsMeant", finding)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil {
		k.lintWithinLocked(lintLater)
		return
	}
	k.findingsReported[policyKey(ref)] = finding
}

// visibleIn reports whether the users of a namespace may read a finding about one of its policies. A suggestion comes
// from the whole cluster, so it could reveal the labels, ports or names of other namespaces.
func visibleIn(namespace string, f *lint.Finding, view *identity.View) bool {
	if f.Check == "node-not-denied" { // it names nothing of the cluster
		return true
	}
	switch {
	case namespace == "" || f.Check == "never-matches":
		return true
	case f.Check == "service-port":
		return strings.HasPrefix(f.Service, namespace+"/") || f.Service == "default/kubernetes"
	case f.Check == "unknown-port-name" && strings.HasPrefix(f.Path, "spec.ingress"):
		return true
	}
	if f.New == "" { // it has no suggested word that could be checked
		return false
	}
	return slices.ContainsFunc(view.In(namespace), func(w *identity.Workload) bool {
		return namespace == f.New || usesWord(w, f.New)
	})
}

// usesWord reports whether a word is the key or value of a label of a workload or its namespace, or a port name.
func usesWord(w *identity.Workload, word string) bool {
	for _, labels := range []identity.Labels{w.Labels, w.NamespaceLabels} {
		for key, value := range labels {
			if key == word || value == word {
				return true
			}
		}
	}
	return slices.ContainsFunc(w.Ports, func(p identity.ContainerPort) bool { return p.Name == word })
}

// LintWarnings lists the lint findings for the status.
func (k *API) LintWarnings() []string {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []string
	for _, key := range slices.Sorted(maps.Keys(k.findings)) {
		if len(out) < desired.MaxReported {
			kind, name, _ := strings.Cut(key, "/")
			out = append(out, live.Kind(kind).One()+" "+name+": "+k.findings[key])
		}
	}
	return out
}
