package flowlog

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// MeterOptions select the counters to read.
type MeterOptions struct {
	Namespace string       // path of the network namespace
	Workload  string       // copied into every record
	Addrs     []netip.Addr // the workload's addresses; records use the first of each family
	Of        *TableOwner  // nil if the table has its default name and no other program changed it
}

// TableOwner connects a meter to the owner of the rules.
type TableOwner struct {
	Table func() string                                  // returns the current name of the table
	Log   func() *Reader                                 // returns the reader of the flow log, or nil
	Met   func(seen map[UsageKey]UsageCount, whole bool) // receives the peers in the sets
	Kept  bool                                           // the table has had an owning socket since it was created, so its elements cannot be forged
	Fresh bool                                           // this owner created the table, so its counters started at zero
}

const (
	// meterElements limits the elements that a Meter tracks, at about 100 bytes each. A typical workload has hundreds;
	// the excess of a scan is counted as Untracked.
	meterElements = 16384
	// meterTries limits how often a read is attempted when concurrent changes of the ruleset interrupt it.
	meterTries = 4
)

// Meter reads the sets of seen and denied peers in one namespace: how often each peer recurred, and how full the sets
// are. It changes nothing and needs no ownership. It is not safe for concurrent use.
type Meter struct {
	cfg  MeterOptions
	sock *nft.Socket
	sets []usageSet
	// table is the name of the table with the sets. It is a fallback name while another program owns the default one.
	table string
	last  map[UsageKey]UsageCount
	read  bool // whether last is valid: it comes from an earlier Read, or is empty because the table is new

	overflow    uint64 // packets that found a set full
	emptyResult emptyResult

	// Passed is set by the caller to the bytes that the workload had sent and received a few seconds ago, or to zero if
	// that is unknown.
	Passed uint64
	// Unheard is set by the caller if flow log messages may have been missed since the last Read. New elements are then
	// reported in [Usage.Met].
	Unheard bool
}

// emptyResult caches the result of a Read that found no elements. The rule that adds an element also logs it, so the sets
// stay empty as long as nothing is logged. If there was no traffic at all, no log message can have been lost either.
type emptyResult struct {
	at     time.Time // zero if the Read found elements
	usage  Usage
	reader *Reader
	log    ReaderStats // the statistics of the log before the Read
	passed uint64
}

// emptyResultTime is how long the cached result is used while nothing is logged. It is shorter than the lifetime of an
// element, so one whose log message was lost is still found.
const emptyResultTime = nftnames.SeenTime - 15*time.Second

// validAt reports whether the cached result still applies in the state now.
func (q *emptyResult) validAt(now *emptyResult) bool {
	if q.at.IsZero() || now.reader == nil {
		return false
	}
	if now.reader != q.reader || now.log != q.log {
		return false
	}
	noTraffic := now.passed != 0 && now.passed == q.passed
	return noTraffic || now.at.Sub(q.at) < emptyResultTime
}

// usageSet describes a seen or denied set.
type usageSet struct {
	name   string
	index  uint8
	dir    policy.Direction
	family int
	denied bool
}

// UsageKey identifies an element and its set.
type UsageKey struct {
	Addr     netip.Addr
	port     uint16
	Protocol uint8
	set      uint8
}

// UsageCount has the counters of an element, and the time at which it expires.
type UsageCount struct {
	Packets, bytes uint64
	expires        int64 // Unix nanoseconds
}

// Usage is the result of one Read.
type Usage struct {
	// Seen has a Usage record for each allowed peer that recurred since the last Read. For TCP and SCTP, Count is the
	// number of new connections. For other protocols it is the number of packets from the client; of UDP datagrams,
	// only those that the rules evaluated are counted (see [nftnames.SeenSet]). Bytes is the size of those packets. The
	// first connection is omitted, because the flow log reported it.
	Seen []flow.Record
	// Denied has the same for denied peers. In alert mode that traffic passed, which the caller must take into account.
	Denied []flow.Record
	// Met has Late records for the elements that the flow log may have missed: those present at the first Read, and new
	// ones while Unheard is set. Their time is when the element was added or, for datagrams, last refreshed. The first
	// Read reports none if the table was without an owner, because its elements may be forged.
	Met []flow.Record
	// Sets has the fill level of each set.
	Sets []SetFill
	// Counters has the packets of each named counter since the table was created.
	Counters map[string]uint64
	// Untracked is the number of elements beyond the Meter's limit, whose increases are missing.
	Untracked int
}

