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
	workload     *Workload // provides the socket of the namespace
	at           nft.Place
	tableStages  map[string]Stage // the stages of our filtering tables, by "FAMILY TABLE"
	chainStages  map[string]Stage // the stages of the chains that turn tracing on, by "FAMILY TABLE CHAIN"
	created      bool             // the tables exist
	capture      *nft.Socket
	tables       []*nft.Table
	filtering    []*nft.Table        // the tables that filter the probe
	handles      map[string][]uint64 // handles of our rules, by table and chain
	packetStages map[uint32]Stage    // the latest stage of each packet that our rule marked, by trace ID
}

func newTracePart(w *Workload, at nft.Place) *tracePart {
	return &tracePart{workload: w, at: at, tableStages: map[string]Stage{}, chainStages: map[string]Stage{}}
}

// listen creates the tables and subscribes to events in the namespaces of the client, the server and the node.
func (t *Trace) listen() error {
	var parts []*tracePart
	if t.from != nil {
		parts = append(parts, t.workloadPart(t.from, "output", nft.HookOutput, AtClient, AtClientGuard))
	}
	if t.to != nil {
		chain := "input"
		hook := uint32(nft.HookInput)
		if t.to.redirected() {
			chain = ruleset.ArrivalChain
			hook = nft.HookPrerouting
		}
		parts = append(parts, t.workloadPart(t.to, chain, hook, AtServer, AtServerGuard))
	}
	node := newTracePart(cmp.Or(t.from, t.to), nft.AtNode)
	t.addNodeGuards(node, t.from, AtClientGuard)
	t.addNodeGuards(node, t.to, AtServerGuard)
	if len(node.tables) > 0 {
		t.followTranslation(node)
		parts = append(parts, node)
	}
	for _, p := range parts {
		t.parts = append(t.parts, *p) // append before opening, so that Close also cleans up a part that failed to open
		if err := t.parts[len(t.parts)-1].open(); err != nil {
			return err
		}
	}
	return nil
}

// workloadPart returns the part in a workload's namespace. It traces the probe from an inet hook on, and at the guards
// that are inside the namespace.
func (t *Trace) workloadPart(w *Workload, chain string, hook uint32, stage, guardStage Stage) *tracePart {
	p := newTracePart(w, nft.InWorkload)
	p.filtering = w.tables(nft.InWorkload)
	inet := &nft.Table{Family: nft.FamilyINet, Name: TraceTable}
	p.add(inet, chain, nft.Hook{Number: hook, Priority: traceFirst}, stage, t.match(ruleset.Family{}))
	for _, ifc := range w.Interfaces {
		if ifc.Host == "" && ruleset.HasGuard(ifc) && !w.NoNetdev {
			p.guard(ifc, guardStage, t.match(ruleset.Family{Netdev: true}))
		}
	}
	return p
}

// addNodeGuards makes the node's part trace the probe at the guards of a workload, which may be nil.
func (t *Trace) addNodeGuards(node *tracePart, w *Workload, stage Stage) {
	if w == nil {
		return
	}
	node.filtering = append(node.filtering, w.tables(nft.AtNode)...)
	for _, ifc := range w.Interfaces {
		if ruleset.GuardedOnNode(ifc) {
			node.guard(ifc, stage, t.match(ruleset.Family{Netdev: true}))
		}
	}
}

// match returns the clauses that match only the probe. s selects the kind of table; the probe determines the address
// family.
func (t *Trace) match(s ruleset.Family) []nft.Clause {
	p := t.probe
	s.V6 = p.Server.Is6()
	out := []nft.Clause{
		s.Key(s.SrcAddr()).Is(p.Client.String(), p.Client.AsSlice()),
		s.Key(s.DstAddr()).Is(p.Server.String(), p.Server.AsSlice()),
		ruleset.L4(p.Protocol, ""),
	}
	if p.Protocol.IsICMP() {
		request, _ := s.EchoTypes()
		return append(out, s.ICMPType(request, request), fieldIs(s, s.EchoID(), t.ClientPort))
	}
	if p.Protocol == identity.UDP {
		return append(out, fieldIs(s, ruleset.SrcPort("udp"), t.ClientPort), fieldIs(s, ruleset.DstPort("udp"), p.Port))
	}
	out = append(out, fieldIs(s, ruleset.SrcPort("tcp"), t.ClientPort), fieldIs(s, ruleset.DstPort("tcp"), p.Port))
	return append(out, ruleset.TCPOpens()) // only the SYN is evaluated by policy
}

