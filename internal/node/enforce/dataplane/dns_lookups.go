package dataplane

import (
	"context"
	"maps"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// aliasWait is how long a DNS response waits for the filter to get its targets. It is less than the watchdog allows.
const aliasWait = time.Second

// Lookups returns the outside names that were looked up on this node, and the reasons why a restriction of lookups is
// not applied here. Both are by service.
func (dp *Manager) Lookups() (records map[string]*lookups.Record, problems map[string]string) {
	problems = map[string]string{}
	for _, w := range dp.all() {
		if me, err := w.scope.Identity(), w.lookups.Problem(); me != nil && err != nil {
			problems[me.Service.String()] = err.Error()
		}
	}
	return dp.monitoring.lookups.Records(), problems
}

// RetainedLookups returns the records of all nodes, including removed ones, by service.
func (dp *Manager) RetainedLookups() map[string]*lookups.Record {
	return dp.monitoring.lookups.Retained()
}

// Aliases returns, by service, the names that some workload of this node may look up now only because a CNAME or SRV
// record of an allowed name leads to them. Each maps to that name.
func (dp *Manager) Aliases() map[string]map[string]string {
	out := map[string]map[string]string{}
	for _, w := range dp.all() {
		if me, targets := w.scope.Identity(), w.lookups.Targets(); me != nil && len(targets) > 0 {
			maps.Copy(targets, out[me.Service.String()])
			out[me.Service.String()] = targets
		}
	}
	return out
}

// LookupDenials returns how many lookups were reported as stopped, and as let through, since the daemon started.
func (dp *Manager) LookupDenials() (denied, wouldDeny uint64) { return dp.monitoring.lookups.Denials() }

// awaitAliases returns when the workload may look up the targets that it has received. ctx ends when the workload's
// goroutine stops the reader of responses, so neither waits for the other.
func (w *workload) awaitAliases(ctx context.Context) {
	w.lookups.FollowAliases(func() bool {
		ctx, cancel := context.WithTimeout(ctx, aliasWait)
		defer cancel()
		_ = w.sync(ctx, "alias") // the reconcile reports its error
		return ctx.Err() == nil
	})
}

// lookupOwner implements [lookups.Owner].
type lookupOwner struct{ *workload }

func (w lookupOwner) Reconcile() { w.schedule("alias") }

func (w lookupOwner) RecordLookup(l lookups.Denied) { w.dp.hooks.Lookup(l) }

func (w lookupOwner) RuleAfterLookup(me *identity.Workload, name string) string {
	return w.dp.desired.Snapshot().At(w.scope.Index.View()).RuleAfterLookup(me, name)
}

// PublishOpenLookups updates the record in the background, because a DEL may hold the lock while it waits for the
// workload's goroutine.
func (w lookupOwner) PublishOpenLookups() {
	w.dp.Go(func() {
		w.dp.Update(w.workload, "query filter", func(r *store.Workload) bool {
			before := r.OpenLookups
			r.OpenLookups = w.lookups.Open()
			return r.OpenLookups != before
		})
	})
}
