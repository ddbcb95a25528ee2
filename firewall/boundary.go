package firewall

import (
	"encoding/binary"
	"fmt"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Policy applies to packets as they cross the interfaces that the runtime gave a workload. For an ordinary
// workload the input and output hooks see exactly those packets. A workload that routes or translates is
// filtered before destination NAT and after source NAT instead, where packets are as they are on the wire:
//
//	prerouting  ──unicast──→ incoming → in4, in6
//	input, forward ──multicast──↗
//	postrouting ───────────→ outgoing → out4, out6
//	output, forward ──SYN──→ out4_connect, out6_connect    only with onDeny: Reject
//
// The input and output chains exist in both layouts, so the way back never needs a free slot at a hook.
const (
	// beforeNAT is after defragmentation (-400) and before mangle (-150) and destination NAT (-100).
	beforeNAT    = -170
	arrivalChain = "prerouting"
	// filteredElsewhere is the comment of rules that accept a packet without deciding on it.
	filteredElsewhere = "filtered at the interface"
)

// atBoundary reports whether the workload is filtered at prerouting and postrouting.
func (spec Spec) atBoundary() bool {
	return !spec.machine && (spec.Redirected || len(spec.Boundary) > 0)
}

// entryChain returns the empty chain in which the evaluation of a direction starts.
func (spec Spec) entryChain(d policy.Direction) *Chain {
	switch {
	case spec.atBoundary() && d == policy.Egress:
		return &Chain{Name: "outgoing"}
	case spec.atBoundary():
		return &Chain{Name: "incoming"}
	case d == policy.Egress:
		return &Chain{Name: "output", Hook: &Hook{Number: nft.HookOutput, Drop: true}}
	}
	return &Chain{Name: "input", Hook: &Hook{Number: nft.HookInput, Drop: true}}
}

// boundaryChains returns the base chains of a workload that is filtered at its boundary. They name
// interfaces, so workloads cannot share them.
func (spec Spec) boundaryChains() []*Chain {
	if !spec.atBoundary() {
		return nil
	}
	pre := &Chain{Name: arrivalChain, Hook: &Hook{Number: nft.HookPrerouting, Priority: beforeNAT}}
	pre.Add("", spec.internal(false), accept())
	// A bridge floods multicast to all its ports. Only routing knows whether the workload joined the group.
	pre.Add("filtered after routing", multicastFrame(), accept())
	pre.Add("", goTo("incoming"))

	post := &Chain{Name: "postrouting", Hook: &Hook{Number: nft.HookPostrouting, Priority: behindNAT}}
	post.Add("", spec.internal(true), accept())
	post.Add("", goTo("outgoing"))

	group := &Chain{Name: "multicast"}
	group.Add("", spec.internal(false), accept())
	group.Add("", goTo("incoming"))

	input := &Chain{Name: "input", Hook: &Hook{Number: nft.HookInput, Drop: true}}
	output := &Chain{Name: "output", Hook: &Hook{Number: nft.HookOutput, Drop: true}}
	forward := &Chain{Name: "forward", Hook: &Hook{Number: nft.HookForward}}
	input.Add("", multicastFrame(), goTo(group.Name))
	forward.Add("", multicastFrame(), goTo(group.Name))
	out := append(spec.connectChains(output, forward), pre, post, group, input, output, forward)
	input.Add(filteredElsewhere, accept())
	output.Add(filteredElsewhere, accept())
	return out
}

// connectChains rejects denied TCP connections from the given base chains, because the kernel cannot reject
// at postrouting. Allowed connections continue and are recorded there.
func (spec Spec) connectChains(bases ...*Chain) (out []*Chain) {
	if !spec.rejects(policy.Egress) {
		return nil
	}
	for _, s := range spec.ruleFamilies() {
		w := chainBuilder{ruleFamily: s, spec: spec, dir: policy.Egress, beforePostrouting: true}
		c := &Chain{Name: w.name("_connect")}
		c.Add("", spec.internal(true), accept())
		c.Add("", s.loopback(), accept())
		addEach(w.exactRequests(), accept(), c.Add)
		addEach(w.wide(spec, w.dir, w.pairAt(false, false, "th")), accept(), c.Add)
		w.denyBy(c.Add, w.asks("th"))
		for _, base := range bases {
			base.Add("", s.isFamily(), tcpOpens(), goTo(c.Name))
		}
		out = append(out, c)
	}
	return out
}

// internal matches packets that enter or leave by an interface that is not part of the boundary.
func (spec Spec) internal(out bool) nft.Clause {
	if len(spec.Boundary) == 0 {
		return onLoopback(out)
	}
	key, name := expr.MetaKeyIIF, "iif"
	if out {
		key, name = expr.MetaKeyOIF, "oif"
	}
	var c nft.Clause
	for _, index := range spec.Boundary {
		c.Text += fmt.Sprintf(" %s != %d", name, index)
		c.Exprs = append(c.Exprs, load(key), unequal(binary.NativeEndian.AppendUint32(nil, uint32(index))...))
	}
	c.Text = c.Text[1:]
	return c
}
