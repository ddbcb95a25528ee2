package firewall

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

const (
	// TraceTable is the table of a trace, in each place.
	TraceTable = "bulkhead_trace"
	// traceFirst puts its chains before what others do to the packet, redirections too.
	traceFirst = -500
)

// tracePart is the trace in one network namespace: its tables, which belong to one socket, and the capture
// that hears of the rules that the packet meets.
type tracePart struct {
	place   *Namespace
	at      Place
	stages  map[string]Stage // of a table or chain, by what events say of it
	own     *nft.Socket
	capture *nft.Socket
	tables  []*Table
	judging []*Table            // whose rules the packet is to meet
	handles map[string][]uint64 // of our tables' rules, by table and chain
	known   map[uint32]Stage    // packets that our own rule turned tracing on for, and where they were last
}

// listen makes the tables and opens the captures: client's namespace, node, server's namespace.
func (t *Trace) listen() error {
	m := t.match()
	inside := func(ns *Namespace, chain string, hook uint32, stage, guard Stage) *tracePart {
		p := &tracePart{place: ns, at: InWorkload, stages: map[string]Stage{}, judging: ns.tables(InWorkload)}
		inet := &Table{Family: FamilyINet, Name: TraceTable}
		p.add(inet, chain, Hook{Number: hook, Priority: traceFirst}, stage, m(ruleFamily{v6: t.probe.Server.Is6()}))
		for _, ifc := range ns.interfaces() {
			if ifc.Host == "" && !ns.features.noNetdev {
				p.guard(ifc, guard, m)
			}
		}
		return p
	}
	var parts []*tracePart
	if t.from != nil {
		parts = append(parts, inside(t.from, "output", nft.HookOutput, AtClient, AtClientGuard))
	}
	node := &tracePart{place: cmp.Or(t.from, t.to), at: AtNode, stages: map[string]Stage{}}
	if t.to != nil {
		chain, hook := "input", uint32(nft.HookInput)
		if t.to.redirected() {
			chain, hook = arrivalChain, nft.HookPrerouting
		}
		parts = append(parts, inside(t.to, chain, hook, AtServer, AtServerGuard))
	}
	for i, ns := range []*Namespace{t.from, t.to} {
		if ns == nil {
			continue
		}
		node.judging = append(node.judging, ns.tables(AtNode)...)
		for _, ifc := range ns.interfaces() {
			if ifc.Host != "" {
				node.guard(ifc, []Stage{AtClientGuard, AtServerGuard}[i], m)
			}
		}
	}
	if len(node.tables) > 0 {
		t.followTranslation(node)
		parts = append(parts, node)
	}
	for _, p := range parts {
		t.parts = append(t.parts, *p)
		if err := t.parts[len(t.parts)-1].open(); err != nil {
			return err
		}
	}
	return nil
}

// match gives the clauses that match the probe and nothing else.
func (t *Trace) match() func(ruleFamily) []nft.Clause {
	p := t.probe
	return func(s ruleFamily) []nft.Clause {
		s.v6 = p.Server.Is6()
		source, dest := s.key(s.addr(true)), s.key(s.addr(false))
		out := []nft.Clause{
			source.is(p.Client.String(), p.Client.AsSlice()), dest.is(p.Server.String(), p.Server.AsSlice()),
			l4(p.Protocol, ""),
		}
		number := func(f field, n uint16) nft.Clause {
			return s.key(f).is(fmt.Sprint(n), binary.BigEndian.AppendUint16(nil, n))
		}
		if p.Protocol.IsICMP() {
			request, _ := s.echoTypes()
			return append(out, s.icmpType(request, request), number(s.echoID(), t.ClientPort))
		}
		if p.Protocol == identity.UDP {
			return append(out, number(port(true, "udp"), t.ClientPort), number(port(false, "udp"), p.Port))
		}
		// What follows on a connection that came about was not judged anew.
		return append(out, number(port(true, "tcp"), t.ClientPort), number(port(false, "tcp"), p.Port), tcpOpens())
	}
}

// traceOn turns tracing on for the packet.
func traceOn() nft.Clause {
	return nft.Clause{Text: "meta nftrace set 1", Exprs: []expr.Any{
		&expr.Immediate{Register: 1, Data: []byte{1}},
		&expr.Meta{Key: expr.MetaKeyNFTRACE, SourceRegister: true, Register: 1},
	}}
}

func (p *tracePart) add(t *Table, chain string, hook Hook, stage Stage, match []nft.Clause) {
	t.Place = p.at
	p.stages[t.Family.String()+" "+t.Name+" "+chain] = stage
	if len(t.Chains) == 0 {
		p.tables = append(p.tables, t)
	}
	t.Chains = append(t.Chains, &Chain{Name: chain, Hook: &hook, Rules: []*Rule{nft.NewRule("", append(match, traceOn())...)}})
	if t.Family == FamilyINet && p.at == InWorkload {
		p.stages["inet "+TableName] = stage
	}
}

// guard adds a chain before the guard of an interface: what the client sends, what the server gets.
func (p *tracePart) guard(ifc Interface, stage Stage, m func(ruleFamily) []nft.Clause) {
	g := guard{ifc: ifc, inside: ifc.Host == ""}
	hook := g.hook(stage == AtClientGuard)
	hook.Priority, hook.Drop = traceFirst, false
	family, device, match := ifc.guardFamily(), hook.Device, m(ruleFamily{netdev: true})
	if family != FamilyNetdev {
		var on nft.Clause
		hook.Priority = -2 // before the guard and the table of a virtual machine
		hook, on = ifc.sharedHook(hook)
		match = append(match, on)
	}
	p.add(p.table(family), fmt.Sprintf("%s_%s", []string{"", "sent", "came"}[stage], device), *hook, stage, match)
	p.stages[family.String()+" "+GuardPrefix+device] = stage
}

