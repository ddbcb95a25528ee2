// Package nswatch subscribes to the kernel events of network namespaces and reports changes that Bulkhead did not
// make.
package nswatch

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/watch"
)

// Options select the namespace to watch and receive its events.
type Options struct {
	Namespace     string      // path of the network namespace; empty for that of the process
	Adopted       bool        // an earlier watch left its canary table, whose absence is an event
	Report        func(Event) // receives events one at a time; must not block or call the Watch
	LayoutChanged func()      // is called like Tell when an interface, address or qdisc changes; may be nil

	OwnPort   uint32         // netlink port whose changes are ignored; 0 for none
	Exclusive func(f func()) // runs f while that port has no transaction in progress; may be nil
}

// EventKind says what a Watch noticed.
type EventKind string

const (
	EventNftables EventKind = watch.Nftables // somebody else changed the namespace's ruleset
	EventLink     EventKind = watch.Link     // an interface came, went, or got another name, MAC, master or XDP program
	EventAddress  EventKind = watch.Address  // an interface got an address
	EventRoute    EventKind = watch.Route    // a route or a rule of routing came
	EventTraffic  EventKind = watch.Traffic  // a qdisc or a filter of traffic control came
	EventSysctl   EventKind = watch.Sysctl   // a sysctl of the network changed
	EventBlind    EventKind = "blind"        // messages were lost: what changed is not known, sweep
)

// Event is something that happened in a workload's namespace and that we did not do. Text that the
// container chose (names of tables, interfaces, processes) has its unprintable characters replaced.
type Event struct {
	Time    time.Time
	Kind    EventKind
	What    string     // a sentence without a full stop: "table ip evil was added"
	Table   string     // for nftables: family and name of the first table concerned, "inet evil"
	Tables  string     // for nftables: all tables concerned, one on each line; empty if there are too many
	Chain   string     // for nftables: the first chain concerned
	Process string     // for nftables: the name of the thread that did it, as it calls itself
	PID     int        // for nftables: of that thread, as the machine's first PID namespace numbers it
	Flushed bool       // for nftables: the canary table went; a flush of the ruleset does that
	Index   int        // for links and addresses: the interface's
	Came    bool       // for links: it is new in the namespace
	Addr    netip.Addr // for addresses
	MAC     string     // for links: the new one, where it was changed
	Port    uint32     // for all but nftables: the netlink port that asked for it, by default the process's PID as its own PID namespace numbers it; 0: the kernel, or not known
}

// WatchBuffer is the kernel's receive buffer of each of the two sockets, in bytes. It is a bound, not
// taken before it is needed.
const WatchBuffer = 1 << 20

const (
	// watchRate is how many reads a second a socket has for long, and watchBurst how many at once.
	// Whoever causes more is made to wait.
	watchRate  = 640
	watchBurst = 64
)

// WatchGroupNftables is the group of nftables' notifications (uapi/linux/netfilter/nfnetlink.h).
const WatchGroupNftables = 7

// watchGroupsRoute are those of rtnetlink (uapi/linux/rtnetlink.h): interfaces, addresses, routes and
// rules of routing, traffic control, and of the sysctls those that the kernel tells of.
var watchGroupsRoute = []int{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR,
	unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE,
	unix.RTNLGRP_TC, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF}

// Watcher hears the kernel of many namespaces with one goroutine, its Run.
type Watcher struct{ poll *netlink.Poller }

// NewWatcher makes one. Close it after its Watches.
func NewWatcher() (*Watcher, error) {
	p, err := netlink.NewPoller(watchRate, watchBurst)
	if err != nil {
		return nil, fmt.Errorf("watch namespaces: %w", err)
	}
	return &Watcher{p}, nil
}

// Run hears until the context ends or Close is called, and then returns nil.
func (o *Watcher) Run(ctx context.Context) error { return o.poll.Run(ctx) }

// Close ends Run.
func (o *Watcher) Close() error { return o.poll.Close() }

