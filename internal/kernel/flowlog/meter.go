package flowlog

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// MeterOptions select the counters to read.
type MeterOptions struct {
	Namespace string       // path of the network namespace
	Workload  string       // copied into every record
	Addrs     []netip.Addr // of the workload; the first of each family is its end of a record
	Of        *TableOwner  // nil: the table has its default name and was never changed by others
}

// TableOwner connects a meter to the owner of the rules.
type TableOwner struct {
	Table func() string                                  // returns the current name of the table
	Log   func() *Reader                                 // returns the reader of the flow log, or nil
	Met   func(seen map[UsageKey]UsageCount, whole bool) // receives the peers in the sets
	Kept  bool                                           // the table has always had an owner
	Fresh bool                                           // this owner created the table, so its counters started at zero
}

const (
	// meterElements bounds how many elements a Meter remembers, some 100 bytes each. An honest
	// workload has hundreds; what a scan adds beyond is counted as Untracked.
	meterElements = 16384
	// meterTries is how often a read begins again that a change of the ruleset interrupted.
	meterTries = 4
)

// Meter reads back what packets did to the seen and denied sets of one namespace: how often known
// peers were met again, and how full the sets are. It changes nothing and needs no ownership.
// It is for one goroutine.
type Meter struct {
	cfg  MeterOptions
	file *os.File
	sock *nft.Socket
	sets []usageSet
	// table is where they are. While somebody holds the one of our name, another.
	table string
	last  map[UsageKey]UsageCount
	read  bool // last is the baseline: the figures of a former Read, or none for a fresh table

	overflow uint64 // packets of which the sets had no room to take note
	quiet    quiet

	// Passed is how many bytes had come to the workload and left it a few seconds ago; zero: not known.
	Passed uint64
	// Unheard says that nobody read the flow log since the last Read: what is new is told as Met, too.
	Unheard bool
}

// quiet is a Read that found no element. What comes into a set is logged by the same rule, so that while the log is
// silent there is nothing to read; and while nothing passes at all, no message can have been lost.
type quiet struct {
	at     time.Time // zero: it found some
	usage  Usage
	reader *Reader
	log    ReaderStats // before
	passed uint64
}

// quietTime is how long a silent log is believed: less than the life of an element whose message was lost.
const quietTime = nftnames.SeenTime - 15*time.Second

func (q *quiet) lasts(now *quiet) bool {
	return !q.at.IsZero() && now.reader != nil && now.reader == q.reader && now.log == q.log &&
		(now.at.Sub(q.at) < quietTime || now.passed != 0 && now.passed == q.passed)
}

// usageSet is one set that packets fill.
type usageSet struct {
	name   string
	index  uint8
	dir    policy.Direction
	family int
	denied bool
}

// UsageKey is an element's key with the set it is in.
type UsageKey struct {
	Addr     netip.Addr
	port     uint16
	Protocol uint8
	set      uint8
}

type UsageCount struct {
	Packets, bytes uint64
	ends           int64 // Unix nanoseconds
}

// Usage is what one Read found.
type Usage struct {
	// Seen are the allowed peers that were met again since the last Read, Event Usage. Count is the
	// increment in connections for TCP and SCTP, in packets from client to server for all others, of
	// datagrams those that were judged, see SeenSet; Bytes is theirs. The new connection that the flow log told is not counted a second time.
	Seen []flow.Record
	// Denied are the same for what was denied. In mode alert it was let through; the set does not
	// know, its reader does.
	Denied []flow.Record
	// Met is what the sets held at the first Read, or what came to be in them Unheard, as the flow log
	// tells it and Late: who read the log before, if anybody did, may have missed it. Its time is when the element came, for datagrams when
	// one was last judged. Nothing, where the table was nobody's for a while: what is in it proves nothing
	// then.
	Met []flow.Record
	// Sets says how full each set is.
	Sets []SetFill
	// Counters are the packets of the table's named counters, since the table was made.
	Counters map[string]uint64
	// Untracked is how many elements found no room in the Meter's memory: their increments are
	// missing.
	Untracked int
}

// SetFill is how full a set is that packets fill.
type SetFill struct {
	Set      string
	Elements int
	Size     int
	Most     netip.Addr // the peer that has most of them; invalid where none has many
	OfMost   int        // at least so many
}

// Full says that a set has no room, or as good as none: what comes next is judged, but neither
// told nor counted. An element too many may be under way, hence the one percent.
func (f SetFill) Full() bool { return f.Size > 0 && f.Elements >= f.Size-f.Size/100 }

