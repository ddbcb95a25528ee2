package dnsgate

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Constants from uapi/linux/netfilter/nfnetlink_queue.h.
const (
	nfqPacket       = unix.NFNL_SUBSYS_QUEUE << 8
	nfqVerdict      = unix.NFNL_SUBSYS_QUEUE<<8 | 1
	nfqConfig       = unix.NFNL_SUBSYS_QUEUE<<8 | 2
	nfqVerdictBatch = unix.NFNL_SUBSYS_QUEUE<<8 | 3

	nfqPacketHeader = 1  // __be32 id, __be16 ethertype, __u8 hook
	nfqVerdictHead  = 2  // __be32 verdict, __be32 id
	nfqPayload      = 10 // from the network header on

	nfqConfigCommand = 1 // __u8 1: bind, padding, __be16
	nfqConfigParams  = 2 // __be32 bytes to copy, __u8 mode (2: packet)
	nfqConfigLength  = 3 // __be32 packets that may wait
	nfqConfigMask    = 4 // __be32 of the flags that are set
	nfqConfigFlags   = 5 // __be32

	nfqFailOpen = 1 << 0 // packets are accepted if the queue is full
	nfqGSO      = 1 << 2 // large packets are not segmented first

	nfDrop, nfAccept = 0, 1
)

const (
	// AnswersWaiting is the length of the queue. Further answers pass, and are learned from the guard's log.
	AnswersWaiting = 1024
	// answersBuffer is the kernel's receive buffer.
	answersBuffer = 1 << 20
	// answerBytes is the size of the largest queue message: an IP packet and its metadata.
	answerBytes = 1<<16 + 4096
)

// AnswersStats has cumulative counts of DNS responses.
type AnswersStats struct {
	Packets    uint64 // queued packets
	Messages   uint64 // DNS messages among them
	Malformed  uint64 // packets and messages that could not be parsed completely
	Unseen     uint64 // packets that no guard logged: they were forged in the namespace, or the log was full
	Failed     uint64 // responses whose addresses could not be allowed
	Overruns   uint64 // overflows of the receive buffer
	Unanswered uint64 // verdicts that could not be sent
}

// Answers reads the DNS responses that are queued in a workload's namespace. Only one socket can bind the queue. An
// open Answers keeps the namespace alive.
type Answers struct {
	// Asked, if set before Run, is called with each queried name, even one that does not exist.
	Asked func(name string)
	// OnResponse, if set before Run, is called with each response. It must not keep the message.
	OnResponse func(message []byte)
	// OnTrusted is like OnResponse, but omits the responses of Docker's resolver that any process could have forged. A
	// queued response waits until it returns.
	OnTrusted func(message []byte)
	// WriteOnExit, if set before Run, releases the queued responses if this process is killed. That also happens when
	// Run ends.
	WriteOnExit ExitWriter

	cfg       Config
	sock      *netlink.Listener
	buf       []byte        // buffer for one read
	guards    *guardAnswers // if nil, queued packets are trusted
	inside    *guardAnswers // without guards, the log of the responses that are not queued
	embedded  *embedded     // nil without Config.HostResolvers
	unneeded  unneeded      // bound together with the queue
	streams   dnspacket.Streams
	fragments dnspacket.Fragments
	verdict   []byte     // the message that sendVerdict fills in
	mu        sync.Mutex // serializes learning, and protects guards, embedded, streams and fragments

	backlog     backlog
	loadAt      time.Time // time of the last call to Load
	loadPackets uint64

	bound atomic.Pointer[netlink.Listener] // sock, for other goroutines

	packets, messages, malformed, unseen, failed, overruns, unanswered atomic.Uint64
}

// Config selects the workload whose DNS responses are read.
type Config struct {
	Namespace, Node string // paths of network namespaces; an empty Node is the caller's
	// Interfaces are the workload's. If each has a guard, only responses that a guard logged are trusted.
	Interfaces []ruleset.Interface
	Closed     bool // drop a response whose addresses could not be allowed
	LogOnly    bool // only read the logs; do not delay responses

	HostResolvers []netip.Addr // the value of [ruleset.Spec.HostResolvers]

	// ResetWatchdog restarts the watchdog in the rules, to show that the reader is responsive. Queried reports whether
	// the workload sent a query to the given resolver address from the given local port. Set both or neither.
	ResetWatchdog func() error
	Queried       func(netip.AddrPort) bool
}

// Open binds the queue of a namespace. From then on, responses wait for [Answers.Run].
func Open(cfg Config) (*Answers, error) {
	a := &Answers{cfg: cfg, loadAt: time.Now()}
	err := errors.Join(a.openGuards(), a.openEmbedded())
	if err == nil && !cfg.LogOnly {
		err = a.openQueue()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("DNS answers: %w", err), a.Close())
	}
	return a, nil
}