// Watch notices what others change in one namespace. Our own tables are owned, so that nobody can
// change them, and a flush by somebody else skips them without a word. Therefore the Watch lays a
// canary table, an empty table that anybody can delete and that a flush deletes, and lays it again after
// it told.
//
// It tells, it does not repair. While it is open the namespace lives on.
type Watch struct {
	cfg    Options
	file   *os.File // the namespace
	nft    *netlink.Polled
	route  *netlink.Polled
	canary *canary

	mu         sync.Mutex // of what follows, and held while Tell is called
	closed     bool
	ruleset    watch.Transactions
	canaryMade time.Time   // the canary table, last
	recreate   *time.Timer // the canary table lies cut until then
	refused    bool        // it cannot be made, and that was told
	snapshot   *watch.Snapshot
}

// Watch begins to watch: whatever happens after it returned is told while Run runs. What is there
// already is taken as it is.
func (o *Watcher) Watch(cfg Options) (*Watch, error) {
	w := &Watch{cfg: cfg, snapshot: watch.NewSnapshot()}
	w.ruleset = watch.Transactions{Canary: canaryName, Own: w.own}
	if err := w.open(o.poll); err != nil {
		return nil, errors.Join(fmt.Errorf("watch %s: %w", netns.Name(cfg.Namespace), err), w.Close())
	}
	return w, nil
}

func (w *Watch) open(p *netlink.Poller) (err error) {
	if w.cfg.Namespace == "" {
		w.file, err = nft.OpenNode(netns.OwnPath)
	} else {
		w.file, err = netns.Open(w.cfg.Namespace)
	}
	if err != nil {
		return err
	}
	if w.canary, err = openCanary(w.file, netns.Name(w.cfg.Namespace)); err != nil {
		return err
	}
	w.mu.Lock() // nothing is told before the snapshot is drawn
	defer w.mu.Unlock()
	if w.nft, err = w.hear(p, unix.NETLINK_NETFILTER, []int{WatchGroupNftables}, w.readNftables); err != nil {
		return err
	}
	if w.route, err = w.hear(p, unix.NETLINK_ROUTE, watchGroupsRoute, w.readRoute); err != nil {
		return err
	}
	if _, err = w.snapshot.Look(w.file); err != nil {
		return err
	}
	there, err := w.canary.there()
	if err != nil {
		return err
	}
	if w.cfg.Adopted && !there {
		w.emit(Event{Time: time.Now(), Kind: EventNftables, Table: canaryName, Flushed: true,
			What: "the ruleset was flushed, or " + canaryName + " deleted while the daemon was not watching"})
	}
	if w.cfg.Exclusive != nil {
		// While a transaction waits for another one in its namespace, the kernel lets nobody begin one anywhere.
		w.cfg.Exclusive(func() { w.createCanary(time.Now()) })
		return nil
	}
	w.createCanary(time.Now())
	return nil
}

// hear opens a socket for notifications and hands it to the poller.
func (w *Watch) hear(p *netlink.Poller, protocol int, groups []int, read func([]byte) error) (*netlink.Polled, error) {
	// By the open file: the path may be another namespace's by now.
	sock, err := netlink.Listen(fmt.Sprintf("/proc/self/fd/%d", w.file.Fd()), protocol, WatchBuffer)
	if err != nil {
		return nil, err
	}
	err = sock.Control(func(fd int) (err error) {
		if protocol == unix.NETLINK_NETFILTER {
			err = IgnorePorts(fd, w.ownPorts())
		}
		for _, g := range groups {
			err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, g))
		}
		return err
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("subscribe to changes: %w", err), sock.Close())
	}
	s, err := p.Add(sock, nil, func(b []byte, err error) (int, bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.closed {
			return 0, false
		}
		if err == nil {
			err = read(b)
		} else {
			err = w.lost(protocol, err)
		}
		if err != nil {
			w.emit(Event{Time: time.Now(), Kind: EventBlind, What: "changes could not be read: " + err.Error()})
		}
		return 1, true
	})
	if err != nil {
		return nil, errors.Join(err, sock.Close())
	}
	return s, nil
}

