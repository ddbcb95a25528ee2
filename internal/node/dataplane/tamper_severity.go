package dataplane

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const adviceDrift = "find out who is root on this node and changes nftables there; in a container nobody can change what is owned"

// classifyTampering returns the explanation, advice and severity for a foreign change. It is more severe without a guard.
func (w *Workload) classifyTampering(e firewall.Event) (why, advice string, severity alert.Severity) {
	severity = alert.Critical
	switch {
	case e.Flushed:
		return "an attempt to remove the firewall rules", "", severity
	case e.Kind == firewall.EventNftables:
		return "other rules let nothing through that Bulkhead drops, but they can hide and rewrite packets", "", severity
	case w.guarded():
		severity = alert.High
	}
	switch e.Kind {
	case firewall.EventLink:
		why = "a way out beside the one that the runtime gave it; what is sent is judged by the namespace's rules and by the guard of the interface by which it leaves the node"
	case firewall.EventAddress:
		why = "another sender than the runtime gave it; the guard drops what is sent from it"
	case firewall.EventRoute:
		why = "packets go another way; whom they may reach is the same"
	case firewall.EventTraffic:
		why = "traffic control stands behind the namespace's rules and can rewrite what they let out; the guard judges it again"
	case firewall.EventSysctl:
		why = "it changes whose packets are taken or passed on; the rules are the same"
		advice = "see whether the pod's own settings (sysctls) ask for it; else find out what runs there with CAP_NET_ADMIN, and drop that capability"
	}
	if !w.guarded() {
		why += "; this workload has an interface without an end on the host, where no guard stands"
	}
	return why, advice, severity
}

// guarded reports whether a guard stands on the host's end of each interface.
func (w *Workload) guarded() bool {
	return !slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool { return i.HostIndex == 0 })
}

// alertUnguarded raises one alert for each interface that cannot have a guard.
func (w *Workload) alertUnguarded(warnings []string) {
	w.mu.Lock()
	told := w.gaps
	w.gaps = slices.Clone(warnings)
	w.mu.Unlock()
	for _, text := range warnings {
		if !slices.Contains(told, text) {
			w.alert(alert.Tampering{Time: w.dp.now(), What: text, Harmless: true, Severity: alert.Medium,
				Advice: "use a network whose interfaces are veth pairs (bridge, ptp), or drop CAP_NET_RAW and CAP_NET_ADMIN in this workload"})
		}
	}
}

// checkSetup compares a change with the learned setup of the service. A change by the host is always a deviation.
func (w *Workload) checkSetup(e firewall.Event) (netsetup.Result, []string) {
	w.mu.Lock()
	r := w.record
	byHost := e.Index != 0 && slices.ContainsFunc(r.Interfaces, func(i store.Interface) bool { return i.Found && w.places[i.Name].index == e.Index })
	w.mu.Unlock()
	me := w.dp.index.View().Workload(w.id)
	if me == nil || byHost {
		return netsetup.Deviation, nil
	}
	pod := netsetup.Pod{ID: w.id, Service: me.Service, Started: r.Since,
		Learning: w.dp.desired.Snapshot().ModeOf(resolve.PodPeer(me)) == policy.Learn}

	return w.dp.setup.Check(pod, e)
}
