package trace

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

const (
	// traceWait is the timeout of a probe, which may have to wait for neighbor resolution.
	traceWait = time.Second
	// lateEventsWait is how long to wait for events from other programs' rules after Bulkhead's rules have passed the
	// probe. traceNode is used instead if the server is on another node.
	lateEventsWait = 10 * time.Millisecond
	traceNode      = 100 * time.Millisecond
)

// Probe is a packet that a [Trace] sends: a connection's first packet.
type Probe struct {
	Client, Server netip.Addr
	Protocol       identity.Protocol // TCP: a SYN; UDP: an empty datagram; ICMP and ICMPv6: an echo request
	Port           uint16            // unused for ICMP
}

// Stage is one of the four points at which a packet between two workloads is filtered.
type Stage uint8

const (
	AtClient      Stage = iota // leaving the client's namespace
	AtClientGuard              // the guard of the client's interface
	AtServerGuard              // the guard of the server's interface, which records requests
	AtServer                   // entering the server's namespace
	onNode                     // other tables between the guards
)

func (s Stage) String() string {
	return [...]string{"client's namespace", "client's guard", "server's guard", "server's namespace", "node"}[s]
}

// Fate is the outcome of a probe at one [Stage].
type Fate uint8

const (
	NotReached Fate = iota
	Passed
	Dropped
	NotHere // the stage is on another node
)

func (f Fate) String() string { return [...]string{"not reached", "pass", "drop", "not here"}[f] }

// Step is the outcome of a probe at one [Stage], with the rule that decided it. If no rule saw the packet, only Fate is
// set.
type Step struct {
	Fate    Fate
	Table   string // family and name, such as "inet bulkhead"
	Chain   string
	Rule    string // the rule in nft syntax; empty for a chain's policy and for other programs' rules
	Comment string
	Alerted bool // passed, but enforce mode would drop it

	Rejected bool // dropped with a response to the client
}

// Traced is the result of a Trace.
type Traced struct {
	Steps  [4]Step // indexed by Stage
	Node   Step    // the outcome in the node's other tables; NotReached if none saw the probe
	Unsent error   // why the packet could not be sent, such as a missing route

	Backend       netip.Addr // the destination after the node's NAT, if any chain saw it
	BackendDenied bool       // the filter for Service backends dropped the packet
}

// Trace sends one packet and reports the rules that it matched. In each network namespace on the path it creates a
// table that turns on nftables tracing for exactly that packet. The tables are deleted when the Trace is closed or the
// process exits.
type Trace struct {
	// ClientPort is the probe's source port, or the identifier of an echo request.
	ClientPort uint16

	probe    Probe
	from, to *Workload // nil for an end that is not on this node
	sender   *traceSender
	parts    []tracePart
}

// Workload is a local workload that sends or receives a probe.
type Workload struct {
	Interfaces []ruleset.Interface
	Tables     []*nft.Table // the active tables, in the workload's namespace and on the node
	Own        *nft.Table   // identifies the inet table in the workload's namespace
	TableFlags uint32       // the table flags that the kernel supports
	NoNetdev   bool         // the kernel has no netdev hooks
	// Use calls f with the network namespace p, and with exclusive access to the socket that owns the tables there. It
	// returns os.ErrClosed if the workload was closed.
	Use func(p nft.Place, f func(s *nft.Socket, netns *os.File) error) error
}

// tables returns the active tables in one network namespace.
func (w *Workload) tables(p nft.Place) []*nft.Table {
	return slices.DeleteFunc(slices.Clone(w.Tables), func(t *nft.Table) bool { return t.Place != p })
}

// redirected reports whether incoming packets are filtered before destination NAT.
func (w *Workload) redirected() bool {
	return slices.ContainsFunc(w.tables(nft.InWorkload), func(t *nft.Table) bool { return t.Chain(ruleset.ArrivalChain) != nil })
}

// Open prepares a probe. to is nil if the server is not a local workload. The caller closes the trace.
func Open(from, to *Workload, p Probe) (*Trace, error) {
	t := &Trace{probe: p, from: from, to: to}
	if err := t.check(); err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	err := from.Use(nft.InWorkload, func(_ *nft.Socket, netns *os.File) (err error) {
		t.sender, err = openTraceSender(netns, p)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	t.ClientPort = t.sender.port
	if err := t.listen(); err != nil {
		return nil, fmt.Errorf("trace: %w", errors.Join(err, t.Close()))
	}
	return t, nil
}

func (t *Trace) check() error {
	p := t.probe
	icmp := ruleset.Family{V6: p.Server.Is6()}.ICMP()
	switch {
	case !p.Client.IsValid() || !p.Server.IsValid() || p.Client.Is6() != p.Server.Is6():
		return fmt.Errorf("from %s to %s: want two addresses of one family", p.Client, p.Server)
	case t.from == t.to || p.Client == p.Server:
		return errors.New("client and server are the same workload; its traffic to itself is never filtered")
	case p.Protocol != identity.TCP && p.Protocol != identity.UDP && p.Protocol != icmp:
		return fmt.Errorf("%s: a probe is TCP, UDP or an echo request of the addresses' family", p.Protocol)
	}
	return nil
}

// Run sends the packet and returns the outcome. A dropped packet is not an error.
func (t *Trace) Run(ctx context.Context) (Traced, error) {
	restore, err := t.rememberSets()
	if err != nil {
		return Traced{}, fmt.Errorf("trace: %w", err)
	}
	unsent := t.sender.send()
	events, err := t.collect(ctx)
	err = errors.Join(err, restore())
	out := t.summarize(events)
	if out.Steps[AtClient].Fate == NotReached {
		out.Unsent = unsent // if the packet reached the rules, the send error only reflects the drop
	}
	if err != nil {
		err = fmt.Errorf("trace: %w", err)
	}
	return out, err
}

// Close ends the probe and deletes the tables.
func (t *Trace) Close() error {
	var err error
	for _, p := range t.parts {
		err = errors.Join(err, p.close())
	}
	if t.sender != nil {
		err = errors.Join(err, t.sender.close())
	}
	return err
}

// collect gathers events until the probe's fate is known.
func (t *Trace) collect(ctx context.Context) ([]traceEvent, error) {
	var events []traceEvent
	end := time.Now().Add(traceWait)
	isDecided := false
	for ctx.Err() == nil {
		remaining := time.Until(end)
		if remaining <= 0 {
			return events, nil
		}
		more, err := t.wait(min(remaining, 50*time.Millisecond))
		if err != nil {
			return events, err
		}
		events = append(events, more...)
		if wait, known := t.decided(events); known && !isDecided {
			isDecided = true
			end = time.Now().Add(wait)
		}
	}
	return events, ctx.Err()
}

// wait waits for events in any of the network namespaces.
func (t *Trace) wait(d time.Duration) ([]traceEvent, error) {
	fds := make([]unix.PollFd, len(t.parts))
	for i, p := range t.parts {
		fds[i] = unix.PollFd{Fd: int32(p.capture.FD), Events: unix.POLLIN}
	}
	if _, err := unix.Poll(fds, max(1, int(d.Milliseconds()))); err != nil && !errors.Is(err, unix.EINTR) {
		return nil, fmt.Errorf("wait for the kernel: %w", err)
	}
	var out []traceEvent
	for i := range t.parts {
		list, err := t.parts[i].read()
		if err != nil {
			return nil, err
		}
		out = append(out, list...)
	}
	return out, nil
}
