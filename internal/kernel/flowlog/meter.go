package flowlog

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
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
	Table func() string  // returns the current name of the table
	Log   func() *Reader // returns the reader of the flow log, or nil
	// Met receives the elements of the seen and denied sets after each Read. whole is false if some peers are missing,
	// because a set was full or the meter reached its limit.
	Met   func(seen map[UsageKey]UsageCount, whole bool)
	Kept  bool // the table has had an owning socket since it was created, so its elements cannot be forged
	Fresh bool // this owner created the table, so its counters started at zero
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
	// hasBaseline is set if last is valid: it comes from an earlier Read, or is empty because the table is new.
	hasBaseline bool

	overflow    uint64 // the value of the overflow counter, which counts packets that found a set full, at the last Read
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
	passed uint64      // the value of Meter.Passed at the Read
}

// emptyResultTime is how long the cached result is used while nothing is logged. It is shorter than the lifetime of an
// element, so one whose log message was lost is still found.
const emptyResultTime = nftnames.SeenTime - 15*time.Second

// validAt reports whether the cached result still applies. now has the current time, log statistics and traffic count.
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
	spare  bool // its elements have no counters; see [nftnames.SpareSet]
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
	unproven       bool  // it may be forged, and has counted no packet since the first Read
}

// OpenMeter opens a meter, which keeps the namespace alive until it is closed.
func OpenMeter(cfg MeterOptions) (*Meter, error) {
	sock, err := nft.Open(cfg.Namespace)
	if err != nil {
		return nil, err
	}
	tableIsNew := cfg.Of != nil && cfg.Of.Fresh
	return &Meter{cfg: cfg, sock: sock, sets: usageSets(), hasBaseline: tableIsNew}, nil
}

// usageSets lists the seen sets and then the denied sets, each by direction and family, followed by their spare sets.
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
	for _, s := range slices.Clone(sets) {
		s.name = nftnames.SpareSet(s.name)
		s.index = uint8(len(sets))
		s.spare = true
		sets = append(sets, s)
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
	current := emptyResult{at: time.Now(), passed: m.Passed}
	if m.cfg.Of != nil {
		m.table = m.cfg.Of.Table()
		current.reader = m.cfg.Of.Log()
		if current.reader != nil {
			current.log = current.reader.Stats()
		}
	}
	if !m.Unheard && m.emptyResult.validAt(&current) {
		m.notifyOwner(m.emptyResult.usage, nil)
		return m.emptyResult.usage, nil
	}
	u, seen, err := m.readOnce()
	for try := 1; errors.Is(err, nft.ErrAgain) && try < meterTries; try++ {
		u, seen, err = m.readOnce()
	}
	if err != nil {
		return Usage{}, fmt.Errorf("read usage: %w", err)
	}
	m.last = seen
	m.hasBaseline = true
	m.notifyOwner(u, seen)
	current.usage = u
	if len(seen) > 0 || u.Untracked > 0 {
		current.at = time.Time{} // only a result without elements is reused
	}
	m.emptyResult = current
	return u, nil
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
		if !size.exists {
			continue
		}
		fill := SetFill{Set: set.name, Size: size.limit}
		peers := heavyHitters{}
		visit := func(k UsageKey, c UsageCount, timeLeft time.Duration) {
			fill.Elements++
			peers.add(k.Addr)
			if _, counted := seen[k]; counted {
				return
			}
			c.expires = now.Add(timeLeft).UnixNano()
			m.account(&u, seen, set, k, c, now, timeLeft)
		}
		if !size.empty { // the sets of an idle workload are usually empty
			if err := readElements(m.sock, &nft.Table{Family: nft.FamilyINet, Name: m.table}, set, visit); err != nil {
				return u, nil, err
			}
		}
		m.carryOver(seen, set, now)
		if !set.spare {
			fill.Most, fill.OfMost = peers.top()
			u.Sets = append(u.Sets, fill)
		}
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