// lost is told where messages were lost, or could not be read.
func (w *Watch) lost(protocol int, cause error) error {
	if !errors.Is(cause, unix.ENOBUFS) {
		return cause
	}
	if protocol == unix.NETLINK_NETFILTER {
		w.ruleset.Forget()
		w.blind("the ruleset")
		w.recreateCanary(time.Now()) // its end may be among what was lost
		return nil
	}
	w.blind("interfaces, addresses and routes")
	return w.lookAgain()
}

// Look compares interfaces, their programs and sysctls with what they were, and tells what is new. It is for
// what the kernel tells nobody; addresses and routes are told, and listed again when messages were lost.
func (w *Watch) Look() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return fmt.Errorf("watch %s: %w", netns.Name(w.cfg.Namespace), os.ErrClosed)
	}
	if w.refused {
		w.createCanary(time.Now())
	}
	return w.tellNews(w.snapshot.Glance(w.file))
}

func (w *Watch) lookAgain() error { return w.tellNews(w.snapshot.Look(w.file)) }

func (w *Watch) tellNews(list []watch.Change, err error) error {
	w.emitChanges(0, list...)
	if err != nil {
		return fmt.Errorf("watch %s: %w", netns.Name(w.cfg.Namespace), err)
	}
	return nil
}

func (w *Watch) readRoute(b []byte) error {
	for m := range netlink.Messages(b) {
		switch m.Kind {
		case unix.RTM_NEWLINK, unix.RTM_DELLINK, unix.RTM_NEWADDR, unix.RTM_DELADDR, unix.RTM_NEWQDISC, unix.RTM_DELQDISC:
			if w.cfg.LayoutChanged != nil {
				w.cfg.LayoutChanged()
			}
		}
		w.emitChanges(m.Port, w.snapshot.Note(m.Kind, m.Body)...)
	}
	return nil
}

func (w *Watch) emitChanges(port uint32, list ...watch.Change) {
	for _, c := range list {
		w.emit(Event{Time: time.Now(), Kind: EventKind(c.Kind), What: c.What, Table: c.Table, Chain: c.Chain, Process: c.Process, PID: c.PID,
			Tables: c.Tables, Flushed: c.Flushed, Index: c.Index, Came: c.Came, Addr: c.Addr, MAC: c.MAC, Port: port})
	}
}

func (w *Watch) emit(e Event) {
	if w.cfg.Report != nil {
		w.cfg.Report(e)
	}
}

// blind is the event of a loss.
func (w *Watch) blind(of string) {
	w.emit(Event{Time: time.Now(), Kind: EventBlind,
		What: "changes of " + of + " came faster than they could be read; some are not known"})
}

// Remove takes the canary table away, for a workload that is to be left as it was found.
func (w *Watch) Remove() error { return w.canary.remove() }

// Close ends the Watch: nothing is told any more. The canary table stays, so that the next Watch sees what
// happened in between.
func (w *Watch) Close() error {
	w.mu.Lock()
	w.closed = true
	if w.recreate != nil {
		w.recreate.Stop()
	}
	w.mu.Unlock()
	var err error
	for _, s := range []*netlink.Polled{w.nft, w.route} {
		if s != nil {
			s.Leave()
			err = errors.Join(err, s.Listener.Close())
		}
	}
	w.mu.Lock()
	w.snapshot.Close()
	w.mu.Unlock()
	if w.canary != nil {
		err = errors.Join(err, w.canary.close())
	}
	if w.file != nil {
		err = errors.Join(err, w.file.Close())
		w.file = nil
	}
	return err
}

// RulesetSocket returns the socket on which a watch receives nftables events, for tests.
func RulesetSocket(w *Watch) *netlink.Polled { return w.nft }
