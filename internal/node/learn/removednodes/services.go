package removednodes

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// unreported is what has run on a member without its daemon reporting it.
type unreported struct {
	services []string
	since    time.Time // the start of the first workload
}

// unreportedLocked returns what runs on each member that does not answer, or has run there since its summary.
func (l *Tracker) unreportedLocked(members map[string]bool, current map[string]key) map[string]unreported {
	if len(members) <= len(l.present)+1 {
		return nil
	}
	byNode := map[string]unreported{}
	add := func(w *identity.Workload) {
		_, isMember := members[w.Node]
		_, answers := l.present[w.Node]
		if isMember && !answers && !w.HostNetwork {
			u := byNode[w.Node]
			byNode[w.Node] = unreported{append(u.services, w.Service.String()), ordered.Earlier(cmp.Or(u.since, w.Since), w.Since)}
		}
	}
	for _, w := range l.env.Index.View().Workloads {
		if w.IsRunning() {
			add(w)
		}
	}

	// A pod can come and go between two rounds, or before its node is missed.
	ended, _ := l.env.Index.FormerOwners(l.now().Add(-reread))
	for i := range ended {
		w := &ended[i].Workload
		if summary := l.lives[current[w.Node]].Summary; ended[i].From.After(summary.Until) {
			add(w)
		}
	}
	return byNode
}

// accountedUntilLocked returns the time before which the workloads of a name belong to its earlier lives. Other nodes may
// know such a life from before this daemon started.
func (l *Tracker) accountedUntilLocked(node string) time.Time {
	end := l.started
	for k, life := range l.lives {
		if k.node == node {
			end = ordered.Later(end, life.end())
		}
	}
	return end
}

// LastServices returns the services that ran on a node shortly before its last summary or after it, and the time of that
// summary, which is zero if there is none. complete is false if no lives are kept, or if the node had too many services.
func (l *Tracker) LastServices(node string) (services []identity.Service, until time.Time, complete bool) {
	if !l.isEnabled() {
		return nil, until, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var named []Life
	for _, life := range l.lives {
		if life.Node == node {
			named = append(named, life)
			until = ordered.Later(until, life.Summary.Until)
		}
	}

	since := until.Add(-reread)
	var names []string
	for _, life := range named {
		if !life.Overlaps(since) { // an earlier machine had the name
			continue
		}
		if slices.Contains(life.Services, "") {
			return nil, until, false
		}
		names = append(names, life.Services...)
		for _, p := range life.Periods() {
			if p.Last.After(since) {
				names = append(names, p.Service)
			}
		}
	}
	for _, name := range ordered.Union(names) {
		if s, err := identity.ParseService(name); err == nil {
			services = append(services, s)
		}
	}
	return services, until, true
}