// table returns the part's table of a family, or a new one.
func (p *tracePart) table(family Family) *Table {
	for _, t := range p.tables {
		if t.Family == family {
			return t
		}
	}
	return &Table{Family: family, Name: TraceTable}
}

// followTranslation adds chains before the [BackendFilter] that recognize the probe after its destination was
// translated. The kernel may have given it another trace ID by then.
func (t *Trace) followTranslation(node *tracePart) {
	p := t.probe
	if t.to != nil || p.Protocol.IsICMP() {
		return
	}
	s := ruleFamily{v6: p.Server.Is6()}
	match := []nft.Clause{
		s.key(s.addr(true)).is(p.Client.String(), p.Client.AsSlice()), s.key(s.addr(false)).isNot(p.Server.String(), p.Server.AsSlice()),
		l4(p.Protocol, ""), s.key(port(true, "th")).is(fmt.Sprint(t.ClientPort), binary.BigEndian.AppendUint16(nil, t.ClientPort)),
	}
	node.add(node.table(FamilyINet), "translated_out", Hook{Number: nft.HookPostrouting, Priority: beforeSourceNAT - 1}, onNode, match)
	node.add(node.table(FamilyINet), "translated_in", Hook{Number: nft.HookInput, Priority: afterIPVS - 1}, onNode, match)
}

// open makes the tables. They belong to the socket by which the namespace's own rules are written, so
// that a Watch knows them for ours, and do not outlive it.
func (p *tracePart) open() error {
	p.known = map[uint32]Stage{}
	return p.place.locked(func() error {
		own, file := p.place.in, p.place.file
		if p.at == AtNode {
			own, file = p.place.at, p.place.node
		}
		if err := p.hear(file, own.Where); err != nil {
			return err
		}
		flags := p.place.features.tableFlags &^ nft.TablePersist
		if flags == 0 {
			p.sweep(own)
		}
		b := nft.NewBatch()
		for _, t := range p.tables {
			b.NewTable(t, flags)
			for _, c := range t.Chains {
				nft.EncodeChange(Change{Op: AddChain, Table: t, Name: c.Name, Chain: c}, b, 0)
				nft.EncodeChange(Change{Op: AddRules, Table: t, Name: c.Name, Chain: c}, b, 0)
			}
		}
		if err := own.Commit(b); err != nil {
			if errors.Is(err, unix.EEXIST) || errors.Is(err, unix.EPERM) {
				return fmt.Errorf("%w; another trace is under way, or another process created a table %s", err, TraceTable)
			}
			return err
		}
		p.own = own
		return p.readHandles(own)
	})
}

// sweep deletes what a trace left whose daemon died, on a kernel where tables have no owner to go with.
func (p *tracePart) sweep(own *nft.Socket) {
	for _, t := range p.tables {
		b := nft.NewBatch()
		nft.EncodeChange(Change{Op: DeleteTable, Table: t}, b, 0)
		_ = own.Commit(b) // mostly there is none
	}
}

// hear opens the capture: the multicast group to which the kernel tells what rules a traced packet meets.
func (p *tracePart) hear(file *os.File, where string) (err error) {
	if p.capture, err = nft.OpenSocket(file, where); err != nil {
		return err
	}
	const group = 9 // NFNLGRP_NFTRACE (uapi/linux/netfilter/nfnetlink.h)
	if err := unix.SetsockoptInt(p.capture.FD, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, group); err != nil {
		return fmt.Errorf("%s: listen to nftables' tracing: %w", where, err)
	}
	return nil
}

// readHandles asks for the numbers by which the kernel will name our rules.
func (p *tracePart) readHandles(own *nft.Socket) error {
	p.handles = map[string][]uint64{}
	for _, t := range p.judging {
		what := fmt.Sprintf("table %s %s: rules", t.Family, t.Name)
		err := own.Dump(unix.NFT_MSG_GETRULE, t.Family, what, func(a *nft.Attrs) { a.Name(unix.NFTA_RULE_TABLE, t.Name) },
			func(f Family, at []byte) {
				if f == t.Family && nft.CString(nft.Find(at, unix.NFTA_RULE_TABLE)) == t.Name {
					key := t.Family.String() + " " + t.Name + " " + nft.CString(nft.Find(at, unix.NFTA_RULE_CHAIN))
					p.handles[key] = append(p.handles[key], nft.BE64(nft.Find(at, unix.NFTA_RULE_HANDLE)))
				}
			})
		if err != nil {
			return err
		}
	}
	return nil
}

// close takes the tables away, also where the namespace was closed meanwhile: then they went with it.
func (p *tracePart) close() error {
	err := p.capture.Close()
	if p.own == nil {
		return err
	}
	gone := p.place.locked(func() error {
		b := nft.NewBatch()
		for _, t := range p.tables {
			nft.EncodeChange(Change{Op: DeleteTable, Table: t}, b, 0)
		}
		return p.own.Commit(b)
	})
	if errors.Is(gone, os.ErrClosed) || errors.Is(gone, unix.ENOENT) {
		gone = nil
	}
	return errors.Join(err, gone)
}

// interfaces are those of what was last applied.
func (ns *Namespace) interfaces() []Interface {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.applied == nil {
		return nil
	}
	return ns.applied.spec.Interfaces
}

// tables are the active ones in one place.
func (ns *Namespace) tables(p Place) []*Table {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	var out []*Table
	if ns.have == nil {
		return nil
	}
	for _, t := range ns.have.Tables {
		if t.Place == p {
			out = append(out, t)
		}
	}
	return out
}
