package trace

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

const (
	// TraceTable is the name of the temporary table that a trace creates in each network namespace.
	TraceTable = "bulkhead_trace"
	// traceFirst is a priority before all other chains, including those for NAT.
	traceFirst = -500
)

// tracePart is the part of a trace in one network namespace: its tables, and the socket that receives its events.
type tracePart struct {
	place     *Workload
	at        nft.Place
	stages    map[string]Stage // maps the table and chain names in events to stages
	created   bool             // the tables exist
	capture   *nft.Socket
	tables    []*nft.Table
	filtering []*nft.Table        // the tables that filter the probe
	handles   map[string][]uint64 // handles of our rules, by table and chain
	known     map[uint32]Stage    // the latest stage of each packet that our rule marked, by trace ID
}

// listen creates the tables and subscribes to events in the namespaces of the client, the server and the node.
func (t *Trace) listen() error {
	m := t.match()
	inside := func(w *Workload, chain string, hook uint32, stage, guard Stage) *tracePart {
		p := &tracePart{place: w, at: nft.InWorkload, stages: map[string]Stage{}, filtering: w.tables(nft.InWorkload)}
		inet := &nft.Table{Family: nft.FamilyINet, Name: TraceTable}
		p.add(inet, chain, nft.Hook{Number: hook, Priority: traceFirst}, stage, m(ruleset.Family{V6: t.probe.Server.Is6()}))
		for _, ifc := range w.Interfaces {
			if ifc.Host == "" && ruleset.HasGuard(ifc) && !w.NoNetdev {
				p.guard(ifc, guard, m)
			}
		}
		return p
	}
	var parts []*tracePart
	if t.from != nil {
		parts = append(parts, inside(t.from, "output", nft.HookOutput, AtClient, AtClientGuard))
	}
	node := &tracePart{place: cmp.Or(t.from, t.to), at: nft.AtNode, stages: map[string]Stage{}}
	if t.to != nil {
		chain := "input"
		hook := uint32(nft.HookInput)
		if t.to.redirected() {
			chain = ruleset.ArrivalChain
			hook = nft.HookPrerouting
		}
		parts = append(parts, inside(t.to, chain, hook, AtServer, AtServerGuard))
	}
	for i, w := range []*Workload{t.from, t.to} {
		if w == nil {
			continue
		}
		node.filtering = append(node.filtering, w.tables(nft.AtNode)...)
		for _, ifc := range w.Interfaces {
			if ruleset.GuardedOnNode(ifc) {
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

// match returns a function that builds the clauses that match only the probe.
func (t *Trace) match() func(ruleset.Family) []nft.Clause {
	p := t.probe
	return func(s ruleset.Family) []nft.Clause {
		s.V6 = p.Server.Is6()
		source := s.Key(s.Addr(true))
		dest := s.Key(s.Addr(false))
		out := []nft.Clause{
			source.Is(p.Client.String(), p.Client.AsSlice()), dest.Is(p.Server.String(), p.Server.AsSlice()),
			ruleset.L4(p.Protocol, ""),
		}
		number := func(f ruleset.Field, n uint16) nft.Clause {
			return s.Key(f).Is(fmt.Sprint(n), binary.BigEndian.AppendUint16(nil, n))
		}
		if p.Protocol.IsICMP() {
			request, _ := s.EchoTypes()
			return append(out, s.ICMPType(request, request), number(s.EchoID(), t.ClientPort))
		}
		if p.Protocol == identity.UDP {
			return append(out, number(ruleset.Port(true, "udp"), t.ClientPort), number(ruleset.Port(false, "udp"), p.Port))
		}
		// Only the SYN is evaluated by policy.
		return append(out, number(ruleset.Port(true, "tcp"), t.ClientPort), number(ruleset.Port(false, "tcp"), p.Port), ruleset.TCPOpens())
	}
}

// traceOn turns tracing on for the packet.
func traceOn() nft.Clause {
	return nft.Clause{Text: "meta nftrace set 1", Exprs: []expr.Any{
		&expr.Immediate{Register: 1, Data: []byte{1}},
		&expr.Meta{Key: expr.MetaKeyNFTRACE, SourceRegister: true, Register: 1},
	}}
}

func (p *tracePart) add(t *nft.Table, chain string, hook nft.Hook, stage Stage, match []nft.Clause) {
	t.Place = p.at
	p.stages[t.Family.String()+" "+t.Name+" "+chain] = stage
	if len(t.Chains) == 0 {
		p.tables = append(p.tables, t)
	}
	t.Chains = append(t.Chains, &nft.Chain{Name: chain, Hook: &hook, Rules: []*nft.Rule{nft.NewRule("", append(match, traceOn())...)}})
	if t.Family == nft.FamilyINet && p.at == nft.InWorkload {
		p.stages["inet "+nftnames.TableName] = stage
	}
}

// guard adds a chain before an interface's guard, for frames that the client sends or the server receives.
func (p *tracePart) guard(ifc ruleset.Interface, stage Stage, m func(ruleset.Family) []nft.Clause) {
	hook := ruleset.GuardHook(ifc, stage == AtClientGuard)
	hook.Priority = traceFirst
	hook.Drop = false
	family := ruleset.GuardFamily(ifc)
	device := hook.Device
	match := m(ruleset.Family{Netdev: true})
	if family != nft.FamilyNetdev {
		var on nft.Clause
		hook.Priority = -2 // before the guard and the table of a virtual machine
		hook, on = ruleset.SharedHook(ifc, hook)
		match = append(match, on)
	}
	p.add(p.table(family), fmt.Sprintf("%s_%s", []string{"", "sent", "came"}[stage], device), *hook, stage, match)
	p.stages[family.String()+" "+nftnames.GuardPrefix+device] = stage
}

// table returns the part's table of a family, or a new one.
func (p *tracePart) table(family nft.Family) *nft.Table {
	for _, t := range p.tables {
		if t.Family == family {
			return t
		}
	}
	return &nft.Table{Family: family, Name: TraceTable}
}

// followTranslation adds chains before the filter for Service backends that recognize the probe after its destination was
// translated. The kernel may have given it another trace ID by then.
func (t *Trace) followTranslation(node *tracePart) {
	p := t.probe
	if t.to != nil || p.Protocol.IsICMP() {
		return
	}
	s := ruleset.Family{V6: p.Server.Is6()}
	match := []nft.Clause{
		s.Key(s.Addr(true)).Is(p.Client.String(), p.Client.AsSlice()), s.Key(s.Addr(false)).IsNot(p.Server.String(), p.Server.AsSlice()),
		ruleset.L4(p.Protocol, ""), s.Key(ruleset.Port(true, "th")).Is(fmt.Sprint(t.ClientPort), binary.BigEndian.AppendUint16(nil, t.ClientPort)),
	}
	node.add(node.table(nft.FamilyINet), "translated_out", nft.Hook{Number: nft.HookPostrouting, Priority: nodefilter.BeforeSourceNAT - 1}, onNode, match)
	node.add(node.table(nft.FamilyINet), "translated_in", nft.Hook{Number: nft.HookInput, Priority: nodefilter.AfterIPVS - 1}, onNode, match)
}

// open creates the tables through the socket that owns the workload's rules, so that a Watch does not report them and
// the kernel deletes them when that socket is closed.
func (p *tracePart) open() error {
	p.known = map[uint32]Stage{}
	return p.place.Use(p.at, func(own *nft.Socket, file *os.File) error {
		if err := p.subscribe(file, own.Where); err != nil {
			return err
		}
		flags := p.place.TableFlags &^ nft.TablePersist
		if flags == 0 { // without table ownership, a crashed daemon may have left its tables
			for _, t := range p.tables {
				_ = own.CommitChanges(0, nft.Change{Op: nft.DeleteTable, Table: t}) // usually there is none
			}
		}
		if err := own.CommitChanges(flags, nft.Diff(nil, p.tables, nil)...); err != nil {
			if errors.Is(err, unix.EEXIST) || errors.Is(err, unix.EPERM) {
				return fmt.Errorf("%w; another trace is under way, or another process created a table %s", err, TraceTable)
			}
			return err
		}
		p.created = true
		return p.readHandles(own)
	})
}

// subscribe joins the multicast group for trace events.
func (p *tracePart) subscribe(file *os.File, where string) (err error) {
	if p.capture, err = nft.OpenSocket(file, where); err != nil {
		return err
	}
	const group = 9 // NFNLGRP_NFTRACE (uapi/linux/netfilter/nfnetlink.h)
	if err := unix.SetsockoptInt(p.capture.FD, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, group); err != nil {
		return fmt.Errorf("%s: listen to nftables' tracing: %w", where, err)
	}
	return nil
}

// readHandles reads the handles by which events refer to our rules.
func (p *tracePart) readHandles(own *nft.Socket) error {
	p.handles = map[string][]uint64{}
	for _, t := range p.filtering {
		name := t.Family.String() + " " + t.Name
		err := own.DumpTable(unix.NFT_MSG_GETRULE, t, "table "+name+": rules", func(at []byte) {
			key := name + " " + nft.CString(nft.Find(at, unix.NFTA_RULE_CHAIN))
			p.handles[key] = append(p.handles[key], nft.BE64(nft.Find(at, unix.NFTA_RULE_HANDLE)))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// close deletes the tables. If the namespace was closed meanwhile, they are already gone.
func (p *tracePart) close() error {
	err := p.capture.Close()
	if !p.created {
		return err
	}
	gone := p.place.Use(p.at, func(own *nft.Socket, _ *os.File) error {
		return own.CommitChanges(0, nft.Diff(p.tables, nil, nil)...)
	})
	if errors.Is(gone, os.ErrClosed) || errors.Is(gone, unix.ENOENT) {
		gone = nil
	}
	return errors.Join(err, gone)
}
