package attach

import (
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// resolversWait is how long a runtime may take to write a new container's resolv.conf. Podman writes it
	// after the network is set up.
	resolversWait  = 30 * time.Second
	resolversEvery = 200 * time.Millisecond
	// A container's first query can follow that write within a tenth of a second, so a new workload is polled more often.
	earlyResolversFor   = 2 * time.Second
	earlyResolversEvery = 20 * time.Millisecond
	// nomadResolversWait is resolversWait for Nomad, which pulls a task's image first. It equals Nomad's
	// default timeout for a pull.
	nomadResolversWait = 5 * time.Minute
)

// findResolvers reads the resolvers from the runtime if the ADD had none. It returns how long to wait for them if they are
// not written yet.
func findResolvers(record *store.Workload, source string) (wait time.Duration) {
	// The resolvers in the record of a Nomad task are only those of the host, which are assumed until its own are known.
	given := len(record.Resolvers) > 0 && source != fromNomad
	if source == fromDocker || given {
		return 0
	}
	found, known := runtimes.Resolvers(record.ID)
	record.Resolvers = ordered.Addrs(record.Resolvers, found)
	switch {
	case known:
		return 0
	case source == fromNomad:
		return nomadResolversWait
	case runtimes.KeepsResolvers():
		return resolversWait
	}
	return 0
}

// unresolved has the workloads whose runtime has not written their resolvers yet, each with the end of its wait.
type unresolved struct {
	mu        sync.Mutex
	deadlines map[dataplane.Workload]time.Time
	added     chan struct{} // size 1
}

// add adds a workload. first means that no other was waiting. The channel is signaled at each addition.
func (u *unresolved) add(w dataplane.Workload, deadline time.Time) (added <-chan struct{}, first bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	first = len(u.deadlines) == 0
	if first {
		u.deadlines = map[dataplane.Workload]time.Time{}
		u.added = make(chan struct{}, 1)
	}
	u.deadlines[w] = deadline
	routine.Wake(u.added)
	return u.added, first
}

func (u *unresolved) list() map[dataplane.Workload]time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	return maps.Clone(u.deadlines)
}

// remove removes workloads and returns how many are still waiting.
func (u *unresolved) remove(workloads []dataplane.Workload) (waiting int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, w := range workloads {
		delete(u.deadlines, w)
	}
	return len(u.deadlines)
}

// awaitResolvers polls for the resolvers until they exist, the workload ends or the wait is over. One goroutine
// serves all.
func (h *Handler) awaitResolvers(w dataplane.Workload, wait time.Duration) {
	added, first := h.unresolved.add(w, time.Now().Add(wait))
	if first {
		h.dataplane.Go(func() { h.routineResolvers(added) })
	}
}

// routineResolvers polls until no workload is waiting. The longer a workload has waited, the less often it is polled.
func (h *Handler) routineResolvers(added <-chan struct{}) {
	tick := time.NewTicker(resolversEvery)
	defer tick.Stop()
	var soon <-chan time.Time // the next extra round for new workloads; nil if there are none
	ticks := 0
	for {
		maxAge := earlyResolversFor // only younger workloads are polled in this round
		select {
		case <-tick.C:
			ticks++
			maxAge = resolversWait
			if ticks%10 == 0 { // older ones are polled rarely, because most Nomad allocations never get a resolv.conf
				maxAge = math.MaxInt64
			}
		case <-added:
		case <-soon:
		}
		soon = nil
		var finished []dataplane.Workload
		for w, deadline := range h.unresolved.list() {
			age := time.Since(w.Attached())
			if age < earlyResolversFor && soon == nil {
				soon = time.After(earlyResolversEvery)
			}
			givenUp := w.Context().Err() != nil || time.Now().After(deadline)
			if givenUp || (age < maxAge && h.applyResolvers(w)) {
				finished = append(finished, w)
			}
		}
		waiting := h.unresolved.remove(finished)
		if waiting == 0 {
			return
		}
	}
}

// applyResolvers gives a workload its resolvers if its runtime has written them, and reports whether it has.
func (h *Handler) applyResolvers(w dataplane.Workload) bool {
	found, known := runtimes.Resolvers(w.ID())
	if !known {
		return false
	}
	h.dataplane.Update(w, "resolvers", func(r *store.Workload) bool {
		r.Resolvers = ordered.Addrs(r.Resolvers, found)
		if r.Search == nil {
			r.Search = runtimes.SearchDomains(r.ID, nil)
		}
		return true
	})
	return true
}

// hasRawSockets reports whether the daemon can read the DNS responses that dockerd receives.
var hasRawSockets = sync.OnceValue(func() bool {
	conn, err := net.ListenIP("ip4:17", nil)
	return err == nil && conn.Close() == nil
})

// DockerResolverWarning returns a warning about containers whose DNS responses cannot be seen, or "".
func (h *Handler) DockerResolverWarning() string {
	affected := h.nameWorkloads(func(r store.Workload) bool {
		return r.Engine == fromDocker && len(r.HostResolvers) == 0 && slices.ContainsFunc(r.Resolvers, netip.Addr.IsLoopback)
	})
	if affected == "" {
		return ""
	}
	server := "ADDRESS"
	if known := slices.Concat(runtimes.HostResolvers(), h.cfg.Resolvers); len(known) > 0 {
		server = known[0].String()
	}
	return fmt.Sprintf("Docker resolves names for %s on the host, where bulkheadd cannot read the DNS responses, "+
		"so dnsName rules match nothing; give it CAP_NET_RAW and the host's /etc/resolv.conf, "+
		`or set "dns": [%q] in /etc/docker/daemon.json and restart Docker, or set dns: %s in the Compose file`,
		affected, server, server)
}

// ResolverWarning returns a warning about workloads with unknown resolvers, or "".
func (h *Handler) ResolverWarning() string {
	if text := h.DockerResolverWarning(); text != "" {
		return text
	}
	if !h.cfg.AllowDNS || time.Since(h.health.StartTime()) < resolversWait {
		return ""
	}
	affected := slices.DeleteFunc(h.dataplane.Workloads(), func(w dataplane.Workload) bool {
		return time.Since(w.Attached()) < resolversWait || len(w.Resolvers()) > 0
	})
	if len(affected) == 0 {
		return ""
	}
	return fmt.Sprintf("%s no known resolver (%s first): allowDNS and DNS name rules have no effect; "+
		`set resolvers in the configuration or, if the CNI plugin is chained, add "dns": true to its capabilities`,
		count.Of(len(affected), "workload has", "workloads have"), affected[0])
}
