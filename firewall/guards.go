package firewall

import (
	"context"
	"errors"
	"os"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/queryfilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nswatch"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Guards owns the tables of many workloads in the node's network namespace through one socket. It merges concurrent
// changes into one transaction, because the kernel walks the chains of all workloads on every transaction.
//
// It is safe for concurrent use.
type Guards struct {
	sock *nft.Socket

	queries   *queryfilter.Filter
	querySock *nft.Socket // commits through sock

	mu      sync.Mutex
	busy    bool // a goroutine is committing the waiting changes
	waiting []*guardChange
	// inUse is the set of table names that Sweep must not delete: tables created or taken over through g whose
	// Namespace is still open. Table ownership cannot provide this information, because on some kernels guards have no
	// owner.
	inUse map[string]bool
	// completeAt is the value of the foreign write counter when Deleted last found every table of inUse.
	completeAt uint32

	kernel sync.Mutex // protects sock
}

// guardChange is a batch that is waiting to be merged into the next transaction.
type guardChange struct {
	*nft.Batch
	done chan error
}

// errCommitNext makes the caller that waits for a change commit the next transaction.
var errCommitNext = errors.New("commit the waiting changes")

// newGuards takes ownership of s, which is a socket in the namespace node.
func newGuards(s *nft.Socket, node *os.File) (*Guards, error) {
	g := &Guards{sock: s, inUse: map[string]bool{}}
	if err := g.open(node); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

func (g *Guards) open(node *os.File) (err error) {
	if _, err := g.sock.ForeignChanges(); err != nil {
		return err
	}
	g.sock.Foreign = 0 // count only the writes after this first reading

	if g.querySock, err = nft.OpenSocket(node, g.sock.Where); err != nil {
		return err
	}
	g.querySock.CommitThrough(g.sock, g.commit)
	g.queries, err = queryfilter.Open(g.querySock, g.foreignWrites)
	return err
}

// Untouched reports whether no other process has written to the node's ruleset since [Generation] returned generation.
func (g *Guards) Untouched(generation uint32) bool {
	g.kernel.Lock()
	defer g.kernel.Unlock()
	return g.sock.Foreign == 0 && g.sock.Known == generation
}

// Close releases the guards. They stay active.
func (g *Guards) Close() error {
	g.kernel.Lock()
	defer g.kernel.Unlock()
	return errors.Join(g.sock.Close(), g.querySock.Close())
}

// foreignWrites returns a counter that changes when another process writes to the node's ruleset.
func (g *Guards) foreignWrites() (uint32, error) {
	g.kernel.Lock()
	defer g.kernel.Unlock()
	return g.sock.ForeignChanges()
}

// commit applies a batch in one transaction with those that arrive concurrently. The first caller commits all of them
// while the others wait. It leaves the next transaction to another caller, so that busy workloads cannot keep it.
func (g *Guards) commit(b *nft.Batch) error {
	change := &guardChange{b, make(chan error, 1)}
	g.mu.Lock()
	for _, c := range b.Tables {
		if c.Op == CreateTable {
			g.inUse[c.Table.Name] = true
		} else {
			delete(g.inUse, c.Table.Name)
		}
	}
	g.waiting = append(g.waiting, change)
	if g.busy {
		g.mu.Unlock()
		if err := <-change.done; !errors.Is(err, errCommitNext) {
			return err
		}
		g.mu.Lock()
	}

	g.busy = true
	g.awaitMoreLocked()
	all := g.waiting
	g.waiting = nil
	g.mu.Unlock()
	g.commitMerged(all)

	g.mu.Lock()
	g.busy = len(g.waiting) > 0
	if g.busy {
		g.waiting[0].done <- errCommitNext
	}
	g.mu.Unlock()
	return <-change.done
}

// awaitMoreLocked yields until no more changes arrive. It releases g.mu while it yields.
func (g *Guards) awaitMoreLocked() {
	for seen := 0; seen < len(g.waiting); {
		seen = len(g.waiting)
		g.mu.Unlock()
		runtime.Gosched()
		g.mu.Lock()
	}
}

// commitMerged commits several batches as one transaction. If the kernel rejects it, each batch is committed separately, so
// that only the faulty one fails.
func (g *Guards) commitMerged(all []*guardChange) {
	g.kernel.Lock()
	defer g.kernel.Unlock()
	if len(all) > 1 {
		batches := make([]*nft.Batch, len(all))
		for i, c := range all {
			batches[i] = c.Batch
		}
		merged := nft.Merge(batches)
		err := g.sock.Commit(merged)
		merged.Empty()
		if err == nil || errors.Is(err, nft.ErrAgain) { // after a lost reply, every caller must read the kernel's state
			for _, c := range all {
				c.done <- err
			}
			return
		}
	}
	for _, c := range all {
		c.done <- g.sock.Commit(c.Batch)
	}
}

// setInUse adds the node's tables of rs to inUse, or removes them.
func (g *Guards) setInUse(rs *Ruleset, used bool) {
	if g == nil || rs == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range rs.Tables {
		if t.Place != AtNode {
			continue
		}
		if used {
			g.inUse[t.Name] = true
		} else {
			delete(g.inUse, t.Name)
		}
	}
}

// Sweep is like [SweepGuards], but also deletes the guards of Namespaces that were closed.
func (g *Guards) Sweep(keep map[string]bool) ([]string, error) {
	filters, filterErr := g.queries.Sweep(func(host string) bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return keep[host] || g.inUse[GuardPrefix+host]
	})
	guards, err := g.sweepTables(keep)
	return ordered.Union(filters, guards), errors.Join(filterErr, err)
}

func (g *Guards) sweepTables(keep map[string]bool) ([]string, error) {
	g.mu.Lock() // prevents a workload from taking over a guard during the sweep
	defer g.mu.Unlock()
	g.kernel.Lock()
	defer g.kernel.Unlock()
	list, err := orphans(g.sock, keep)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(o orphan) bool { return g.inUse[o.table.Name] })
	return removeOrphans(list, g.sock.Commit)
}

// HearRules signals on written, without blocking, when a process other than the guards' owner writes to nftables in the
// caller's namespace. It continues until stop is called.
func HearRules(written chan<- struct{}, own *Guards) (stop func(), err error) {
	s, err := nswatch.Subscribe("", unix.NETLINK_NETFILTER, []int{nswatch.WatchGroupNftables}, own.sock.Port)
	if err != nil {
		return func() {}, err
	}
	done := make(chan struct{})
	signal := func([]byte, error) {
		select {
		case written <- struct{}{}:
		default:
		}
	}
	go func() { // exits when stop is called
		defer close(done)
		for s.Run(context.Background(), make([]byte, netlink.ReadSize), signal) != nil {
			signal(nil, nil) // a write may have been missed
		}
	}()
	return func() {
		_ = s.Close()
		<-done
	}, nil
}