// fieldIs matches the value of a 16-bit field.
func fieldIs(s ruleset.Family, f ruleset.Field, n uint16) nft.Clause {
	return s.Key(f).Is(fmt.Sprint(n), binary.BigEndian.AppendUint16(nil, n))
}

// traceOn turns tracing on for the packet.
func traceOn() nft.Clause {
	return nft.Clause{
		Text: "meta nftrace set 1",
		Exprs: []expr.Any{
			&expr.Immediate{Register: 1, Data: []byte{1}},
			&expr.Meta{Key: expr.MetaKeyNFTRACE, SourceRegister: true, Register: 1},
		},
	}
}

// add adds a base chain to a table that turns tracing on for the matching packets.
func (p *tracePart) add(t *nft.Table, chain string, hook nft.Hook, stage Stage, match []nft.Clause) {
	t.Place = p.at
	p.chainStages[t.Family.String()+" "+t.Name+" "+chain] = stage
	if len(t.Chains) == 0 { // the table is new
		p.tables = append(p.tables, t)
	}
	c := &nft.Chain{Name: chain, Hook: &hook}
	c.Add("", append(match, traceOn())...)
	t.Chains = append(t.Chains, c)
	if t.Family == nft.FamilyINet && p.at == nft.InWorkload {
		p.tableStages["inet "+nftnames.TableName] = stage
	}
}

// guard adds a chain before an interface's guard, for frames that the client sends or the server receives.
func (p *tracePart) guard(ifc ruleset.Interface, stage Stage, match []nft.Clause) {
	hook := ruleset.GuardHook(ifc, stage == AtClientGuard)
	hook.Priority = traceFirst
	hook.Drop = false
	family := ruleset.GuardFamily(ifc)
	device := hook.Device
	if family != nft.FamilyNetdev {
		var onInterface nft.Clause
		hook.Priority = -2 // before the guard and the table of a virtual machine
		hook, onInterface = ruleset.SharedHook(ifc, hook)
		match = append(match, onInterface)
	}
	chain := "came_" + device
	if stage == AtClientGuard {
		chain = "sent_" + device
	}
	p.add(p.table(family), chain, *hook, stage, match)
	p.tableStages[family.String()+" "+nftnames.GuardPrefix+device] = stage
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
		s.Key(s.SrcAddr()).Is(p.Client.String(), p.Client.AsSlice()),
		s.Key(s.DstAddr()).IsNot(p.Server.String(), p.Server.AsSlice()),
		ruleset.L4(p.Protocol, ""),
		fieldIs(s, ruleset.SrcPort("th"), t.ClientPort),
	}
	postrouting := nft.Hook{Number: nft.HookPostrouting, Priority: nodefilter.BeforeSourceNAT - 1}
	input := nft.Hook{Number: nft.HookInput, Priority: nodefilter.AfterIPVS - 1}
	node.add(node.table(nft.FamilyINet), "translated_out", postrouting, onNode, match)
	node.add(node.table(nft.FamilyINet), "translated_in", input, onNode, match)
}

// open creates the tables through the socket that owns the workload's rules, so that a Watch does not report them and
// the kernel deletes them when that socket is closed.
func (p *tracePart) open() error {
	p.packetStages = map[uint32]Stage{}
	return p.workload.Use(p.at, func(own *nft.Socket, file *os.File) error {
		if err := p.subscribe(file, own.Where); err != nil {
			return err
		}
		flags := p.workload.TableFlags &^ nft.TablePersist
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
	deleteErr := p.workload.Use(p.at, func(own *nft.Socket, _ *os.File) error {
		return own.CommitChanges(0, nft.Diff(p.tables, nil, nil)...)
	})
	if errors.Is(deleteErr, os.ErrClosed) || errors.Is(deleteErr, unix.ENOENT) {
		deleteErr = nil
	}
	return errors.Join(err, deleteErr)
}
