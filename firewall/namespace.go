package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// ErrGone means that the path of a workload's namespace no longer refers to it, because the container has ended.
var ErrGone = errors.New("the network namespace is gone")

// Config describes the workload that [Open] opens.
type Config struct {
	NetNS      string      // path of the workload's network namespace
	Node       string      // path of the node's network namespace; if empty, the caller's
	Interfaces []Interface // interfaces that may have guards from a previous daemon
	Socket     *os.File    // a previous daemon's socket from [Namespace.Hold], or nil
	Want       *Ruleset    // the ruleset that will be applied first, or nil if unknown
	// Left is the digest that [Namespace.Left] returned when the previous daemon stopped, or empty. It is trusted only
	// if Socket is set, so that the tables had an owner, and if the namespace has had no transaction since.
	Left string
	// Untouched means that nothing has written to the node's ruleset since the previous daemon stopped.
	Untouched bool
	Guards    *Guards // the shared owner of the tables in the caller's namespace; if nil, the workload opens its own socket
}

// Namespace owns the tables of one workload and keeps its network namespace open. It is safe for concurrent use;
// operations run one at a time.
type Namespace struct {
	guards *Guards // commits the tables on the node; nil if the namespace does so itself

	path string
	file *os.File
	stat unix.Stat_t // the status of file
	node *os.File

	missing []string // returned by Missing; constant after Open
	fresh   bool     // the namespace had none of our tables; constant after Open

	mu             sync.Mutex
	workloadSock   *nft.Socket
	nodeSock       *nft.Socket
	features       features
	standby        *standby      // nil if the kernel needs no standby copies
	batches        [2]*nft.Batch // reusable batches, indexed by Place
	have           *Ruleset      // the active rules
	dirty          bool          // have may be outdated, so the rules must be read before the next change
	applied        *Ruleset      // the argument of the latest Apply, or nil
	takenOver      bool          // an Apply has succeeded
	verified       [2]verified   // the last verification, indexed by Place
	intactAt       time.Time     // time of Open, or of the last check that found no drift
	closed         bool
	inFlight       ruleset.InFlight
	names          dnsgate.Names
	namesCurrent   bool // the DNS name sets in the kernel match names
	connectedPeers connectedPeers
	fallback       map[string]string // maps the name of a table that another process owns to the name of its replacement
	takeovers      []Takeover        // not reported yet
	reader         *Reader           // the reader that LogTo registered, or nil
	answers        *Answers          // the latest reader of DNS responses, or nil
	natCache       natCache
	queries        nodeQueries
	onEnded        func(flow.Record) // nil: ended connections are not reported

	kept    bool    // the socket is a previous daemon's, so the tables were never without an owner
	trusted [2]bool // whether Open may assume that the tables match Config.Want, indexed by Place

	// pendingRevocation means that revoked connections may still be open, because a change failed or the previous
	// daemon stopped during one.
	pendingRevocation bool
}

// Open opens a workload's namespace and takes over the tables that a previous daemon left there and on the node. It
// changes no rule.
func Open(cfg Config) (*Namespace, error) {
	ns := &Namespace{path: cfg.NetNS, pendingRevocation: true, intactAt: time.Now()}
	if err := ns.open(cfg); err != nil {
		return nil, errors.Join(err, ns.Close())
	}
	return ns, nil
}

func (ns *Namespace) open(cfg Config) (err error) {
	if ns.file, err = netns.Open(cfg.NetNS); err != nil {
		return err
	}
	if err := unix.Fstat(int(ns.file.Fd()), &ns.stat); err != nil {
		return fmt.Errorf("network namespace %s: %w", cfg.NetNS, err)
	}
	if ns.node, err = netns.OpenNode(cfg.Node); err != nil {
		return err
	}
	same, err := netns.Same(ns.file, ns.node)
	if err != nil {
		return err
	}
	if same {
		return fmt.Errorf("network namespace %s: it is the node's own; a workload on the host's network gets no rules", cfg.NetNS)
	}
	if ns.workloadSock, ns.kept, err = insideSocket(cfg.Socket, ns.file, cfg.NetNS); err != nil {
		return err
	}
	if ns.nodeSock, err = nft.OpenSocket(ns.node, cmp.Or(cfg.Node, "the node's namespace")); err != nil {
		return err
	}
	if ns.features, err = kernelFeatures(); err != nil {
		return err
	}
	if ns.features.volatile() {
		ns.standby = &standby{sock: ns.workloadSock, features: &ns.features, drain: ns.drainQueue}
	}
	if cfg.Guards != nil {
		ns.nodeSock.CommitThrough(cfg.Guards.sock, cfg.Guards.commit)
		ns.guards = cfg.Guards
	}
	if err := ns.trustLeft(cfg); err != nil {
		return err
	}
	defer func() { ns.trusted = [2]bool{} }() // later reads must not rely on the digest
	if err := ns.openNodeQueries(cfg); err != nil {
		return err
	}
	return ns.takeTables(cfg)
}

// takeTables takes over the previous daemon's tables, and reads them unless they are trusted.
func (ns *Namespace) takeTables(cfg Config) error {
	// An attempt can be interrupted by changes to other workloads' guards, which are also in the node's namespace.
	for try := 1; ; try++ {
		err := ns.tryTakeTables(cfg)
		if !nft.Retry(err) || try == nft.ApplyTries {
			return err
		}
	}
}

