package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
)

// Limitation is a protection that one workload lacks.
type Limitation struct {
	Text      string // a sentence for users
	Unguarded string // the interface, if the limitation is only that it has no guard on the node
	Cause     string // for an interface: Text, in a form that workloads can share
	Machine   bool   // ingress policy has no effect on a virtual machine
}

// Limitations returns the protections that the workload lacks. Those that the kernel lacks apply to all workloads; see
// [CheckKernel].
func (ns *Namespace) Limitations() (out []Limitation) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for _, text := range ns.standby.warnings() {
		out = append(out, Limitation{Text: text})
	}
	for _, name := range slices.Sorted(maps.Keys(ns.fallback)) {
		const format = "table %s is owned by another process in the namespace; the rules are active in table %s"
		out = append(out, Limitation{Text: fmt.Sprintf(format, name, ns.fallback[name])})
	}
	if ns.applied != nil {
		for _, ifc := range ruleset.SpecOf(ns.applied).Interfaces {
			out = append(out, ns.limitationsOf(ifc)...)
		}
	}
	return out
}

func (ns *Namespace) limitationsOf(ifc Interface) []Limitation {
	const bypass = "a process with CAP_NET_RAW can bypass its policy and forge source addresses"
	subject := "interface " + ifc.Name + " "
	if !ruleset.HasGuard(ifc) {
		text := subject + "has no Ethernet address and therefore no guard: " + bypass
		return []Limitation{{Text: text, Cause: text, Unguarded: ifc.Name}}
	}
	if ifc.Host != "" {
		return nil
	}
	effect := "frames sent through AF_XDP are not filtered, and its guard is inside the namespace"
	if ns.features.noNetdev {
		effect = "it has no guard on this kernel, so " + bypass
	}
	describe := func(unseen string) string { return subject + cmp.Or(unseen, "has no end on the host") + ": " + effect }
	cause := cmp.Or(ifc.UnseenCause, ifc.Unseen)
	out := []Limitation{{Text: describe(ifc.Unseen), Cause: describe(cause), Unguarded: ifc.Name}}
	if ifc.Machine {
		const problem = "belongs to a virtual machine and has no end on the host that sees its frames: ingress policy has no effect"
		out = append(out, Limitation{Text: subject + problem, Cause: subject + problem, Machine: true})
	}
	return out
}
