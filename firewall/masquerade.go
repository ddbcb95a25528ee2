package firewall

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nswatch"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Masquerade judges what the node passes on to its workloads with an address of its own: the clients of a NodePort
// or a load balancer, and everybody else whom somebody masquerades. In a workload's namespace all of them are the
// node, which may always talk to it. The node's connection tracking, without which nobody masquerades, still knows
// who they are. One table serves all workloads, behind the translation:
//
//	postrouting → masqueraded → client4, client6, or the chain of a [clientClass] → passed4, refused4 …
//
// Its methods may be called from several goroutines.
type Masquerade struct {
	mu      sync.Mutex
	sock    *nft.Socket
	flags   uint32
	table   *Table
	of      map[string]func() *masqueradedClients // by workload; evaluated only when the table is needed
	on      bool                                  // the table is active
	layout  *masqueradeLayout                     // of the active table, including pending
	pending *pendingPlans                         // nil: none
	seen    uint32                                // generation of the node's ruleset in which nobody translates addresses; zero: none yet
	last    map[string]map[string]uint64          // counts of the latest Read, by set and key
}

// MasqueradeTable is the name of the table, in the node's namespace. No interface has so long a name.
const MasqueradeTable = GuardPrefix + "masqueraded-clients"

// behindNAT comes after every source NAT (100).
const behindNAT = 150

// NewMasquerade makes one for the caller's namespace. Nothing is active before Begin.
func NewMasquerade() (*Masquerade, error) {
	s, flags, err := openNodeSocket()
	if err != nil {
		return nil, err
	}
	return newMasquerade(s, flags), nil
}

func newMasquerade(s *nft.Socket, flags uint32) *Masquerade {
	return &Masquerade{sock: s, flags: flags, table: masqueradeTable(), of: map[string]func() *masqueradedClients{},
		last: map[string]map[string]uint64{}}
}

// openNodeSocket opens a socket in the caller's namespace, and returns the flags for tables there.
func openNodeSocket() (s *nft.Socket, tableFlags uint32, err error) {
	node, err := nft.OpenNode(netns.OwnPath)
	if err != nil {
		return nil, 0, err
	}
	defer node.Close()
	if s, err = nft.OpenSocket(node, "the node's namespace"); err != nil {
		return nil, 0, err
	}
	f, err := kernelFeatures()
	if err != nil {
		return nil, 0, errors.Join(err, s.Close())
	}
	return s, f.flags(AtNode), nil
}

// Join has the guards' owner write the table, too. It is for before Begin.
func (m *Masquerade) Join(g *Guards) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sock.CommitThrough(g.sock, g.commit)
}

// Needed says whether anybody can be masqueraded: somebody translates addresses on the node, or connections are
// tracked. Elsewhere the table would have the kernel begin to track them.
func (m *Masquerade) Needed() (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.on {
		m.on = !m.sock.Lost(m.table, m.flags) // Begin restores it
		return true, nil
	}
	if n, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count"); err == nil && strings.TrimSpace(string(n)) != "0" {
		return true, nil
	}
	for _, file := range []string{"/proc/net/ip_tables_names", "/proc/net/ip6_tables_names"} {
		if names, err := os.ReadFile(file); err == nil && slices.Contains(strings.Fields(string(names)), "nat") {
			return true, nil
		}
	}
	generation, err := m.sock.Generation()
	if err == nil && generation == m.seen {
		return false, nil
	}
	found := false
	for _, f := range []Family{unix.NFPROTO_IPV4, unix.NFPROTO_IPV6, FamilyINet} { // the guards, of which a node has many, are of others
		err := m.sock.Dump(unix.NFT_MSG_GETCHAIN, f, "chains", nil, func(_ Family, at []byte) {
			found = found || nft.CString(nft.Find(at, unix.NFTA_CHAIN_TYPE)) == "nat"
		})
		if found || err != nil {
			return found, err
		}
	}
	m.seen = generation
	return false, nil
}

