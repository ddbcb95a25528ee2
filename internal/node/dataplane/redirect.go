package dataplane

import (
	"errors"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/hostnet"
)

// followRedirects detects rewriting of incoming packets, usually by a mesh. Ingress is then filtered before the
// rewrite.
func (w *Workload) followRedirects(g *nsHandle) {
	if g.ns == nil {
		return
	}
	w.followMachines()
	w.followRewriting(g)
}

// followRewriting is followRedirects for rules inside an open namespace alone.
func (w *Workload) followRewriting(g *nsHandle) {
	now, err := g.ns.Redirects()
	if errors.Is(err, firewall.ErrGone) {
		return // the routine looks for the namespace itself
	}
	if err != nil {
		w.log.Warn("not known whether incoming packets are rewritten", "err", err)
		return
	}
	if now != g.redirected {
		g.redirected = now
		w.log.Info("ingress is judged elsewhere", "redirected", now)
		w.Kick("redirect")
	}
}

// applyAtCurrentHook applies rules at their current hook after a move failed. A hook has 1,024 slots, which a container can fill.
// The next sweep retries.
func (w *Workload) applyAtCurrentHook(g *nsHandle, spec firewall.Spec) (changes int, err error) {
	if changes, err = g.ns.Apply(firewall.Compile(spec)); err != nil {
		return changes, err
	}
	g.redirected = spec.Redirected
	w.alert(alert.Tampering{Time: w.dp.now(), Harmless: true,
		What:   "so many chains hang at one hook of nftables that Bulkhead's finds no place there",
		Why:    "incoming packets are rewritten there, and are judged by the port that they had before or have after, whichever it was until now; all else follows policy",
		Advice: "see who makes them (nft list hooks, in the container's namespace), and end that container"})
	return changes, nil
}

// followMachines finds out whether frames to the workload are taken before its namespace sees them, as traffic
// control does that leads to a virtual machine.
func (w *Workload) followMachines() {
	r := w.Record()
	w.mu.Lock()
	places, before := w.places, w.machines
	w.mu.Unlock()
	ns, err := hostnet.OpenNamespace(r.NetNS)
	if err != nil {
		return // the routine looks for the namespace itself
	}
	defer ns.Close()
	taken, err := hostnet.IngressTaken(ns)
	if err != nil {
		w.log.Warn("not known whether frames are taken before the rules", "err", err)
		return
	}
	now := ""
	for _, i := range r.Interfaces {
		if taken[places[i.Name].index] {
			now += i.Name + " "
		}
	}
	if now == before {
		return
	}
	w.mu.Lock()
	w.machines = now
	w.mu.Unlock()
	w.log.Info("what the workload gets is judged on the node", "interfaces", now)
	w.Kick("traffic control")
}
