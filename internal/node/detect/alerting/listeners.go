package alerting

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
)

// listeningFor is how long a list of listening ports is cached; a scan needs it for every port that it tries.
const listeningFor = 5 * time.Second

// maxCached is the number of workloads above which the cache is emptied.
const maxCached = 1024

// listeners caches the ports on which workloads listen. Only the goroutine of the dispatcher uses it.
type listeners struct {
	am     *Manager
	cache  map[string]cachedPorts // by workload
	served map[flow.Key]bool      // keyed without the client; for servers on other nodes, whose sockets cannot be listed
	since  time.Time              // when served was computed
}

type cachedPorts struct {
	at    time.Time
	ports map[procinfo.Port]bool
}

// on reports whether a workload listens on a port. For a local workload it queries the kernel; for others it uses
// the declared ports and the allowed edges.
func (l *listeners) on(w *identity.Workload, protocol identity.Protocol, number uint16) bool {
	if slices.ContainsFunc(w.Ports, func(p identity.ContainerPort) bool { return p.Protocol == protocol && p.Port == number }) {
		return true
	}
	now := l.am.now()
	if local := l.am.dataplane.Lookup(w.ID); local != nil && protocol != identity.SCTP {
		ports, err := l.openPorts(w.ID, local, now)
		if err != nil {
			return true // the workload has ended, so assume that the port was open
		}
		return ports[procinfo.Port{Protocol: protocol, Number: number}]
	}
	server := flow.EndOf(identity.Peer{Kind: identity.Pod, Workload: w})
	return l.servedPorts(now)[flow.Key{Server: server, Protocol: protocol, Port: number}]
}

// openPorts returns the listening ports of a local workload.
func (l *listeners) openPorts(id string, w dataplane.Workload, now time.Time) (map[procinfo.Port]bool, error) {
	if cached, known := l.cache[id]; known && now.Sub(cached.at) < listeningFor {
		return cached.ports, nil
	}
	ports, err := procinfo.OpenPorts(w.Record().NetNS)
	if err != nil {
		return nil, err
	}
	if len(l.cache) > maxCached || l.cache == nil {
		l.cache = map[string]cachedPorts{}
	}
	l.cache[id] = cachedPorts{at: now, ports: ports}
	return ports, nil
}

// servedPorts returns the servers and ports of the allowed edges.
func (l *listeners) servedPorts(now time.Time) map[flow.Key]bool {
	if now.Sub(l.since) < listeningFor {
		return l.served
	}
	l.served = map[flow.Key]bool{}
	l.since = now
	for _, e := range l.am.observer.Graph.Edges() {
		if e.Allowed() {
			l.served[flow.Key{Server: e.Server, Protocol: e.Protocol, Port: e.Port}] = true
		}
	}
	return l.served
}
