package attach

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// LearnOpen reports the open connections of all workloads, and describes those that could not be read.
func (h *Handler) LearnOpen() (gaps []string) {
	h.sampling.Lock()
	defer h.sampling.Unlock()
	for _, w := range h.dataplane.Workloads() {
		list, err := procinfo.OpenConnections(w.Record().NetNS)
		h.learnOpen(w.ID(), list, false)
		ended := errors.Is(err, os.ErrNotExist) || h.dataplane.Lookup(w.ID()) == nil
		logged := errors.Is(err, procinfo.ErrTooMany) && w.Record().StartSeen // no gap: the flow log has reported all of them
		if err != nil && !ended && !logged {
			gaps = append(gaps, fmt.Sprintf("the open connections of %s were not all read: %v", w, err))
		}
	}
	return gaps
}

// learnAdopted reports the open connections of a workload that has just got its first rules. before has those that were
// open earlier, which the rules may have closed.
func (h *Handler) learnAdopted(id string, before []procinfo.OpenConnection) {
	w := h.dataplane.Lookup(id)
	if w == nil {
		return
	}

	h.learnOpen(id, before, true)
	list, _ := procinfo.OpenConnections(w.Record().NetNS) // LearnOpen reports a namespace that cannot be read
	known := func(c procinfo.OpenConnection) bool {
		return slices.ContainsFunc(before, func(o procinfo.OpenConnection) bool {
			return o.Client == c.Client && o.Server == c.Server && o.Port == c.Port
		})
	}
	h.learnOpen(id, slices.DeleteFunc(list, known), true)
}

// OpenRecords returns the open connections of a workload without reporting them, and whether these are all.
func (h *Handler) OpenRecords(id string) (records []flow.Record, complete bool) {
	w := h.dataplane.Lookup(id)
	if w == nil {
		return nil, true
	}
	list, err := procinfo.OpenConnections(w.Record().NetNS)
	return h.openRecords(id, list, false), err == nil || errors.Is(err, os.ErrNotExist) || w.Context().Err() != nil
}

func (h *Handler) learnOpen(id string, list []procinfo.OpenConnection, atAdoption bool) {
	for _, r := range h.openRecords(id, list, atAdoption) {
		h.dataplane.Report(id, r)
	}
}

// openRecords converts open connections. They can last for days, and the flow log has only those that began after
// adoption. If the direction or port of a connection is doubtful, it counts as use of a known edge, but creates no edge.
//
// A guessed direction is believed only at the adoption. Afterwards every real client is known, from that list or from the
// flow log, so a new guess is a server that has closed its listener.
func (h *Handler) openRecords(id string, list []procinfo.OpenConnection, atAdoption bool) (out []flow.Record) {
	self := h.index.View().Workload(id)
	w := h.dataplane.Lookup(id)
	if self == nil || w == nil {
		return nil // ended meanwhile
	}
	list = h.withOriginalClients(w, list)
	now := h.now()
	mode := h.desired.Snapshot().Modes.Of(self.Service)
	listeners := map[string][]procinfo.Port{}
	for _, c := range list {
		r := flow.Record{
			Time:      now,
			Workload:  id,
			Event:     flow.NewConnection,
			Direction: c.Direction,
			Client:    c.Client,
			Server:    c.Server,
			Protocol:  identity.TCP,
			Port:      c.Port,
			Verdict:   policy.Allow,
			Count:     1,
			Late:      true,
			Activity:  max(c.Exchanges, 1),
		}
		badGuess := c.Guessed && (!atAdoption || w.Record().StartSeen || h.lacksListener(c, listeners))
		atProxyPort := c.Direction == policy.Ingress && w.Active().Spec.Redirected
		switch {
		case h.changedOwner(c.Client, now, c.Idle) || h.changedOwner(c.Server, now, c.Idle):
			continue // the peer is gone, and the socket has not noticed
		case badGuess || atProxyPort: // it is doubtful
			r.Event = flow.Usage
			r.Count = 0
		case mode == policy.Learn || !h.denies(self, c, nil): // reported as allowed
		case mode == policy.AlertMode:
			r.Verdict = policy.Alert
		default:
			continue // enforcement closes it
		}
		out = append(out, r)
	}
	return out
}

// lacksListener reports whether the supposed server of a connection is a local workload that does not listen on its port.
// listeners caches the ports by workload.
func (h *Handler) lacksListener(c procinfo.OpenConnection, listeners map[string][]procinfo.Port) bool {
	owner := h.index.View().Owner(c.Server)
	if owner == nil {
		return false
	}
	server := h.dataplane.Lookup(owner.ID)
	if server == nil {
		return false
	}

	ports, cached := listeners[owner.ID]
	if !cached {
		var err error
		if ports, err = server.Listening(); err != nil {
			return false
		}
		listeners[owner.ID] = ports
	}
	return !slices.Contains(ports, procinfo.Port{Protocol: identity.TCP, Number: c.Port})
}

// changedOwner reports whether an address has lost its workload while a connection was idle.
func (h *Handler) changedOwner(a netip.Addr, now time.Time, idle time.Duration) bool {
	before := h.index.Name(a, now.Add(-idle)).Workload
	current := h.index.Name(a, now).Workload
	return before != nil && (current == nil || before.Service != current.Service)
}

// denies reports whether policy denies a connection at the workload's own end. expected holds, by address, the
// workloads that are not in the index yet.
func (h *Handler) denies(self *identity.Workload, c procinfo.OpenConnection, expected map[netip.Addr]*identity.Workload) bool {
	view := h.index.View()
	peer := func(a netip.Addr) identity.Peer {
		if w := expected[a]; w != nil {
			return identity.Peer{Kind: identity.Pod, Addr: a, Workload: w}
		}
		return view.PeerFor(self, view.Peer(a))
	}
	conn := policy.Connection{Client: peer(c.Client), Server: peer(c.Server), Protocol: identity.TCP, Port: c.Port}
	if c.Direction == policy.Egress {
		conn.Client = identity.Peer{Kind: identity.Pod, Addr: c.Client, Workload: self}
		conn.Names = h.dataplane.NamesOf(self.ID, c.Server)
	} else {
		conn.Server = identity.Peer{Kind: identity.Pod, Addr: c.Server, Workload: self}
	}
	return h.desired.Snapshot().At(view).DecideSide(conn, c.Direction).Verdict == policy.Deny
}