// tryTakeTables makes one attempt for takeTables.
func (ns *Namespace) tryTakeTables(cfg Config) error {
	expected := cfg.Want
	if expected == nil {
		expected = Compile(Spec{Interfaces: cfg.Interfaces})
	}
	leftover, err := ns.leftoverTables(expected)
	if err == nil {
		ns.verified, err = ns.verificationState(expected)
	}
	ns.scheduleFirstSweep()
	cfg.Guards.setInUse(expected, true)
	if err != nil {
		return err
	}
	if err := ns.read(&Ruleset{Tables: slices.Concat(expected.Tables, leftover, formerQueryTables(expected))}); err != nil {
		return err
	}
	ns.missing = ns.findMissing(expected, cfg.Want)
	ns.fresh = !slices.ContainsFunc(ns.have.Tables, func(t *Table) bool { return t.Place == InWorkload })
	return nil
}

// scheduleFirstSweep adjusts the initial verification state, which decides when a sweep first reads the tables.
func (ns *Namespace) scheduleFirstSweep() {
	for p := range ns.verified { // spreads the sweeps of the workloads over time
		ns.verified[p].at = ns.verified[p].at.Add(-rand.N(sweepTrust / 2))
	}
	if !ns.trusted[AtNode] {
		return
	}
	if ns.guards != nil {
		ns.verified[AtNode].foreignWrites = 0 // writes by other processes are counted since the Guards was created
	} else {
		ns.verified[AtNode] = verified{} // other processes may write during the start, so the first sweep must read the tables
	}
}

// read takes ownership of the kernel's tables that have the same names as those of the ruleset like, and reads them
// into ns.have.
func (ns *Namespace) read(like *Ruleset) error {
	have := &Ruleset{}
	for _, t := range like.Tables {
		if t.Stray {
			st, err := ns.socket(t.Place).ReadHead(t)
			if err != nil {
				return err
			}
			if st != nil {
				have.Tables = append(have.Tables, t)
			}
			continue
		}
		got, err := ns.take(t)
		if err != nil {
			return err
		}
		if isUnfinished(got, t) {
			if err := ns.workloadSock.CommitChanges(0, Change{Op: DeleteTable, Table: got}); err != nil {
				return err
			}
			continue
		}
		if got != nil && ruleset.FindTable(have, got) == nil {
			have.Tables = append(have.Tables, got)
		}
	}
	ns.have = have
	ns.dirty = false
	return nil
}

func (ns *Namespace) socket(p Place) *nft.Socket {
	if p == AtNode {
		return ns.nodeSock
	}
	return ns.workloadSock
}

// checkPath returns an error if the path no longer refers to the opened namespace. The open file keeps the namespace alive,
// so the kernel would still accept changes after the container has ended.
func (ns *Namespace) checkPath() error {
	var now unix.Stat_t
	err := unix.Stat(ns.path, &now)
	if err == nil && now.Dev == ns.stat.Dev && now.Ino == ns.stat.Ino {
		return nil
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("network namespace %s: %w: %w", ns.path, ErrGone, err)
	}
	return fmt.Errorf("network namespace %s: %w; close it", ns.path, ErrGone)
}

// ready returns an error if the namespace is closed or gone. The caller holds the lock.
func (ns *Namespace) ready() error {
	if ns.closed {
		return fmt.Errorf("network namespace %s: %w", ns.path, os.ErrClosed)
	}
	return ns.checkPath()
}

// Close releases the namespace. The rules stay active, without an owner, until the next Open.
func (ns *Namespace) Close() error {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.closed {
		return nil
	}
	ns.closed = true
	ns.natCache.close()
	if ns.nodeSock != nil {
		ns.guards.setInUse(ns.have, false)
	}
	err := errors.Join(ns.workloadSock.Close(), ns.nodeSock.Close())
	for _, f := range []*os.File{ns.file, ns.node} {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}

// Remove deletes the workload's tables, including its guards, and closes the Namespace. It also works if the
// namespace's path is gone.
func (ns *Namespace) Remove() error {
	ns.mu.Lock()
	if ns.closed {
		ns.mu.Unlock()
		return fmt.Errorf("network namespace %s: %w", ns.path, os.ErrClosed)
	}
	err := ns.queries.remove(ns.queries.hosts)
	err = errors.Join(err, ns.deleteActiveTables(), ns.standby.remove())
	ns.mu.Unlock()
	return errors.Join(err, ns.Close())
}

// deleteActiveTables deletes the workload's tables, except for standby copies. The caller holds the lock.
func (ns *Namespace) deleteActiveTables() error {
	if ns.dirty && ns.applied != nil {
		if err := ns.read(ns.applied); err != nil {
			return err
		}
	}
	var changes []Change
	for _, t := range ns.have.Tables {
		changes = append(changes, Change{Op: DeleteTable, Table: t})
	}
	ns.applied = nil
	// The guards are deleted first, so that they do not drop packets that the namespace no longer filters.
	if err := ns.commit(changes); err != nil {
		return err
	}
	ns.have = nil
	return nil
}

// locked runs f under the lock, unless the namespace is closed.
func (ns *Namespace) locked(f func() error) error {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.closed {
		return fmt.Errorf("network namespace %s: %w", ns.path, os.ErrClosed)
	}
	return f()
}