func (a *Answers) openQueue() (err error) {
	if a.sock, err = netlink.Listen(a.cfg.Namespace, unix.NETLINK_NETFILTER, answersBuffer); err != nil {
		return err
	}
	a.buf = make([]byte, answerBytes)
	if err = a.sock.Execute(nfqConfig, nfqBind()); err != nil {
		return fmt.Errorf("take queue %d in %s: %w; another program reads it, or CAP_NET_ADMIN is missing",
			ruleset.AnswerQueue, a.cfg.Namespace, err)
	}
	body := netlink.AppendAttribute(nfqHeader(), nfqVerdictHead, make([]byte, 8))
	a.verdict = netlink.AppendMessage(nil, nfqVerdict, unix.NLM_F_REQUEST, 0, body)
	a.bound.Store(a.sock)
	a.openUnneeded()
	return a.sock.Send(nfqResize(AnswersWaiting))
}

// nfqHeader returns the struct nfgenmsg of a message about the queue.
func nfqHeader() nft.Attrs {
	return nft.Attrs{unix.AF_UNSPEC, 0, ruleset.AnswerQueue >> 8, ruleset.AnswerQueue & 0xff}
}

// nfqBind returns the body of the message that binds and configures the queue.
func nfqBind() []byte {
	const (
		commandBind = 1 // NFQNL_CFG_CMD_BIND
		copyPacket  = 2 // NFQNL_COPY_PACKET
	)
	a := nfqHeader()
	a.Bytes(nfqConfigCommand, []byte{commandBind, 0, 0, 0})
	a.Bytes(nfqConfigParams, append(binary.BigEndian.AppendUint32(nil, ruleset.AnswerSnapLen), copyPacket))
	a.U32(nfqConfigLength, 0) // no packet may precede the acknowledgment
	a.U32(nfqConfigMask, nfqFailOpen|nfqGSO)
	a.U32(nfqConfigFlags, nfqFailOpen|nfqGSO)
	return a
}

// Run passes each queued response to learn and releases it when learn returns, so that the workload's next packet is
// already allowed. Run returns nil when ctx ends or Close is called.
func (a *Answers) Run(ctx context.Context, learn func(flow.Answer) error) error {
	progress, stop := a.startFollowUp(ctx, learn)
	defer stop()
	readers, ctx := errgroup.WithContext(ctx)
	// startReader reads a socket in a goroutine, and calls take with each batch of messages while holding a.mu.
	startReader := func(sock *netlink.Listener, buf []byte, take func([]byte)) {
		readers.Go(func() error {
			return sock.Run(ctx, buf, func(b []byte, lost error) {
				isQueue := sock == a.sock
				if isQueue { // before the lock, for which the response waits too
					a.backlog.begin(a.releaseLate)
					defer a.backlog.end(sock)
					defer progress()
				}
				a.mu.Lock()
				defer a.mu.Unlock()
				if lost == nil {
					take(b)
				} else if isQueue || a.cfg.LogOnly {
					a.overruns.Add(1)
				}
			})
		})
	}
	if !a.cfg.LogOnly {
		startReader(a.sock, a.buf, func(b []byte) { a.batch(b, learn) })
		defer a.backlog.clear()
	}
	if !a.cfg.LogOnly && a.WriteOnExit != nil {
		var writer sync.WaitGroup
		defer writer.Wait() // ctx ends with the readers
		writer.Go(func() { a.WriteOnExit(ctx, a.duplicate, a.releaseMessage()) })
	}
	for _, log := range a.unneeded.logs() {
		startReader(log.sock, log.buf, func(b []byte) {
			log.batch(b)
			a.learnUnneeded(learn)
		})
	}
	g := a.inside
	if a.cfg.LogOnly && a.guards != nil {
		g = a.guards
	}
	if g != nil {
		startReader(g.sock, g.buf, func(b []byte) {
			g.batch(b)
			a.learnLogged(g.all(), learn)
		})
	}
	if e := a.embedded; a.cfg.LogOnly && e != nil {
		startReader(e.log.sock, e.log.buf, func(b []byte) {
			e.log.batch(b)
			a.learnLogged(e.originals(e.log), learn)
		})
	}
	if err := readers.Wait(); err != nil {
		return fmt.Errorf("DNS answers: read: %w", err)
	}
	return nil
}