// OpenMeter opens a meter. Close it: while it is open the namespace lives on.
func OpenMeter(cfg MeterOptions) (*Meter, error) {
	file, err := netns.Open(cfg.Namespace)
	if err != nil {
		return nil, err
	}
	sock, err := nft.OpenSocket(file, cfg.Namespace)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	m := &Meter{cfg: cfg, file: file, sock: sock, read: cfg.Of != nil && cfg.Of.Fresh}
	for _, denied := range []bool{false, true} {
		for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
			for _, family := range []int{4, 6} {
				s := usageSet{name: nftnames.SeenSet(dir, family), index: uint8(len(m.sets)), dir: dir, family: family, denied: denied}
				if denied {
					s.name = nftnames.DeniedSet(dir, family)
				}
				m.sets = append(m.sets, s)
			}
		}
	}
	return m, nil
}

// Close lets go of the namespace.
func (m *Meter) Close() error { return errors.Join(m.sock.Close(), m.file.Close()) }

// Read gives what changed since the last Read. Unless the table is fresh, the first call only takes the figures and
// reports the peers, so that a restarted daemon counts nothing twice. Read it at least twice per SeenTimeout: what an element
// counted after the last Read goes with it when it expires. A set that does not exist is left out.
//
// Errors: after one, the next Read counts from the last that succeeded.
func (m *Meter) Read() (Usage, error) {
	m.table = nftnames.TableName
	now := quiet{at: time.Now(), passed: m.Passed}
	if m.cfg.Of != nil {
		m.table = m.cfg.Of.Table()
		if now.reader = m.cfg.Of.Log(); now.reader != nil {
			now.log = now.reader.Stats()
		}
	}
	if !m.Unheard && m.quiet.lasts(&now) {
		m.tell(m.quiet.usage, nil)
		return m.quiet.usage, nil
	}
	for try := 1; ; try++ {
		u, seen, err := m.readOnce()
		if err == nil {
			m.last, m.read = seen, true
			m.tell(u, seen)
			if now.usage = u; len(seen) > 0 || u.Untracked > 0 {
				now.at = time.Time{}
			}
			m.quiet = now
			return u, nil
		}
		if !errors.Is(err, nft.ErrAgain) || try == meterTries {
			return Usage{}, fmt.Errorf("read usage: %w", err)
		}
	}
}

// tell lets the namespace know whom it has met.
func (m *Meter) tell(u Usage, seen map[UsageKey]UsageCount) {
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
		fill, peers := SetFill{Set: set.name, Size: size.most}, heavyHitters{}
		list := m.elements
		if size.empty { // mostly, where nothing happens
			list = func(usageSet, func(UsageKey, UsageCount, time.Duration)) error { return nil }
		}
		err = list(set, func(k UsageKey, c UsageCount, left time.Duration) {
			fill.Elements++
			peers.add(k.Addr)
			if _, told := seen[k]; told {
				return
			}
			c.ends = now.Add(left).UnixNano()
			m.account(&u, seen, set, k, c, now, left)
		})
		if err != nil {
			return u, nil, err
		}
		m.keep(seen, set, now)
		fill.Most, fill.OfMost = peers.most()
		u.Sets = append(u.Sets, fill)
	}
	for _, list := range [][]flow.Record{u.Seen, u.Denied, u.Met} {
		slices.SortFunc(list, usageOrder)
	}
	return u, seen, m.counters(u.Counters)
}

// keep carries over what has not ended and what the list left out all the same, see [socket.readFilled]: it would
// be counted again when the next one has it. To read this one again is no help, packets go on to fill the set.
func (m *Meter) keep(seen map[UsageKey]UsageCount, set usageSet, now time.Time) {
	for k, c := range m.last {
		if _, told := seen[k]; !told && k.set == set.index && c.ends > now.UnixNano() && len(seen) < meterElements {
			seen[k] = c
		}
	}
}

// unheard says whether a new element may be one that nobody was told of.
func (m *Meter) unheard() bool {
	if m.read {
		return m.Unheard
	}
	return m.cfg.Of == nil || m.cfg.Of.Kept
}

