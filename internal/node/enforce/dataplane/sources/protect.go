package sources

import (
	"bytes"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
)

const (
	// eagerWorkloads is the number of enforcing workloads up to which every guard lists them. With more, a list
	// in every guard would cost too much memory and too many updates. Only workloads that are set up to send
	// foreign frames, or whose service has sent one, get a list then. The guards of the others drop such frames
	// until the first one is logged.
	eagerWorkloads = 64
	// maxSenders limits the services that are remembered to have sent foreign frames.
	maxSenders = 4096
)

// Enforcement reports which workloads enforce. Implementations must be comparable, and two values that are equal
// under == must give the same answers.
type Enforcement interface {
	Enforces(*identity.Workload) bool
}

// Protector caches the [firewall.Protected] of a node. It is safe for concurrent use.
type Protector struct {
	// MACs returns the hardware addresses of a local workload.
	MACs func(id string) []net.HardwareAddr

	mu         sync.Mutex
	senders    map[identity.Service]bool
	modes      Enforcement
	generation uint64              // of the view
	protected  *firewall.Protected // nil: not computed
	large      bool                // more than eagerWorkloads enforce
}

// AddSender records that a service sends foreign frames, and reports whether that is new.
func (p *Protector) AddSender(s identity.Service) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.senders[s] || len(p.senders) >= maxSenders {
		return false
	}
	if p.senders == nil {
		p.senders = map[identity.Service]bool{}
	}
	p.senders[s] = true
	return true
}

// IsSender reports whether a service has sent foreign frames.
func (p *Protector) IsSender(s identity.Service) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.senders[s]
}

// For returns the value of [firewall.Spec.Protected] for a workload. expected is set if its network setup suggests
// that it will send foreign frames.
func (p *Protector) For(view *identity.View, modes Enforcement, w *identity.Workload, expected bool) *firewall.Protected {
	if modes.Enforces(w) {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if modes != p.modes || p.affectedLocked(view, modes, p.generation) {
		p.protected = nil
		p.large = false
	}
	p.modes = modes
	p.generation = view.Generation
	sender := expected || p.senders[w.Service]
	if p.protected == nil && p.getsListLocked(sender) {
		limit := eagerWorkloads + 1 // enough to tell whether there are too many
		if sender {
			limit = math.MaxInt
		}
		list := enforcing(view, modes, limit)
		p.large = len(list) > eagerWorkloads
		if p.getsListLocked(sender) {
			p.protected = p.protect(view, list)
		}
	}
	if !p.getsListLocked(sender) {
		return nil
	}
	return p.protected
}

// getsListLocked reports whether the guard of a workload lists the enforcing workloads. See eagerWorkloads.
func (p *Protector) getsListLocked(sender bool) bool { return sender || !p.large }

// Affected reports whether the result of For may have changed since a generation of the view.
func (p *Protector) Affected(view *identity.View, modes Enforcement, since uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.affectedLocked(view, modes, since)
}

func (p *Protector) affectedLocked(view *identity.View, modes Enforcement, since uint64) bool {
	delta := view.Since(since)
	listsNeighbours := p.protected != nil && len(p.protected.Addrs) > 0
	if delta.Whole {
		return true
	}
	if listsNeighbours && (len(delta.Hosts) > 0 || slices.ContainsFunc(delta.Backends, modes.Enforces)) {
		return true
	}
	matters := func(w *identity.Workload) bool {
		if w == nil {
			return false
		}
		isListedNeighbour := w.Local && listsNeighbours
		return isListedNeighbour || modes.Enforces(w)
	}
	changeMatters := func(c identity.Change) bool { return matters(c.Before) || matters(c.After) }
	return slices.ContainsFunc(delta.Changes, changeMatters) || slices.ContainsFunc(delta.Interim, changeMatters)
}

// enforcing returns up to limit running workloads that enforce.
func enforcing(view *identity.View, modes Enforcement, limit int) (out []*identity.Workload) {
	for _, w := range view.Workloads {
		if !w.HostNetwork && len(w.Addrs) > 0 && modes.Enforces(w) {
			out = append(out, w)
			if len(out) == limit {
				break
			}
		}
	}
	return out
}

func (p *Protector) protect(view *identity.View, enforcing []*identity.Workload) *firewall.Protected {
	out := &firewall.Protected{}
	if len(enforcing) == 0 {
		return out
	}
	for _, w := range enforcing {
		out.Addrs = append(out.Addrs, reachedAt(view, w)...)
		if !w.Local {
			continue
		}
		for _, mac := range p.MACs(w.ID) {
			if a := subnet.LinkLocal(mac); a.IsValid() {
				out.MACs = append(out.MACs, mac)
				out.Addrs = append(out.Addrs, a)
			}
		}
	}
	for _, w := range view.Workloads {
		if w.Local {
			out.Neighbours = append(out.Neighbours, w.Addrs...)
		}
	}
	slices.SortFunc(out.MACs, func(a, b net.HardwareAddr) int { return bytes.Compare(a, b) })
	out.Addrs = ordered.Addrs(out.Addrs)
	out.Neighbours = ordered.Addrs(out.Neighbours)
	out.Nodes = nodeAddrs(view)
	return out
}

// reachedAt returns the addresses of a workload and of the Services in front of it.
func reachedAt(view *identity.View, w *identity.Workload) []netip.Addr {
	out := slices.Clone(w.Addrs)
	for _, a := range w.Addrs {
		view.Fronts(identity.Single(a), func(key identity.VIPKey) { out = append(out, key.Addr) })
	}
	return out
}

func nodeAddrs(view *identity.View) []netip.Addr {
	return view.NodesWith(func(identity.Labels) bool { return true })
}
