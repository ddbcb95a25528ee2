// Package nswatch subscribes to the kernel events of network namespaces and reports changes that Bulkhead did not
// make.
//
// A canary table reveals a flush. "nft flush ruleset" skips owned tables without an event. It deletes the unowned table
// bulkhead-tripwire, and that event names the process.
package nswatch

import (
	"context"
	"errors"
	"fmt"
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
	Namespace     string             // path of the network namespace; empty for that of the process
	Adopted       bool               // an earlier watch left a canary table; if it is missing, that is reported as a flush
	Report        func(watch.Change) // receives events one at a time; must not block or call the Watch
	LayoutChanged func()             // is called like Report when an interface, address or qdisc changes; may be nil

	OwnPort   uint32                        // netlink port whose changes are ignored; 0 for none
	Exclusive func(f func(own *nft.Socket)) // lends f the socket of that port, between its transactions; may be nil
}

// watchBuffer limits the receive buffer of each of the two sockets, in bytes. The kernel allocates it on demand.
const watchBuffer = 1 << 20

const (
	// watchRate limits the sustained reads per second of one socket, and watchBurst those in a burst. Further events
	// wait.
	watchRate  = 640
	watchBurst = 64
)

// WatchGroupNftables is the multicast group of nftables events (uapi/linux/netfilter/nfnetlink.h).
const WatchGroupNftables = 7

// watchGroupsRoute are the rtnetlink groups (uapi/linux/rtnetlink.h) for interfaces, addresses, routes, routing rules,
// traffic control and the sysctls that raise events.
var watchGroupsRoute = []int{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR,
	unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE,
	unix.RTNLGRP_TC, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF}

// Watcher receives the events of many namespaces on the goroutine of Run.
type Watcher struct{ poll *netlink.Poller }

// NewWatcher returns a Watcher. Close it after its watches.
func NewWatcher() (*Watcher, error) {
	p, err := netlink.NewPoller(watchRate, watchBurst)
	if err != nil {
		return nil, fmt.Errorf("watch namespaces: %w", err)
	}
	return &Watcher{p}, nil
}

// Run receives events until ctx ends or Close is called, and then returns nil.
func (o *Watcher) Run(ctx context.Context) error { return o.poll.Run(ctx) }

// Close ends Run.
func (o *Watcher) Close() error { return o.poll.Close() }

// Watch reports the changes that other programs make in one namespace; it does not repair them. It keeps the namespace
// alive until it is closed.
//
// A flush of the ruleset silently skips Bulkhead's tables, because they have an owner. To detect the attempt, a Watch
// creates an empty canary table that a flush deletes, and recreates it after each event.
type Watch struct {
	cfg    Options
	file   *os.File // the namespace
	nft    *netlink.Polled
	route  *netlink.Polled
	canary *canary

	mu            sync.Mutex // guards the following, and is held while Report is called
	closed        bool
	ruleset       watch.Transactions
	canaryCreated time.Time   // when the canary table was last created
	recreate      *time.Timer // the pending recreation, or nil
	canaryFailed  bool        // creating the table failed, and that was reported
	snapshot      *watch.Snapshot
}

// Watch starts watching a namespace. Changes after it returns are reported while Run runs; the existing state is not.
func (o *Watcher) Watch(cfg Options) (*Watch, error) {
	w := &Watch{cfg: cfg, snapshot: watch.NewSnapshot()}
	w.ruleset = watch.Transactions{Canary: canaryName, Own: w.isOwn}
	if err := w.open(o.poll); err != nil {
		return nil, errors.Join(fmt.Errorf("watch %s: %w", netns.Name(cfg.Namespace), err), w.Close())
	}
	return w, nil
}

func (w *Watch) open(p *netlink.Poller) (err error) {
	if w.file, err = netns.OpenNode(w.cfg.Namespace); err != nil {
		return err
	}
	sock, err := nft.OpenSocket(w.file, netns.Name(w.cfg.Namespace))
	if err != nil {
		return err
	}
	w.canary = &canary{sock: sock}
	w.mu.Lock() // no event is reported before the first snapshot
	defer w.mu.Unlock()
	w.nft, err = w.subscribe(p, unix.NETLINK_NETFILTER, []int{WatchGroupNftables}, w.readNftables, w.ownPorts()...)
	if err != nil {
		return err
	}
	w.route, err = w.subscribe(p, unix.NETLINK_ROUTE, watchGroupsRoute, w.readRoute)
	if err != nil {
		return err
	}
	if _, err = w.snapshot.Look(w.file); err != nil {
		return err
	}
	present, err := w.canary.exists()
	if err != nil {
		return err
	}
	if w.cfg.Adopted && !present {
		w.emit(watch.Change{
			Time:    time.Now(),
			Kind:    watch.Nftables,
			Table:   canaryName,
			Flushed: true,
			What:    "the ruleset was flushed, or " + canaryName + " deleted while the daemon was not watching",
		})
	}
	w.createFirstCanary(present)
	return nil
}

