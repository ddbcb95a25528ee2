package observe

import (
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// copyPhase is how long after its start a pod may be a backup job, or a replica that copies its data.
const copyPhase = 15 * time.Minute

// addTransfers adds the payload of connections to their edges. It returns the bytes that the workload has recently
// sent in routine transfers: within its service, or over an allowed edge to a client that has just started.
func (ob *Observer) addTransfers(w *identity.Workload, v dataplane.Volume) uint64 {
	routine := uint64(0)
	for _, t := range v.Transfers {
		// A closed socket does not show which end opened it. Usage counts only for an existing edge, so try both.
		candidates := []flow.Record{
			{Direction: policy.Ingress, Client: t.Remote.Addr(), Server: t.Local.Addr(), Port: t.Local.Port()},
			{Direction: policy.Egress, Client: t.Local.Addr(), Server: t.Remote.Addr(), Port: t.Remote.Port()},
		}
		for _, r := range candidates {
			r.Time = ob.now()
			r.Workload = w.ID
			r.Event = flow.Usage
			r.Protocol = identity.TCP
			r.Verdict = policy.Allow
			r.Bytes = t.Sent + t.Received
			c := ob.identify(w.ID, r)
			if c.ends != running {
				continue
			}
			seen, counted := ob.addToGraph(&c, &Evaluation{State: ob.desired.Snapshot()}) // bytes need no decision
			if !counted {
				continue
			}
			e, _ := ob.Graph.Edge(seen.Key)
			newClient := r.Direction == policy.Ingress && c.Client.Workload != nil && r.Time.Sub(c.Client.Workload.Since) < copyPhase
			if e.Allowed() && (e.Client == e.Server || newClient) {
				routine += t.Sent
			}
			break
		}
	}
	previous := ob.routineSent.swap(w.ID, routine)
	return routine + previous
}

// routineSent has the routine bytes of each local workload in its previous interval. Interface counters are read
// earlier than sockets, so a transfer can appear in them one interval later.
type routineSent struct {
	mu         sync.Mutex
	byWorkload map[string]uint64
}

// swap replaces the value of a workload and returns the previous one. Zero deletes it.
func (s *routineSent) swap(id string, bytes uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.byWorkload[id]
	if s.byWorkload == nil {
		s.byWorkload = map[string]uint64{}
	}
	if bytes == 0 {
		delete(s.byWorkload, id)
	} else {
		s.byWorkload[id] = bytes
	}
	return previous
}
