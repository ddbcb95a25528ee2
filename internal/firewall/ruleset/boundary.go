package ruleset

import (
	"encoding/binary"
	"fmt"
	"strings"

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
// The input and output chains exist in both layouts, so switching back never has to register another hook.
const (
	// beforeNAT is after defragmentation (-400) and before mangle (-150) and destination NAT (-100).
	beforeNAT    = -170
	ArrivalChain = "prerouting"
	// FilteredElsewhere is the comment of rules that accept a packet because another chain evaluates it.
	FilteredElsewhere = "filtered at the interface"
)

// atBoundary reports whether the workload is filtered at prerouting and postrouting.
func (spec Spec) atBoundary() bool {
	return !spec.machine && (spec.Redirected || len(spec.Boundary) > 0)
}

// entryChain returns the chain in which the evaluation of a direction starts, without its rules.
func (spec Spec) entryChain(d policy.Direction) *nft.Chain {
	switch {
	case spec.atBoundary() && d == policy.Egress:
		return &nft.Chain{Name: "outgoing"}
	case spec.atBoundary():
		return &nft.Chain{Name: "incoming"}
	case d == policy.Egress:
		return &nft.Chain{Name: "output", Hook: &nft.Hook{Number: nft.HookOutput, Drop: true}}
	}
	return &nft.Chain{Name: "input", Hook: &nft.Hook{Number: nft.HookInput, Drop: true}}
}

// boundaryChains returns the base chains of a workload that is filtered at its boundary. They name
// interfaces, so unlike the other chains they are not cached and shared between workloads.
func (spec Spec) boundaryChains() []*nft.Chain {
	if !spec.atBoundary() {
		return nil
	}
	pre := &nft.Chain{Name: ArrivalChain, Hook: &nft.Hook{Number: nft.HookPrerouting, Priority: beforeNAT}}
	pre.Add("", spec.internal(false), Accept())
	// A bridge floods multicast to all its ports. Only routing knows whether the workload joined the group.
	pre.Add("filtered after routing", multicastFrame(), Accept())
	pre.Add("", GoTo("incoming"))

	post := &nft.Chain{Name: "postrouting", Hook: &nft.Hook{Number: nft.HookPostrouting, Priority: BehindNAT}}
	post.Add("", spec.internal(true), Accept())
	post.Add("", GoTo("outgoing"))

	multicast := &nft.Chain{Name: "multicast"}
	multicast.Add("", spec.internal(false), Accept())
	multicast.Add("", GoTo("incoming"))

	input := &nft.Chain{Name: "input", Hook: &nft.Hook{Number: nft.HookInput, Drop: true}}
	output := &nft.Chain{Name: "output", Hook: &nft.Hook{Number: nft.HookOutput, Drop: true}}
	forward := &nft.Chain{Name: "forward", Hook: &nft.Hook{Number: nft.HookForward}}
	spec.jumpToEmbedded(input)
	input.Add("", multicastFrame(), GoTo(multicast.Name))
	forward.Add("", multicastFrame(), GoTo(multicast.Name))
	connect := spec.addConnectRules(output, forward)
	input.Add(FilteredElsewhere, Accept())
	output.Add(FilteredElsewhere, Accept())
	return append(connect, pre, post, multicast, input, output, forward)
}

// addConnectRules adds rules to the given base chains that reject denied outgoing TCP connections, and returns the chains
// that they lead to. They are needed because the kernel cannot reject at postrouting. Allowed connections continue to
// postrouting and are recorded there.
func (spec Spec) addConnectRules(bases ...*nft.Chain) (out []*nft.Chain) {
	if !Rejects(spec, policy.Egress) {
		return nil
	}
	for _, s := range spec.ruleFamilies() {
		w := chainBuilder{Family: s, spec: spec, dir: policy.Egress, beforePostrouting: true}
		c := &nft.Chain{Name: w.name("_connect")}
		c.Add("", spec.internal(true), Accept())
		c.Add("", s.loopback(), Accept())
		addEach(w.exactRequests(), Accept(), c.Add)
		addEach(w.nonExact(spec, w.dir, w.sentRequest("th")), Accept(), c.Add)
		w.logOnce(c.Add, w.fromClient("th"), policy.Deny, w.denyVerdict())
		for _, base := range bases {
			base.Add("", s.IsFamily(), TCPOpens(), GoTo(c.Name))
		}
		out = append(out, c)
	}
	return out
}

// internal matches packets that enter or leave through an interface to which policy does not apply.
func (spec Spec) internal(out bool) nft.Clause {
	if len(spec.Boundary) == 0 {
		return OnLoopback(out)
	}
	key := expr.MetaKeyIIF
	name := "iif"
	if out {
		key = expr.MetaKeyOIF
		name = "oif"
	}
	var c nft.Clause
	for _, index := range spec.Boundary {
		c.Text += fmt.Sprintf(" %s != %d", name, index)
		value := binary.NativeEndian.AppendUint32(nil, uint32(index))
		c.Exprs = append(c.Exprs, load(key), Unequal(value...))
	}
	c.Text = strings.TrimPrefix(c.Text, " ")
	return c
}

// BehindNAT is a priority after every source NAT (100).
const BehindNAT = 150
