package dataplane

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const adviceDrift = "find the root process that changes nftables on this node; a container cannot change these tables"

// classifyTampering returns the explanation, advice and severity for a foreign change. It is more severe without a guard.
func (w *workload) classifyTampering(e firewall.Event) (why, advice string, severity alert.Severity) {
	severity = alert.Critical
	switch {
	case e.Flushed:
		return "an attempt to remove the firewall rules", "", severity
	case e.Kind == firewall.EventNftables:
		return "other rules cannot allow traffic that Bulkhead drops, but they can hide and rewrite packets", "", severity
	case w.guarded():
		severity = alert.High
	}
	switch e.Kind {
	case firewall.EventLink:
		why = "the runtime did not create this interface; its traffic is still filtered by the namespace's rules and by the guard of the outgoing interface"
	case firewall.EventAddress:
		why = "the runtime did not assign this source address; the guard drops frames that use it"
	case firewall.EventRoute:
		why = "packets take a different route; the allowed peers are unchanged"
	case firewall.EventTraffic:
		why = "traffic control runs after the namespace's rules and can rewrite packets; the guard filters them again"
	case firewall.EventSysctl:
		why = "this changes which packets are accepted or forwarded; the rules are unchanged"
		advice = "check whether the pod's sysctls request it; otherwise find out what runs there with CAP_NET_ADMIN, and drop that capability"
	}
	if !w.guarded() {
		why += "; this workload has an interface without a host-side peer, which cannot be guarded"
	}
	return why, advice, severity
}

// guarded reports whether a guard stands on the host's end of each interface.
func (w *workload) guarded() bool {
	return !slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool { return i.HostIndex == 0 })
}

// alertUnguarded raises one alert for each interface that cannot have a guard.
func (w *workload) alertUnguarded(warnings []string) {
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
func (w *workload) checkSetup(e firewall.Event) (netsetup.Result, []string) {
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
