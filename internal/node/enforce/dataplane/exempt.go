package dataplane

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/firewall"
)

// exemptInterfaces returns the current names, by index, of the workload's interfaces that the configuration exempts
// from policy. They are chosen by the name that the runtime gave them, and the first interface is never among them.
func (w *workload) exemptInterfaces() map[int]string {
	if len(w.dp.cfg.ExemptInterfaces) == 0 {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	out := map[int]string{}
	for n, i := range w.record.Interfaces {
		if p := w.places[i.Name]; n > 0 && p.Index != 0 && slices.Contains(w.dp.cfg.ExemptInterfaces, i.Name) {
			out[p.Index] = p.Name
		}
	}
	return out
}

// exempt removes the exempt interfaces from a spec, so that they get no guard, and limits its rules to the others. The
// spec stays as it is if the kernel cannot filter by interface there.
func (w *workload) exempt(spec *firewall.Spec, g *nsHandle) {
	exempt := w.exemptInterfaces()
	if len(exempt) == 0 || g.hookFull || slices.ContainsFunc(spec.Interfaces, func(i firewall.Interface) bool { return i.Machine }) {
		return
	}
	filtered := slices.DeleteFunc(slices.Clone(w.currentLayout().External), func(index int) bool { return exempt[index] != "" })
	if len(filtered) == 0 {
		return
	}
	spec.Boundary = filtered
	for _, name := range exempt {
		spec.Interfaces = slices.DeleteFunc(spec.Interfaces, func(i firewall.Interface) bool { return i.Name == name })
	}
}
