package alerting

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
)

// listeningFor is how long a list of listening ports is cached; a scan needs it for every port that it tries.
const listeningFor = 5 * time.Second

// listeners caches the ports on which workloads listen. Only the goroutine of the dispatcher uses it.
type listeners struct {
	am     *Manager
	cache  map[string]cachedPorts // by workload
	served map[flow.Key]bool      // keyed without the client; for servers on other nodes, whose sockets cannot be listed
	since  time.Time              // of served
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
	here := l.am.dataplane.Lookup(w.ID)
	if here != nil && protocol != identity.SCTP {
		is, known := l.cache[w.ID]
		if !known || now.Sub(is.at) >= listeningFor {
			ports, err := procinfo.OpenPorts(here.Record().NetNS)
			if err != nil {
				return true // the workload has ended, so assume that the port was open
			}
			if len(l.cache) > 1024 || l.cache == nil {
				l.cache = map[string]cachedPorts{}
			}
			is = cachedPorts{now, ports}
			l.cache[w.ID] = is
		}
		return is.ports[procinfo.Port{Protocol: protocol, Number: number}]
	}
	if now.Sub(l.since) >= listeningFor {
		l.served = map[flow.Key]bool{}
		l.since = now
		for _, e := range l.am.observer.Graph.Edges() {
			if e.Allowed() {
				l.served[flow.Key{Server: e.Server, Protocol: e.Protocol, Port: e.Port}] = true
			}
		}
	}
	return l.served[flow.Key{Server: flow.EndOf(identity.Peer{Kind: identity.Pod, Workload: w}), Protocol: protocol, Port: number}]
}
