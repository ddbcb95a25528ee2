package record

import (
	"hash/maphash"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The limits of one batch. An account is a workload with a direction and a verdict, separately for peers that are
// workloads and for others. Rows beyond a share are surplus, which is the first to be folded and to be removed.
const (
	shareOfAccount = 64 // rows
	shareOfPeer    = 8  // rows of one address in an account

	maxOfAccount = 1024 // further rows lose the peer's address
	maxOfPeer    = 128  // further rows lose the port
	maxFolded    = 64   // partly folded rows of an account; further ones lose both, and the rule
	maxSurplus   = 8192 // of the node; further ones are folded
	maxRows      = 1 << 15
)

// manyPeers stands for the peers of a folded row.
const manyPeers = "(several)"

// entry is a row of calls that is still being summed.
type entry struct {
	api.Flow
	version    uint64      // of the workload's rules; a change of them begins a new row
	causeQuery *causeQuery // nil once the cause of the verdict was looked up
	outside    bool        // the peer is not a workload
	surplus    bool
}

// causeQuery is what is needed to find the change that led to a verdict.
type causeQuery struct {
	workload    *identity.Workload
	connection  policy.Connection
	direction   policy.Direction
	mode        policy.Mode
	verdict     policy.Verdict
	quarantined bool
}

// batch sums calls. Its keys are hashes, which halves its memory; a collision is as unlikely as a memory error.
type batch struct {
	rows    map[uint64]*entry
	used    map[uint64]int // rows by account, and by peer
	surplus int
	causes  map[uint64]cause // of the rows of the previous batch
}

var seed = maphash.MakeSeed()

func (e *entry) key() uint64 {
	type fields struct {
		workload, direction, client, clientIP, clientWorkload, server, serverIP, serverWorkload string
		name, protocol, verdict, rule, event, mode                                              string
		port                                                                                    uint16
		version                                                                                 uint64
	}
	return maphash.Comparable(seed, fields{
		e.Workload, e.Direction, e.Client, e.ClientIP, e.ClientWorkload, e.Server, e.ServerIP, e.ServerWorkload,
		e.Name, e.Protocol, e.Verdict, e.Rule, e.Event, e.Mode, e.Port, e.version,
	})
}

// counter returns the key of a counter in the account of a row.
func (e *entry) counter(name string) uint64 {
	type fields struct {
		workload, direction, verdict, name string
		outside                            bool
	}
	return maphash.Comparable(seed, fields{e.Workload, e.Direction, e.Verdict, name, e.outside})
}

// add adds a call, folding it in place if necessary. It returns the row, or nil if the batch is full.
func (b *batch) add(e *entry) *entry {
	if sum := b.merge(e); sum != nil {
		return sum
	}
	if b.rows == nil {
		b.rows, b.used = map[uint64]*entry{}, map[uint64]int{}
	}

	// Only rows within the share count towards it, so that one peer cannot use up that of the account.
	all, shared, ofPeer := e.counter("all"), e.counter("share"), e.counter(e.ClientIP+" "+e.ServerIP)
	manyPorts := b.used[ofPeer] >= shareOfPeer
	e.surplus = manyPorts || b.used[shared] >= shareOfAccount
	switch {
	case len(b.rows) >= maxRows:
		return nil
	case !e.surplus:
		b.used[shared]++
	case b.used[ofPeer] >= maxOfPeer || b.used[all] >= maxOfAccount || b.surplus >= maxSurplus:
		return b.fold(e, manyPorts)
	default:
		b.surplus++
	}
	b.used[all]++
	b.used[ofPeer]++
	return b.insert(e)
}

// fold adds a call without its port or its peer's address, or without both.
func (b *batch) fold(e *entry, manyPorts bool) *entry {
	e.Folded, e.causeQuery, e.Process = true, nil, nil
	if manyPorts {
		e.Port, e.BackendPort = 0, 0
	} else {
		e.dropPeer(e.outside)
	}
	if sum := b.merge(e); sum != nil {
		return sum
	}

	folded := e.counter("folded")
	b.used[folded]++
	e.surplus = b.used[folded] > shareOfPeer
	if b.used[folded] > maxFolded {
		e.dropPeer(true)
		e.Port, e.BackendPort, e.Protocol, e.Rule, e.Policies, e.version = 0, 0, "", "", "", 0
		if sum := b.merge(e); sum != nil {
			return sum
		}
	}
	return b.insert(e)
}

// dropPeer removes the addresses, since a forged frame can have any at both ends, and optionally the peer's name.
func (e *entry) dropPeer(name bool) {
	e.ClientIP, e.ServerIP, e.Name = "", "", ""
	if e.ClientWorkload != e.Workload {
		e.ClientWorkload = ""
		if name {
			e.Client = manyPeers
		}
	}
	if e.ServerWorkload != e.Workload {
		e.ServerWorkload = ""
		if name {
			e.Server, e.Backend = manyPeers, ""
		}
	}
}

func (b *batch) insert(e *entry) *entry {
	row, key := *e, e.key()
	if c, known := b.causes[key]; known {
		row.setCause(c)
	}
	b.rows[key] = &row
	return &row
}

// merge adds a call to its row, if there is one.
func (b *batch) merge(e *entry) *entry {
	sum := b.rows[e.key()]
	if sum == nil {
		return nil
	}
	if !e.Estimated { // counted connections follow the logged one, whenever their interval began
		sum.Time = ordered.Earlier(sum.Time, e.Time)
	}
	sum.Last = ordered.Later(sum.Last, e.Last)
	sum.Count += e.Count
	sum.Open = sum.Open || e.Open
	sum.Estimated = sum.Estimated || e.Estimated
	if sum.Process == nil {
		sum.Process = e.Process
	}
	if e.AppProtocol != "" {
		sum.AppProtocol = e.AppProtocol
	}
	return sum
}

// cause is the change that led to a verdict. It is zero if no recorded one did.
type cause struct {
	number uint64
	time   time.Time
}

func (e *entry) setCause(c cause) { e.Change, e.ChangedAt, e.causeQuery = c.number, c.time, nil }