// batch learns from the queued packets in one read from the socket, and sends their verdicts.
func (a *Answers) batch(b []byte, learn func(flow.Answer) error) {
	for m := range netlink.Messages(b) {
		if m.Kind != nfqPacket || len(m.Body) < nft.GenSize {
			continue
		}
		id := nft.BE32(nft.Find(m.Body[nft.GenSize:], nfqPacketHeader))
		packet := nft.Find(m.Body[nft.GenSize:], nfqPayload)
		a.packets.Add(1)
		verdict := uint32(nfAccept)
		if err := a.read(packet, learn); err != nil {
			a.failed.Add(1)
			if a.cfg.Closed {
				verdict = nfDrop
			}
		}
		a.sendVerdict(id, verdict)
	}
}

// read learns the addresses in the DNS messages that one queued packet completes.
func (a *Answers) read(b []byte, learn func(flow.Answer) error) (err error) {
	p, ok, pending := a.fragments.Read(b, time.Now())
	if pending {
		return nil
	}
	if !ok {
		a.malformed.Add(1)
		return nil
	}
	return a.learn(a.messagesOf(p), learn)
}

// learn counts DNS messages, reports their names to Asked, and passes their answers to the callback.
func (a *Answers) learn(messages [][]byte, learn func(flow.Answer) error) (err error) {
	for _, message := range messages {
		a.messages.Add(1)
		if name, ok := flow.Asked(message); ok && a.Asked != nil {
			a.Asked(name)
		}
		a.notify(message)
		answer, parseErr := flow.ReadAnswer(message)
		if parseErr != nil {
			a.malformed.Add(1)
		}
		if len(answer.Addrs)+len(answer.Targets) > 0 {
			err = errors.Join(err, learn(answer))
		}
		if a.OnTrusted != nil { // last, because learn would have to wait for a change of rules that this starts
			a.OnTrusted(message)
		}
	}
	return err
}

func (a *Answers) notify(response []byte) {
	if a.OnResponse != nil {
		a.OnResponse(response)
	}
}

// learnLogged learns the addresses in responses that were only logged, not queued.
func (a *Answers) learnLogged(messages [][]byte, learn func(flow.Answer) error) {
	if err := a.learn(messages, learn); err != nil {
		a.failed.Add(1)
	}
}

// messagesOf returns the DNS messages that a packet completes.
func (a *Answers) messagesOf(p packet.Packet) [][]byte {
	if a.embedded != nil && p.Src == ruleset.EmbeddedResolver {
		return a.embedded.poll()
	}
	if a.guards == nil {
		if p.Protocol == identity.TCP {
			return a.streams.Take(p)
		}
		return [][]byte{p.Payload}
	}
	messages, seen := a.guards.messages(p)
	if !seen {
		a.unseen.Add(1)
	}
	return messages
}

// sendVerdict sends the verdict for a queued packet.
func (a *Answers) sendVerdict(id, verdict uint32) {
	at := len(a.verdict) - 8 // the message ends with the verdict and the ID
	binary.BigEndian.PutUint32(a.verdict[at:], verdict)
	binary.BigEndian.PutUint32(a.verdict[at+4:], id)
	if err := a.sock.Send(a.verdict); err != nil {
		a.unanswered.Add(1)
	}
}

// Stats returns the counters. It may be called from any goroutine, also after Close.
func (a *Answers) Stats() AnswersStats {
	return AnswersStats{
		Packets:    a.packets.Load(),
		Messages:   a.messages.Load(),
		Malformed:  a.malformed.Load(),
		Unseen:     a.unseen.Load(),
		Failed:     a.failed.Load(),
		Overruns:   a.overruns.Load(),
		Unanswered: a.unanswered.Load(),
	}
}

// Load returns the rate of queued answers since the last call, as a fraction of the rate limit. Only one goroutine
// may call it.
func (a *Answers) Load() float64 {
	now := time.Now()
	packets := a.packets.Load()
	seconds := max(now.Sub(a.loadAt).Seconds(), 1)
	rate := float64(packets-a.loadPackets) / seconds
	a.loadAt = now
	a.loadPackets = packets
	return rate / ruleset.AnswersPerSecond
}

// Close unbinds the queue and ends Run. Queued responses pass unread, unless Config.Closed is set.
func (a *Answers) Close() error {
	err := a.closeQueue()
	if g := cmp.Or(a.guards, a.inside); g != nil {
		err = errors.Join(err, g.close())
	}
	if a.embedded != nil {
		err = errors.Join(err, a.embedded.close())
	}
	return err
}

func (a *Answers) closeQueue() error {
	if a.sock == nil {
		return nil
	}
	a.bound.Store(nil)
	_ = a.sock.Send(a.releaseMessage()) // it fails if Close was called before
	return errors.Join(a.sock.Close(), a.unneeded.close())
}
