// Package lookups chooses the DNS query filter of each workload, reports the queries that it denies, and records the
// outside names that services look up. No verdict depends on it: the kernel decides alone.
package lookups

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Watcher follows the lookups of one workload. It implements [monitor.Monitor]. OnResponse, OnDenied, Report and
// Problem are safe for concurrent use; the other methods are for the goroutine of the workload.
type Watcher struct {
	scope   monitor.Scope
	history *History

	reader    *reader // nil: the workload has no filter
	startedAs string  // the service for which the workload's start was recorded

	mu      sync.Mutex
	me      *identity.Workload
	rules   state.Lookups
	changed time.Time // when the rules last did
	domain  string    // the cluster's domain, if it is known and not the default
	problem error     // why the rules are not applied
	denials *denials  // nil until the rules first restrict lookups
	piece   piece
}

// New returns the Watcher of a workload.
func New(scope monitor.Scope, history *History) *Watcher {
	return &Watcher{scope: scope, history: history}
}

// Filter adopts new rules and returns their filter. If they cannot be applied, it warns and restricts nothing.
func (w *Watcher) Filter(me *identity.Workload, rules state.Lookups) firewall.QueryFilter {
	w.SetRules(me, rules)
	record := w.scope.Record()
	filter, err := filterFor(rules, clusterDomain(record.Search), record.Engine != "")
	w.scope.WarnIf("lookups", err != nil, "the DNS lookups of %s are not restricted: %v", w.scope, err)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.problem = err
	return filter
}

// SetRules is the part of Filter that needs no kernel.
func (w *Watcher) SetRules(me *identity.Workload, rules state.Lookups) {
	search := w.scope.Record().Search
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.denials == nil && restricts(rules) {
		w.denials = newDenials(search)
	}
	if w.me != nil && !rules.Same(w.rules) {
		w.changed = w.scope.Now()
		if w.denials != nil {
			w.denials.forget(func(name string) bool { return rules.DeniedBy(name) == nil })
		}
	}
	w.me, w.rules, w.domain = me, rules, clusterDomain(search)
}

func restricts(rules state.Lookups) bool {
	return rules.Mode != policy.Learn && (rules.Active.Restricted() || rules.Tried.Restricted())
}

func filterFor(rules state.Lookups, domain string, docker bool) (firewall.QueryFilter, error) {
	list := rules.Active
	if !list.Restricted() && !list.OverLimit() {
		list = rules.Tried
	}
	if list.OverLimit() {
		return firewall.QueryFilter{}, fmt.Errorf("its policies have %d names, and the limit is %d; use wildcards",
			len(list.Names), policy.MaxLookupNames)
	}
	if !list.Restricted() || rules.Mode == policy.Learn {
		return firewall.QueryFilter{}, nil
	}

	patterns := list.Patterns()
	if domain != "" {
		patterns = append(patterns, "*."+domain)
	}
	filter, err := firewall.NewQueryFilter(patterns, docker)
	filter.LogOnly = err == nil && !rules.Enforced()
	return filter, err
}

// clusterDomain returns the domain of a search list that the kubelet wrote, unless it is the default.
func clusterDomain(search []string) string {
	if len(search) < 3 || search[1] != "svc."+search[2] || !strings.HasSuffix(search[0], "."+search[1]) {
		return ""
	}
	if search[2] == "cluster.local" {
		return ""
	}
	return search[2]
}

// Problem returns why the workload's lookups are not restricted although policy says so, or nil.
func (w *Watcher) Problem() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.problem
}

func (w *Watcher) isInternalLocked(name string) bool {
	return policy.IsInternalName(name) || (w.domain != "" && strings.HasSuffix(name, "."+w.domain))
}

func (w *Watcher) deniesLocked(name string) bool {
	return !w.isInternalLocked(name) && w.rules.DeniedBy(name) != nil
}

// OnResponse learns from a DNS response to the workload.
func (w *Watcher) OnResponse(response []byte) {
	l, ok := dnspacket.ReadLookup(response)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !ok || w.me == nil || l.Name == "" {
		return
	}
	denied := w.deniesLocked(l.Name)
	if denied && w.rules.Verdict(l.Name) == policy.Deny {
		return // the response is the filter's own
	}
	if restricts(w.rules) {
		w.denials.see(l.Name, sighting{at: w.scope.Now(), answered: true, exists: l.Exists}, denied)
	}

	list := absent
	if l.Exists {
		list = found
	}
	for _, name := range append(l.Targets, l.Name) {
		if !denied && !w.isInternalLocked(name) && !w.deniesLocked(name) {
			w.history.add(w.me.Service.String(), name, list)
		}
	}
}

// Follow starts or stops reading the filter's log. Call it before the rules of spec are applied.
func (w *Watcher) Follow(spec firewall.Spec) {
	filters := spec.Queries.Allowed != nil
	if r := w.reader; r != nil && !(filters && slices.EqualFunc(r.interfaces, spec.Interfaces, firewall.Interface.Equal)) {
		w.Stop(false)
	}
	var err error
	if filters && w.reader == nil {
		err = w.startReader(spec.Interfaces)
	}
	w.scope.WarnIf("lookup log", err != nil, "the denied DNS lookups of %s raise no alert: %v", w.scope, err)
}

// Applied records the start of a workload whose DNS responses are read.
func (w *Watcher) Applied(*firewall.Namespace) {
	me := w.scope.Identity()
	if me == nil || w.scope.Adopted() || !w.scope.Record().StartSeen || !w.scope.Spec().Hears() {
		return
	}
	if service := me.Service.String(); service != w.startedAs {
		w.startedAs = service
		w.history.started(service)
	}
}

// Poll retries a log that could not be opened, and follows a workload whose service has changed.
func (w *Watcher) Poll(ns *firewall.Namespace, due monitor.Due) {
	if due&monitor.Counters != 0 {
		w.Follow(w.scope.Spec())
		w.Applied(ns)
	}
}

// Close does nothing.
func (w *Watcher) Close() error { return nil }
