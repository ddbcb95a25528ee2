package sources

import (
	"fmt"
	"math"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// State is the policies and modes before or after a change.
type State struct {
	Set   *policy.Set
	Modes Enforcement
}

// Breaks returns the recorded foreign frames that pass before a change and are dropped after it.
func Breaks(view *identity.View, before, after State, alerts []alert.Alert) (rows []api.PreviewRow) {
	all := senders(view, alerts)
	if len(all) == 0 {
		return nil
	}
	now := newGuard(view, before)
	next := newGuard(view, after)
	for _, s := range all {
		listed := map[string]bool{}
		for _, f := range s.frames {
			reason := next.drops(s.workload, f)
			key := fmt.Sprint(f.Source, f.Server)
			if reason != "" && !listed[key] && now.drops(s.workload, f) == "" {
				listed[key] = true
				rows = append(rows, s.row(f, reason))
			}
		}
	}
	return rows
}

func (s *sender) row(f alert.Frame, reason string) api.PreviewRow {
	subject := "frames with source address " + f.Source.String()
	remedy := "; grant it first: " + command.AllowAlert(s.alert, subjectsOf(f)...).String()
	switch {
	case f.Kind == alert.OtherFrame:
		subject = "frames with a foreign MAC, VLAN tag, EtherType or router message"
		remedy = "; see: " + command.ShowAlert(s.alert).String()
	case f.Many:
		subject = "frames with outside source addresses such as " + f.Source.String()
	}
	if s.truncated {
		remedy += "; older frames of this service are no longer recorded"
	}
	return api.PreviewRow{
		Reason: subject + " would be dropped because " + reason + remedy,
		Edge: api.Edge{
			Client:   s.workload.Service.String(),
			Server:   f.Server,
			Protocol: f.Protocol.String(),
			Port:     f.Port,
			Count:    f.Count,
			First:    f.First,
			Last:     f.Last,
			Clients:  []string{},
			Servers:  []string{},
		},
	}
}

// guard predicts the verdicts of the guards from the recorded fields of a frame.
type guard struct {
	State
	view      *identity.View
	nodes     []netip.Addr
	protected map[netip.Addr]identity.Service
}

func newGuard(view *identity.View, state State) guard {
	g := guard{State: state, view: view, nodes: nodeAddrs(view), protected: map[netip.Addr]identity.Service{}}
	for _, w := range enforcing(view, state.Modes, math.MaxInt) {
		for _, a := range reachedAt(view, w) {
			g.protected[a] = w.Service
		}
	}
	return g
}

// drops returns the reason why a workload's frame is dropped, or "" if it passes.
func (g guard) drops(w *identity.Workload, f alert.Frame) string {
	owner, impersonates := g.protected[f.Source]
	backend, reaches := g.protected[f.Destination]
	if server := workloadOf(g.view, f.Server); server != nil && (!reaches || g.view.Owner(f.Destination) != nil) {
		// The destination address may have changed owners since the frame was recorded, so use the recorded service.
		backend = server.Service
		reaches = g.Modes.Enforces(server)
	}
	switch {
	case covers(Granted(g.Set, g.view, w), f):
		return ""
	case g.Modes.Enforces(w):
		return w.Service.String() + " enforces"
	case len(g.protected) == 0:
		return ""
	case impersonates:
		return "the address belongs to " + owner.String() + ", which enforces"
	case reaches:
		return "they reach " + backend.String() + ", which enforces"
	case f.Server == alert.ToMulticast:
		return "multicast and broadcast can reach enforcing workloads"
	case f.Kind == alert.SharedFrame && taken(g.view, f.Source):
		return "they claim the address of a neighbour of enforcing workloads"
	case f.Server != alert.ToLink && f.Protocol != identity.TCP && slices.Contains(g.nodes, f.Destination):
		return "a node can forward them to enforcing workloads"
	}
	return ""
}

// subjectsOf returns the arguments that limit "alerts allow" to frames.
func subjectsOf(frames ...alert.Frame) []string {
	return (&alert.Alert{Details: &alert.Details{Frames: frames}}).Subjects()
}
