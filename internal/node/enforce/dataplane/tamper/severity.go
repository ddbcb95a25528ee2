package tamper

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// classify returns the explanation, advice and severity for a foreign change. It is more severe without a guard.
func classify(e firewall.Event, guarded bool) (why, advice string, severity alert.Severity) {
	severity = alert.Critical
	switch {
	case e.Flushed:
		return "an attempt to remove the firewall rules", "", severity
	case e.Kind == firewall.EventNftables:
		return "other rules cannot allow traffic that Bulkhead drops, but they can hide and rewrite packets", "", severity
	case guarded:
		severity = alert.High
	}
	switch e.Kind {
	case firewall.EventLink:
		why = "the runtime did not create this interface; " +
			"its traffic is still filtered by the namespace's rules and by the guard of the outgoing interface"
	case firewall.EventAddress:
		why = "the runtime did not assign this source address; the guard drops frames that use it"
	case firewall.EventRoute:
		why = "packets take a different route; the allowed peers are unchanged"
	case firewall.EventTraffic:
		why = "traffic control runs after the namespace's rules and can rewrite packets; the guard filters them again"
	case firewall.EventSysctl:
		why = "this changes which packets are accepted or forwarded; the rules are unchanged"
		advice = "check whether the pod's sysctls request it; " +
			"otherwise find out what runs there with CAP_NET_ADMIN, and drop that capability"
	}
	if !guarded {
		why += "; this workload has an interface without a host-side peer, which cannot be guarded"
	}
	return why, advice, severity
}

// Guarded reports whether every interface has a host end, where its guard is.
func Guarded(interfaces []store.Interface) bool {
	return !slices.ContainsFunc(interfaces, func(i store.Interface) bool { return i.HostIndex == 0 })
}