// SetFill is the fill level of a dynamic set.
type SetFill struct {
	Set      string
	Elements int
	Size     int
	Most     netip.Addr // the peer with the most elements; invalid if none has many
	OfMost   int        // a lower bound on the number of elements of Most
}

// Full reports whether a set is within one percent of its limit, which allows for concurrent changes. New peers are
// then filtered, but neither reported nor counted.
func (f SetFill) Full() bool { return f.Size > 0 && f.Elements >= f.Size-f.Size/100 }

// OpenMeter opens a meter, which keeps the namespace alive until it is closed.
func OpenMeter(cfg MeterOptions) (*Meter, error) {
	sock, err := nft.Open(cfg.Namespace)
	if err != nil {
		return nil, err
	}
	tableIsNew := cfg.Of != nil && cfg.Of.Fresh
	return &Meter{cfg: cfg, sock: sock, sets: usageSets(), read: tableIsNew}, nil
}

// usageSets lists the seen sets and then the denied sets, each by direction and family.
func usageSets() (sets []usageSet) {
	for _, denied := range []bool{false, true} {
		for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
			for _, family := range []int{4, 6} {
				s := usageSet{
					name:   nftnames.SeenSet(dir, family),
					index:  uint8(len(sets)),
					dir:    dir,
					family: family,
					denied: denied,
				}
				if denied {
					s.name = nftnames.DeniedSet(dir, family)
				}
				sets = append(sets, s)
			}
		}
	}
	return sets
}

// Close releases the namespace.
func (m *Meter) Close() error { return m.sock.Close() }

// Read returns the changes since the last successful Read. Unless the table is new, the first call only records the
// counts and reports the peers, so that a restarted daemon counts nothing twice. Missing sets are omitted.
//
// Call it at least twice in the lifetime of an element, whose unread counts are lost when it expires.
func (m *Meter) Read() (Usage, error) {
	m.table = nftnames.TableName
	now := emptyResult{at: time.Now(), passed: m.Passed}
	if m.cfg.Of != nil {
		m.table = m.cfg.Of.Table()
		if now.reader = m.cfg.Of.Log(); now.reader != nil {
			now.log = now.reader.Stats()
		}
	}
	if !m.Unheard && m.emptyResult.validAt(&now) {
		m.notifyOwner(m.emptyResult.usage, nil)
		return m.emptyResult.usage, nil
	}
	for try := 1; ; try++ {
		u, seen, err := m.readOnce()
		if err == nil {
			m.last = seen
			m.read = true
			m.notifyOwner(u, seen)
			now.usage = u
			if len(seen) > 0 || u.Untracked > 0 {
				now.at = time.Time{}
			}
			m.emptyResult = now
			return u, nil
		}
		if !errors.Is(err, nft.ErrAgain) || try == meterTries {
			return Usage{}, fmt.Errorf("read usage: %w", err)
		}
	}
}

// notifyOwner passes the seen peers to the owner of the table.
func (m *Meter) notifyOwner(u Usage, seen map[UsageKey]UsageCount) {
	if m.cfg.Of == nil {
		return
	}
	whole := u.Untracked == 0 && u.Counters[nftnames.CounterOverflow] == m.overflow
	m.overflow = u.Counters[nftnames.CounterOverflow]
	m.cfg.Of.Met(seen, whole)
}