// account turns one element, which has some time left, into an increment.
func (m *Meter) account(u *Usage, seen map[UsageKey]UsageCount, set usageSet, k UsageKey, c UsageCount, now time.Time, left time.Duration) {
	before, known := m.last[k]
	if !known && len(seen) >= meterElements {
		u.Untracked++
		return
	}
	seen[k] = c
	if !known && m.unheard() {
		u.Met = append(u.Met, m.met(set, k, c, now.Add(left-nftnames.SeenTime)))
		return
	}
	if !m.read {
		return
	}
	n, bytes := c.Packets-before.Packets, c.bytes-before.bytes
	if !known || c.Packets < before.Packets {
		// A new element, or the old one expired and came again. Its first packet is the new connection that
		// the flow log told. One that came again and overtook the old figure is taken for the old
		// one: the count is then too low, never too high.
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
	r.Event, r.Count, r.Bytes = flow.Usage, n, bytes
	if r.Repeat = set.denied; set.denied {
		u.Denied = append(u.Denied, r)
		return
	}
	u.Seen = append(u.Seen, r)
}

// usageTick is how exactly the kernel says when an element ends: a hundredth of a second at worst.
const usageTick = 10 * time.Millisecond

// met is an element as the flow log told it, or would have, and no later.
func (m *Meter) met(set usageSet, k UsageKey, c UsageCount, at time.Time) flow.Record {
	r := m.record(set, k, at.Add(-usageTick))
	r.Event, r.Late, r.Count = flow.NewConnection, true, 1
	if set.denied {
		r.Event = flow.Denied
	}
	if r.Protocol != identity.UDP { // an element of datagrams lives on, with what was told before
		r.Count, r.Bytes = c.Packets, c.bytes
	}
	return r
}

// record is about the peer of an element.
func (m *Meter) record(set usageSet, k UsageKey, at time.Time) flow.Record {
	r := flow.Record{
		Time: at, Workload: m.cfg.Workload, Sensor: flow.InNamespace, Direction: set.dir, Verdict: policy.Allow,
		Client: m.own(set.family), Server: k.Addr, Protocol: identity.Protocol(k.Protocol), Port: usagePort(k),
	}
	if set.dir == policy.Ingress {
		r.Client, r.Server = r.Server, r.Client
	}
	if set.denied {
		r.Verdict = policy.Deny
	}
	return r
}

// usagePort is the third part of a key as a record has it: see SeenSet.
func usagePort(k UsageKey) uint16 {
	switch p := identity.Protocol(k.Protocol); {
	case p.IsICMP():
		return k.port >> 8
	case p.HasPorts():
		return k.port
	}
	return 0
}

// own is the workload's own end, unspecified where it has no address of the family.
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
	for _, c := range []int{
		int(a.Direction) - int(b.Direction), a.Client.Compare(b.Client), a.Server.Compare(b.Server),
		int(a.Protocol) - int(b.Protocol),
	} {
		if c != 0 {
			return c
		}
	}
	return int(a.Port) - int(b.Port)
}

// usageSize says how many elements a set may have, and whether it surely has none (Linux 6.16 counts them).
type usageSize struct {
	most         int
	empty, found bool
}

// sizes asks for those of all sets, in their order.
func (m *Meter) sizes() ([]usageSize, error) {
	out := make([]usageSize, len(m.sets))
	err := m.sock.Dump(unix.NFT_MSG_GETSET, nft.FamilyINet, "sets", func(a *nft.Attrs) { a.Name(unix.NFTA_SET_TABLE, m.table) },
		func(_ nft.Family, at []byte) {
			name := nft.CText(nft.Find(at, unix.NFTA_SET_NAME))
			i := slices.IndexFunc(m.sets, func(s usageSet) bool { return s.name == string(name) })
			if i < 0 {
				return
			}
			count := nft.Find(at, nft.NftaSetCount)
			out[i] = usageSize{int(nft.BE32(nft.Find(nft.Find(at, unix.NFTA_SET_DESC), unix.NFTA_SET_DESC_SIZE))), len(count) == 4 && nft.BE32(count) == 0, true}
		})
	if errors.Is(err, unix.ENOENT) { // there is no table
		err = nil
	}
	return out, err
}

// elements hands over every element of a set.
func (m *Meter) elements(set usageSet, f func(k UsageKey, c UsageCount, left time.Duration)) error {
	return m.sock.Dump(unix.NFT_MSG_GETSETELEM, nft.FamilyINet, "elements of set "+set.name, func(a *nft.Attrs) {
		a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, m.table)
		a.Name(unix.NFTA_SET_ELEM_LIST_SET, set.name)
	}, func(_ nft.Family, at []byte) {
		for _, e := range netlink.Attributes(nft.Find(at, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
			if k, c, ok := usageElement(e, set.family); ok {
				k.set = set.index
				f(k, c, time.Duration(nft.BE64(nft.Find(e, unix.NFTA_SET_ELEM_EXPIRATION)))*time.Millisecond)
			}
		}
	})
}

// counters reads the named counters of the table.
func (m *Meter) counters(out map[string]uint64) error {
	return m.sock.Dump(unix.NFT_MSG_GETOBJ, nft.FamilyINet, "counters", func(a *nft.Attrs) { a.Name(unix.NFTA_OBJ_TABLE, m.table) },
		func(_ nft.Family, at []byte) {
			if nft.CString(nft.Find(at, unix.NFTA_OBJ_TABLE)) == m.table && nft.BE32(nft.Find(at, unix.NFTA_OBJ_TYPE)) == unix.NFT_OBJECT_COUNTER {
				out[nft.CString(nft.Find(at, unix.NFTA_OBJ_NAME))] = parseCounter(nft.Find(at, unix.NFTA_OBJ_DATA)).Packets
			}
		})
}

// ByPort reports whether the set shows that a reply set overflowed, so that some responses are recognized by their
// local port instead of their peer.
func (f SetFill) ByPort() bool {
	return f.Elements > 0 && strings.HasPrefix(f.Set, nftnames.PortsPrefix)
}
