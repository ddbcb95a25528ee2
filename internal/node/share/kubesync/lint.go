package kubesync

import (
	"cmp"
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
	// lintLater is how long after a pod or Service changed.
	lintLater = time.Minute
)

// lintWithinLocked schedules a lint run unless an earlier one is due.
func (k *API) lintWithinLocked(wait time.Duration) {
	if due := time.Now().Add(wait + rand.N(reportJitter)); k.lintDue.IsZero() || due.Before(k.lintDue) {
		k.lintDue = due
	}
}

// lint checks the policies of the API server for typos and writes an Event for each finding.
func (k *API) lint() {
	k.mu.Lock()
	due := !k.lintDue.IsZero() && time.Now().After(k.lintDue)
	if due {
		k.lintDue = time.Time{}
	}
	k.mu.Unlock()
	if !due {
		return
	}
	var list []policy.Policy
	names := map[string]store.PolicyRef{}
	policies := k.desired.Snapshot().Policies
	for s, h := range policies.ByRef {
		if h.From == store.SourceKubernetes && len(list) < desired.MaxLinted {
			list = append(list, h.Policy)
			names[h.Policy.Key().String()] = s
		}
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		k.log.Error("policies of the Kubernetes API not checked", "err", err)
		return
	}
	view := k.index.View()
	findings := map[string]string{}
	found := map[string]string{}
	for _, f := range lint.Check(set, view, lint.Options{Strict: true, Bound: 1}) { // rules are not compared
		key := policyKey(names[f.Policy])
		if slices.Contains(desired.TypoChecks, f.Check) && found[key] == "" {
			findings[key] = fmt.Sprintf("%s: %s; %s", f.Path, f.Message, f.Fix)
			if found[key] = findings[key]; !visibleIn(names[f.Policy].Namespace, &f, view) {
				found[key] = f.Path + ": it matches nothing in the cluster; check the spelling, or ask an administrator for the finding in: kubectl bulkhead status"
			}
		}
	}
	k.mu.Lock()
	reported := k.findingsReported
	uids := maps.Clone(k.uids)
	k.findings = findings
	k.findingsReported = map[string]string{}
	k.mu.Unlock()
	missing := policies.MissingGroups() // only for Events: the status lists them for all sources
	for _, s := range names {
		key := policyKey(s)
		if found[key] = cmp.Or(missing[s], found[key]); found[key] == "" {
			continue
		}
		var err error
		if reported[key] != found[key] {
			k.log.Warn("policy has a lint finding", "policy", s.String(), "err", found[key])
			err = k.warnOnce(live.Reference{Kind: kindOf(s), Namespace: s.Namespace, Name: s.Name, UID: uids[key]}, "PolicyNotAsMeant", found[key])
		}
		k.mu.Lock()
		if err == nil {
			k.findingsReported[key] = found[key]
		} else {
			k.lintWithinLocked(lintLater)
		}
		k.mu.Unlock()
	}
}

// visibleIn reports whether the users of a namespace may read a finding about one of its policies. A suggestion comes
// from the whole cluster, so it could reveal the labels, ports or names of other namespaces.
func visibleIn(namespace string, f *lint.Finding, view *identity.View) bool {
	switch {
	case namespace == "" || f.Check == "never-matches":
		return true
	case f.Check == "service-port":
		return strings.HasPrefix(f.Service, namespace+"/") || f.Service == "default/kubernetes"
	case f.Check == "unknown-port-name" && strings.HasPrefix(f.Path, "spec.ingress"):
		return true
	}
	return f.New != "" && slices.ContainsFunc(view.In(namespace), func(w *identity.Workload) bool {
		for _, labels := range []identity.Labels{w.Labels, w.NamespaceLabels} {
			for key, value := range labels {
				if key == f.New || value == f.New {
					return true
				}
			}
		}
		return namespace == f.New || slices.ContainsFunc(w.Ports, func(p identity.ContainerPort) bool { return p.Name == f.New })
	})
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