func (m *Meter) readOnce() (Usage, map[UsageKey]UsageCount, error) {
	u := Usage{Counters: make(map[string]uint64)}
	now := time.Now()
	seen := make(map[UsageKey]UsageCount, len(m.last))
	sizes, err := m.sizes()
	if err != nil {
		return u, nil, err
	}
	for i, set := range m.sets {
		size := sizes[i]
		if !size.found {
			continue
		}
		fill := SetFill{Set: set.name, Size: size.limit}
		peers := heavyHitters{}
		visit := func(k UsageKey, c UsageCount, left time.Duration) {
			fill.Elements++
			peers.add(k.Addr)
			if _, counted := seen[k]; counted {
				return
			}
			c.expires = now.Add(left).UnixNano()
			m.account(&u, seen, set, k, c, now, left)
		}
		if !size.empty { // the sets of an idle workload are usually empty
			if err := m.elements(set, visit); err != nil {
				return u, nil, err
			}
		}
		m.carryOver(seen, set, now)
		fill.Most, fill.OfMost = peers.top()
		u.Sets = append(u.Sets, fill)
	}
	for _, list := range [][]flow.Record{u.Seen, u.Denied, u.Met} {
		slices.SortFunc(list, usageOrder)
	}
	return u, seen, m.counters(u.Counters)
}

// carryOver carries over the unexpired elements that the dump omitted (see [nft.Socket.ReadElements]), which would otherwise
// be counted again at the next Read. Repeating the dump would not help, because packets keep changing the set.
func (m *Meter) carryOver(seen map[UsageKey]UsageCount, set usageSet, now time.Time) {
	for k, c := range m.last {
		if k.set != set.index || c.expires <= now.UnixNano() {
			continue
		}
		if _, counted := seen[k]; !counted && len(seen) < meterElements {
			seen[k] = c
		}
	}
}

// mayHaveMissed reports whether a new element may not have been reported by the flow log.
func (m *Meter) mayHaveMissed() bool {
	if m.read {
		return m.Unheard
	}
	return m.cfg.Of == nil || m.cfg.Of.Kept
}

// account adds the increase of an element to u. left is its remaining lifetime.
func (m *Meter) account(u *Usage, seen map[UsageKey]UsageCount, set usageSet, k UsageKey, c UsageCount, now time.Time, left time.Duration) {
	before, known := m.last[k]
	if !known && len(seen) >= meterElements {
		u.Untracked++
		return
	}
	seen[k] = c
	if !known && m.mayHaveMissed() {
		u.Met = append(u.Met, m.lateRecord(set, k, c, now.Add(left-nftnames.SeenTime)))
		return
	}
	if !m.read {
		return
	}
	n := c.Packets - before.Packets
	bytes := c.bytes - before.bytes
	if !known || c.Packets < before.Packets {
		// The element is new, or has expired and was added again. Its first packet is the connection that the flow log
		// reported. A re-added element that exceeds its old count is mistaken for the old one, so the result may be too
		// low but never too high.
		if c.Packets < 2 {
			return
		}
		n = c.Packets - 1
		bytes = c.bytes / c.Packets * n
	}
	if n == 0 {
		return
	}
	r := m.record(set, k, now)
	r.Event = flow.Usage
	r.Count = n
	r.Bytes = bytes
	r.Repeat = set.denied
	if set.denied {
		u.Denied = append(u.Denied, r)
		return
	}
	u.Seen = append(u.Seen, r)
}

// expiryResolution is the coarsest resolution of the kernel's expiration times.
const expiryResolution = 10 * time.Millisecond

// lateRecord returns the record that the flow log would have produced for an element. Its time is no later than that of
// the packet.
func (m *Meter) lateRecord(set usageSet, k UsageKey, c UsageCount, at time.Time) flow.Record {
	r := m.record(set, k, at.Add(-expiryResolution))
	r.Event = flow.NewConnection
	r.Late = true
	r.Count = 1
	if set.denied {
		r.Event = flow.Denied
	}
	if r.Protocol != identity.UDP { // UDP elements are refreshed, so their counts may already have been reported
		r.Count = c.Packets
		r.Bytes = c.bytes
	}
	return r
}

