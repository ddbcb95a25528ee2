// Package lookups chooses the DNS query filter of each workload, reports the queries that it denies, and records the
// outside names that services look up. The kernel decides alone, and needs the daemon only to learn new aliases.
package lookups

import (
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/aliases"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Watcher follows the lookups of one workload. It implements [monitor.Monitor]. The methods of that interface, Filter and
// Follow are for the goroutine of the workload; the others are safe for concurrent use.
type Watcher struct {
	scope   monitor.Scope
	nameLog *NameLog
	aliases *aliases.Table
	owner   Owner

	reader    *reader // nil: the workload has no filter
	startedAs string  // the service for which the workload's start was recorded
	site      site
	lifted    bool // an alert has said that the names exceed the filter's limits

	mu      sync.Mutex
	me      *identity.Workload
	rules   state.Lookups
	targets targets
	changed time.Time // when the rules or the targets last did
	open    string    // why the workload cannot have a filter
	problem error     // why the rules are not applied
	denials *denials  // nil until the rules first restrict lookups
	piece   piece

	unwritten error // why the node's filter is not up to date
}

// Owner is the workload of a Watcher. Its methods do not wait.
type Owner interface {
	// Reconcile schedules a call of [Watcher.Filter].
	Reconcile()
	// PublishOpenLookups copies the result of [Watcher.Open] to the workload's identity.
	PublishOpenLookups()
	// RuleAfterLookup is [state.State.RuleAfterLookup] for the current policies.
	RuleAfterLookup(me *identity.Workload, name string) string
	// RecordLookup adds a denied lookup to the history of calls.
	RecordLookup(Denied)
}

// New returns the Watcher of a workload.
func New(scope monitor.Scope, nameLog *NameLog, aliases *aliases.Table, owner Owner) *Watcher {
	return &Watcher{scope: scope, nameLog: nameLog, aliases: aliases, owner: owner, open: scope.Record().OpenLookups}
}

// SetRules is the part of Filter that needs no kernel.
func (w *Watcher) SetRules(me *identity.Workload, rules state.Lookups) {
	search := w.scope.Record().Search
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.denials == nil && restricts(rules) {
		w.denials = newDenials(search)
	}
	if w.denials != nil {
		w.denials.search = search // Podman reports it after the start
	}
	if !rules.Same(w.rules) {
		w.targets.current = false
		if w.me != nil {
			w.changed = w.scope.Now()
		}
		if w.denials != nil {
			w.denials.forget(func(name string) bool { return rules.DeniedBy(name) == nil })
		}
	}
	w.me, w.rules = me, rules
}

func restricts(rules state.Lookups) bool {
	return rules.Mode != policy.Learn && (rules.Active.Restricted() || rules.Tried.Restricted())
}

// deniesLocked reports whether a policy or shadow denies a name, and no allowed name leads to it.
func (w *Watcher) deniesLocked(name string) bool {
	return w.rules.DeniedBy(name) != nil && w.targetsLocked()[name] == ""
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
	if denied {
		// Its alert waits for the end of the search, but a list that is activated before then must not lack it.
		if l.Exists && !resolve.IsProbeLookup(w.me, l.Name) {
			w.nameLog.add(w.me.Service.String(), l.Name, requested)
		}
		return
	}

	list := absent
	if l.Exists {
		list = found
	}
	// Clients keep the hosts of SRV records beyond their TTL, so a list needs them. It needs no target of a CNAME.
	names := []string{l.Name}
	for _, t := range l.Targets {
		if t.SRV {
			names = append(names, t.Name)
		}
	}
	for _, name := range names {
		if !w.rules.Active.IsInternal(name) && w.rules.DeniedBy(name) == nil {
			w.nameLog.add(w.me.Service.String(), name, list)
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

// Applied finds out whether the workload can have a filter, so that this is known before a policy asks for one. It also
// records the start of a workload whose DNS responses are read.
func (w *Watcher) Applied(*firewall.Namespace) {
	if spec := w.scope.Spec(); len(spec.Interfaces) > 0 { // otherwise no rules are active yet
		_ = w.checkSite(spec.Interfaces) // Filter reports the error if it matters
	}
	me := w.scope.Identity()
	if me == nil || w.scope.Adopted() || !w.scope.Record().StartSeen || !w.scope.Spec().Hears() {
		return
	}
	if service := me.Service.String(); service != w.startedAs {
		w.startedAs = service
		w.nameLog.started(service)
	}
}

// Poll retries what has failed, follows a workload whose service has changed, and removes the expired targets.
func (w *Watcher) Poll(ns *firewall.Namespace, due monitor.Due) {
	if due&monitor.Counters == 0 {
		return
	}
	w.Follow(w.scope.Spec())
	wasInconclusive := !w.site.checked && w.Problem() != nil
	w.Applied(ns)
	if wasInconclusive || w.Refusal() != nil || w.outdated() {
		w.owner.Reconcile()
	}
}

// Close does nothing.
func (w *Watcher) Close() error { return nil }
