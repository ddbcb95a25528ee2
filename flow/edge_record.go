package flow

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// end returns the counts of the end that reported a record.
func (e *Edge) end(r *Record) *Tally {
	if r.Direction == policy.Egress {
		return &e.AtClient
	}
	return &e.AtServer
}

// count adds a record's numbers to the end that reported it.
func (e *Edge) count(r *Record) {
	t := e.end(r)
	e.Times.note(r.Time)
	t.Heard = max(t.Heard, r.Time.UnixNano())
	t.Bytes += r.Bytes
	n := r.Count
	if r.Event != Usage {
		n = max(n, 1)
	}
	allowedBefore := t.Allowed
	switch {
	case r.Unanswered && r.Direction == policy.Egress:
		// Only the server's end knows whether it arrived, and whether it was dropped there.
		return
	case r.Event == Usage && t.Allowed == 0 && t.WouldDeny > 0:
		// A Usage record comes from the kernel's counters and has no verdict. All earlier connections passed only because of
		// mode alert, so assume the same for these. Likewise, if none of those was answered, assume that these were not.
		if t.Unanswered >= t.WouldDeny {
			t.Unanswered += n
		}
		t.WouldDeny += n
	case r.Unanswered && r.Verdict == policy.Allow:
		t.Unanswered += n
	case r.Event == Usage:
		// These connections count as allowed even if the earlier ones were unanswered, because the port may have been
		// opened since. After denials they count only under a waiver, because a filter on the node may still drop them.
		if t.Allowed > 0 || t.Unanswered > 0 || t.Denied > 0 && r.Waiver != "" {
			t.Allowed += n
		}
	case r.Event == Denied || r.Verdict == policy.Deny:
		t.Denied += n
	case r.Verdict == policy.Alert:
		t.WouldDeny += n
		if r.Unanswered {
			t.Unanswered += n
		}
	default:
		t.Allowed += n
	}
	if r.Waiver != "" && n > 0 {
		t.Waived += t.Allowed - allowedBefore
		e.Waiver = r.Waiver
	}
}

// noteDetails records the time, workloads and addresses of a record.
func (e *Edge) noteDetails(r *Record, client, server identity.Peer, via Dialled, lim Limits) {
	if e.First.IsZero() || r.Time.Before(e.First) {
		e.First = r.Time
	}
	e.Last = ordered.Later(e.Last, r.Time)
	e.Activity = max(e.Activity, r.Activity)
	e.InContainer = e.InContainer || (r.InContainer && !r.Stopped())
	if w := client.Workload; w != nil && client.Kind == identity.Pod {
		e.Clients.note(Member{w.Namespace, w.Name}, r.Time, lim.Workloads)
		if !w.Since.IsZero() && r.Time.Sub(w.Since) < startupPeriod {
			// A Pod object tells when the pod started, but only its own node knows whether that was observed.
			startSeen := !w.Adopted && w.Source != identity.SourceKube
			e.Early = e.Early || startSeen
			e.Adopted = e.Adopted || !startSeen
		}
	}
	if w := server.Workload; w != nil && server.Kind == identity.Pod {
		e.Servers.note(Member{w.Namespace, w.Name}, r.Time, lim.Workloads)
	}
	if via.Key.Addr.IsValid() {
		e.VIPs.note(via, r.Time, lim.VIPs)
	}
	if e.Server.Kind == identity.World && e.Server.Name != "" {
		e.Names.note(DNSName(e.Server.Name), r.Time, lim.Names)
	}
	if r.Client.IsValid() {
		e.noteAddr(r, via, lim)
	}
}

// noteAddr records the address of an end that the key does not identify by address; see [Edge.Addrs].
func (e *Edge) noteAddr(r *Record, via Dialled, lim Limits) {
	_, toNode := e.Server.NodeName()
	_, fromNode := e.Client.NodeName()
	directlyToNode := toNode && !via.Key.Addr.IsValid()
	masqueraded := e.Client.Kind == identity.Node && r.Masqueraded
	switch {
	case directlyToNode || e.Server.Kind == identity.Resolver || e.Server.isHostWithoutAddr():
		e.Addrs.note(r.Server, r.Time, lim.Workloads)
	case fromNode || masqueraded || e.Client.isHostWithoutAddr():
		e.Addrs.note(r.Client, r.Time, lim.Workloads)
	}
}

// isHostWithoutAddr reports whether an end is a named outside host, or stands for many.
func (e End) isHostWithoutAddr() bool { return e.Kind == identity.World && !e.Addr.IsValid() }