// record returns a record for the peer of an element.
func (m *Meter) record(set usageSet, k UsageKey, at time.Time) flow.Record {
	r := flow.Record{
		Time:      at,
		Workload:  m.cfg.Workload,
		Sensor:    flow.InNamespace,
		Direction: set.dir,
		Verdict:   policy.Allow,
		Client:    m.own(set.family),
		Server:    k.Addr,
		Protocol:  identity.Protocol(k.Protocol),
		Port:      usagePort(k),
	}
	if set.dir == policy.Ingress {
		r.Client, r.Server = r.Server, r.Client
	}
	if set.denied {
		r.Verdict = policy.Deny
	}
	return r
}

// usagePort converts the third part of a key to the port of a record; see [nftnames.SeenSet].
func usagePort(k UsageKey) uint16 {
	switch p := identity.Protocol(k.Protocol); {
	case p.IsICMP():
		return k.port >> 8
	case p.HasPorts():
		return k.port
	}
	return 0
}

// own returns the address of the workload in a family, or the unspecified address.
func (m *Meter) own(family int) netip.Addr {
	for _, a := range m.cfg.Addrs {
		if a.Is4() == (family == 4) {
			return a
		}
	}
	if family == 4 {
		return netip.IPv4Unspecified()
	}
	return netip.IPv6Unspecified()
}

func usageOrder(a, b flow.Record) int {
	return cmp.Or(
		cmp.Compare(a.Direction, b.Direction),
		a.Client.Compare(b.Client),
		a.Server.Compare(b.Server),
		cmp.Compare(a.Protocol, b.Protocol),
		cmp.Compare(a.Port, b.Port),
	)
}

// usageSize has the limit of a set, and whether it is known to be empty. Linux reports element counts since 6.16.
type usageSize struct {
	limit        int
	empty, found bool
}

// sizes reads the sizes of all sets, in the order of m.sets.
func (m *Meter) sizes() ([]usageSize, error) {
	out := make([]usageSize, len(m.sets))
	selectTable := func(a *nft.Attrs) { a.Name(unix.NFTA_SET_TABLE, m.table) }
	err := m.sock.Dump(unix.NFT_MSG_GETSET, nft.FamilyINet, "sets", selectTable, func(_ nft.Family, attrs []byte) {
		name := nft.CText(nft.Find(attrs, unix.NFTA_SET_NAME))
		i := slices.IndexFunc(m.sets, func(s usageSet) bool { return s.name == string(name) })
		if i >= 0 {
			out[i] = parseSetSize(attrs)
		}
	})
	if errors.Is(err, unix.ENOENT) { // there is no table
		err = nil
	}
	return out, err
}

// elements calls f for each element of a set.
func (m *Meter) elements(set usageSet, f func(k UsageKey, c UsageCount, left time.Duration)) error {
	table := &nft.Table{Family: nft.FamilyINet, Name: m.table}
	_, err := m.sock.DumpElements(table, set.name, "", func(attrs []byte) {
		if k, c, ok := usageElement(attrs, set.family); ok {
			k.set = set.index
			f(k, c, nft.ReadTimeLeft(attrs))
		}
	})
	return err
}

// counters reads the named counters of the table.
func (m *Meter) counters(out map[string]uint64) error {
	table := &nft.Table{Family: nft.FamilyINet, Name: m.table}
	return m.sock.DumpTable(unix.NFT_MSG_GETOBJ, table, "counters", func(attrs []byte) {
		if nft.BE32(nft.Find(attrs, unix.NFTA_OBJ_TYPE)) != unix.NFT_OBJECT_COUNTER {
			return
		}
		name := nft.CString(nft.Find(attrs, unix.NFTA_OBJ_NAME))
		out[name] = parseCounter(nft.Find(attrs, unix.NFTA_OBJ_DATA)).Packets
	})
}

// ByPort reports whether f describes a per-port fallback set that has elements. In that case a reply set has
// overflowed, and some responses are matched by their local port instead of their peer.
func (f SetFill) ByPort() bool {
	return f.Elements > 0 && strings.HasPrefix(f.Set, nftnames.PortsPrefix)
}
