package observe

import (
	"net/netip"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxRetries limits the remembered calls to ended pods.
const maxRetries = 1024

// retries has the recent calls to addresses of ended pods. If one is answered after all, a host that is no workload has
// taken the address over.
type retries struct {
	mu      sync.Mutex
	records map[retry]flow.Record
}

// retry is a TCP connection of a local workload.
type retry struct {
	id         string
	clientPort uint16
	server     netip.AddrPort
}

// noteRetry remembers a call that was taken for a retry, unless the ended pod itself may still answer it.
func (ob *Observer) noteRetry(id string, r *flow.Record) {
	outgoingTCP := r.Direction == policy.Egress && r.Protocol == identity.TCP && r.Event == flow.NewConnection
	if !outgoingTCP || r.ClientPort == 0 {
		return
	}
	w := ob.index.LastOwner(r.Server, r.Time)
	if w == nil {
		return
	}
	if mayStillAnswer := !w.Local && !ob.isSilent(r.Server, r.Time); mayStillAnswer {
		return
	}
	q := &ob.retries
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.records == nil || len(q.records) >= maxRetries {
		q.records = map[retry]flow.Record{} // little is lost: the kernel logs a continuing call again after a minute
	}
	q.records[retry{id, r.ClientPort, netip.AddrPortFrom(r.Server, r.Port)}] = *r
}

// learnAnswered looks for remembered retries among the answered connections of a workload. It processes their records
// again, this time as real connections.
func (ob *Observer) learnAnswered(id string, answered []sockdiag.Socket) {
	for _, s := range answered {
		k := retry{id, s.Local.Port(), netip.AddrPortFrom(s.Remote.Addr().Unmap(), s.Remote.Port())}
		ob.retries.mu.Lock()
		r, found := ob.retries.records[k]
		delete(ob.retries.records, k)
		ob.retries.mu.Unlock()
		if found {
			r.Activity = 1 // endedEnds does not take a connection with activity for a retry
			ob.HandleRecord(id, r)
		}
	}
}