// HearRules signals when somebody else than the guards' owner writes to nftables in the caller's namespace, until stop
// is called. It never waits.
func HearRules(written chan<- struct{}, own *Guards) (stop func(), err error) {
	s, err := netlink.Listen("", unix.NETLINK_NETFILTER, nswatch.WatchBuffer)
	if err != nil {
		return func() {}, err
	}
	err = s.Control(func(fd int) error {
		return errors.Join(nswatch.IgnorePorts(fd, []uint32{own.sock.Port}),
			unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, nswatch.WatchGroupNftables))
	})
	if err != nil {
		return func() {}, errors.Join(err, s.Close())
	}
	done := make(chan struct{})
	signal := func([]byte, error) {
		select {
		case written <- struct{}{}:
		default:
		}
	}
	go func() { // ends with stop
		defer close(done)
		for s.Run(context.Background(), make([]byte, netlink.ReadSize), signal) != nil {
			signal(nil, nil) // what could not be read
		}
	}()
	return func() {
		_ = s.Close()
		<-done
	}, nil
}

// Begin applies the table with all workloads, in place of one that a former daemon left. Once is enough.
func (m *Masquerade) Begin() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.on {
		return nil
	}
	b := nft.NewBatch()
	b.NewTable(m.table, m.flags) // there may be none to delete
	nft.EncodeChange(Change{Op: DeleteTable, Table: m.table}, b, m.flags)
	for _, c := range Diff(nil, &Ruleset{Tables: []*Table{m.table}}) {
		nft.EncodeChange(c, b, m.flags)
	}
	m.layout, m.pending = newMasqueradeLayout(m.table), nil
	for id, clients := range m.of {
		m.layout.put(id, clients())
	}
	for _, c := range m.layout.contents() {
		nft.EncodeChange(c, b, m.flags)
	}
	if err := m.sock.Commit(b); err != nil {
		return fmt.Errorf("filter masqueraded clients: %w", err)
	}
	m.on = true
	return nil
}

// Put says what a workload's ruleset is made from; forget takes it out.
func (m *Masquerade) Put(id string, spec Spec, self []policy.Entry) error {
	return m.put(id, sync.OnceValue(func() *masqueradedClients { return masqueraded(spec, self) }))
}

// Forget takes a workload out.
func (m *Masquerade) Forget(id string) error { return m.put(id, nil) }

// pendingPlans are the updates that the next commit applies, in order.
type pendingPlans struct {
	plans []*masqueradePlan
	err   error
}

// put returns when the kernel has the update. Updates of workloads that arrive together share a transaction, because
// the kernel visits the chains of all guards for each one.
func (m *Masquerade) put(id string, clients func() *masqueradedClients) error {
	if m == nil { // before the daemon runs
		return nil
	}
	mine := m.enqueue(id, clients)
	if mine == nil {
		return nil
	}
	runtime.Gosched()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == mine {
		m.pending, mine.err = nil, m.commit(mine.plans)
	}
	return mine.err
}

// enqueue records an update. It returns nil if the kernel needs no change.
func (m *Masquerade) enqueue(id string, clients func() *masqueradedClients) *pendingPlans {
	m.mu.Lock()
	defer m.mu.Unlock()
	if clients != nil {
		m.of[id] = clients
	} else {
		delete(m.of, id)
		clients = noMasqueradedClients
	}
	if !m.on {
		return nil
	}
	plan := m.layout.put(id, clients())
	if plan.isEmpty() {
		return nil
	}
	if m.pending == nil {
		m.pending = &pendingPlans{}
	}
	m.pending.plans = append(m.pending.plans, plan)
	return m.pending
}

func (m *Masquerade) commit(plans []*masqueradePlan) error {
	for _, changes := range transactionsOf(plans) {
		b := nft.NewBatch()
		for _, c := range changes {
			nft.EncodeChange(c, b, m.flags)
		}
		if err := m.sock.Commit(b); err != nil {
			m.on = false // Begin writes the whole table
			return fmt.Errorf("filter masqueraded clients: %w", err)
		}
	}
	return nil
}

// Close lets go of the table. It stays active.
func (m *Masquerade) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sock.Close()
}