// createFirstCanary creates the canary table when the watch starts. present is set if it exists already.
func (w *Watch) createFirstCanary(present bool) {
	if w.cfg.Exclusive == nil {
		w.createCanary(time.Now())
		return
	}
	// Avoid overlapping transactions: while one waits for another in its namespace, the kernel starts none in any
	// namespace.
	w.cfg.Exclusive(func(own *nft.Socket) {
		// After a write by any other socket, the owner of the rules would read them all again.
		if !present && createCanaryThrough(own) == nil {
			w.canaryCreated = time.Now()
			return
		}
		w.createCanary(time.Now())
	})
}

// Subscribe opens a socket that receives the events of some multicast groups in the namespace at path, except those
// that the sockets with the ignored ports cause.
func Subscribe(path string, protocol int, groups []int, ignored ...uint32) (*netlink.Listener, error) {
	sock, err := netlink.Listen(path, protocol, watchBuffer)
	if err != nil {
		return nil, err
	}
	err = sock.Control(func(fd int) (err error) {
		if len(ignored) > 0 {
			err = ignorePorts(fd, ignored)
		}
		for _, g := range groups {
			err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, g))
		}
		return err
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("subscribe to changes: %w", err), sock.Close())
	}
	return sock, nil
}

// subscribe opens a socket for events and adds it to the poller.
func (w *Watch) subscribe(p *netlink.Poller, protocol int, groups []int, read func([]byte), ignored ...uint32) (*netlink.Polled, error) {
	// Use the open file, because the path may refer to another namespace by now.
	sock, err := Subscribe(fmt.Sprintf("/proc/self/fd/%d", w.file.Fd()), protocol, groups, ignored...)
	if err != nil {
		return nil, err
	}
	s, err := p.Add(sock, nil, func(b []byte, readErr error) (cost int, more bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.closed {
			return 0, false
		}
		if readErr == nil {
			read(b)
		} else if err := w.recoverFromLoss(protocol, readErr); err != nil {
			w.emit(watch.Change{Time: time.Now(), Kind: watch.Blind, What: "changes could not be read: " + err.Error()})
		}
		return 1, true
	})
	if err != nil {
		return nil, errors.Join(err, sock.Close())
	}
	return s, nil
}

// recoverFromLoss recovers from a full receive buffer, and returns any other error.
func (w *Watch) recoverFromLoss(protocol int, cause error) error {
	if !errors.Is(cause, unix.ENOBUFS) {
		return cause
	}
	if protocol == unix.NETLINK_NETFILTER {
		w.ruleset.Forget()
		w.reportLoss("the ruleset")
		w.recreateCanary(time.Now()) // its deletion may be among the lost events
		return nil
	}
	w.reportLoss("interfaces, addresses and routes")
	return w.emitResult(w.snapshot.Look(w.file))
}

// Look reports the changes of interfaces, their BPF programs and sysctls that raise no event. Addresses and routes do
// raise events, and are listed again only after a loss.
func (w *Watch) Look() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return fmt.Errorf("watch %s: %w", netns.Name(w.cfg.Namespace), os.ErrClosed)
	}
	if w.canaryFailed {
		w.createCanary(time.Now())
	}
	return w.emitResult(w.snapshot.Glance(w.file))
}

// emitResult reports the changes that a reading of the snapshot found, and returns its error.
func (w *Watch) emitResult(list []watch.Change, err error) error {
	w.emitChanges(0, list...)
	if err != nil {
		return fmt.Errorf("watch %s: %w", netns.Name(w.cfg.Namespace), err)
	}
	return nil
}

func (w *Watch) readRoute(b []byte) {
	for m := range netlink.Messages(b) {
		switch m.Kind {
		case unix.RTM_NEWLINK, unix.RTM_DELLINK, unix.RTM_NEWADDR, unix.RTM_DELADDR, unix.RTM_NEWQDISC, unix.RTM_DELQDISC:
			if w.cfg.LayoutChanged != nil {
				w.cfg.LayoutChanged()
			}
		}
		w.emitChanges(m.Port, w.snapshot.Note(m.Kind, m.Body)...)
	}
}

func (w *Watch) emitChanges(port uint32, list ...watch.Change) {
	for _, c := range list {
		c.Time = time.Now()
		c.Port = port
		w.emit(c)
	}
}

func (w *Watch) emit(e watch.Change) {
	if w.cfg.Report != nil {
		w.cfg.Report(e)
	}
}

// reportLoss reports that events about a subject, such as "the ruleset", were lost.
func (w *Watch) reportLoss(subject string) {
	w.emit(watch.Change{
		Time: time.Now(),
		Kind: watch.Blind,
		What: "changes of " + subject + " came faster than they could be read; some are not known",
	})
}

// Remove deletes the canary table, to leave the namespace as it was found.
func (w *Watch) Remove() error { return w.canary.remove() }

// Close ends the Watch and its events. The canary table stays, so that the next Watch detects a flush in between.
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
