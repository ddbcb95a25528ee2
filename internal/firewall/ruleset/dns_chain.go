package ruleset

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// AnswerQueue is the kernel queue in which DNS responses wait, in each workload's namespace.
	AnswerQueue = 4711
	// InsideGroup is the NFLOG group of the DNS responses in the namespace of a workload without guards.
	InsideGroup = 4714
	// AnswersPerSecond limits the DNS responses that are read for a workload whose policy allows names, and thus the
	// load that it can cause. Responses above the limit pass unread.
	AnswersPerSecond = 10000
	// MaxAnswerWait limits how long DNS responses wait for a daemon that is behind or frozen. Resolvers give up after
	// five seconds.
	MaxAnswerWait = 2 * time.Second
	// labelsPerSecond is the limit for other workloads, whose DNS responses are used only to label flows.
	labelsPerSecond = 1000
	// PrefixAnswer is the log prefix of the DNS responses that a guard sees.
	PrefixAnswer = "bh dns"
)

// queuesDNS reports whether DNS responses are queued. If policy has DNS names they are queued in every mode, so that the
// addresses are already known when the mode changes. If queries are refused, a response waits until its aliases may be
// looked up.
func (spec Spec) queuesDNS() bool {
	needed := len(spec.Sides.Egress.Names) > 0 || RefusesQueries(spec)
	return needed && spec.hasResolvers() && !spec.NoQueue
}

func (spec Spec) hasResolvers() bool { return len(spec.Resolvers)+len(spec.HostResolvers) > 0 }

// Hears reports whether DNS responses are read, from the queue or from a log.
func (spec Spec) Hears() bool { return spec.queuesDNS() || spec.HearsOnly() }

// HearsOnly reports whether DNS responses are read from a log without being delayed.
func (spec Spec) HearsOnly() bool {
	wanted := spec.Hear || len(spec.Sides.Egress.Names) > 0
	return wanted && spec.hasResolvers() && !spec.queuesDNS()
}

// logsInside reports whether the namespace logs DNS responses, because some interface has no guard that could.
func (spec Spec) logsInside() bool {
	return spec.HearsOnly() && len(spec.Resolvers) > 0 && !IsGuarded(spec) && !spec.machine
}

// readsInside reports whether the namespace has the chains that queue or log DNS responses.
func (spec Spec) readsInside() bool { return spec.queuesDNS() || spec.logsInside() }

// answersChain selects the responses of the workload's resolvers. A packet that returns from the queue is accepted, so
// only packets that the other chains would accept are queued: datagrams that match a request, and segments of
// established connections. If the namespace evaluates every TCP segment, and not only SYNs, a segment is queued only
// if egress policy has an exact permission for its sender.
func answersChain(spec Spec) *nft.Chain {
	c := &nft.Chain{Name: "answers"}
	c.Add("", OnLoopback(false), Accept())
	wait := GoTo(queueChainName)
	datagram := wait
	if spec.sortsAnswers() {
		datagram = GoTo(sortChainName)
	}
	for _, s := range spec.ruleFamilies() {
		from := s.Key(s.SrcAddr()).In("resolvers" + s.Digit())
		request := s.Key(s.SrcAddr(), SrcPort("udp"), DstPort("udp"))
		clients := "clients" + s.Digit()
		c.Add("", udp(), request.In(clients), from, datagram)
		c.Add("", udp(), request.In(SpillPrefix+clients), from, datagram)
		c.Add("", udp(), portKey(DstPort("udp")).In(nftnames.PortsPrefix+clients), from, datagram)
		if spec.newConnectionsOnly(policy.Ingress) {
			c.Add("", TCPLater(), from, wait)
		} else {
			addEach(s.exact(spec, policy.Egress, s.receivedResponse("tcp"), TCPLater(), from), wait, c.Add)
		}
	}
	return c
}

// fromPort53 matches the source port 53 without checking the protocol.
func fromPort53() nft.Clause { return sourcePort53("th") }

// sourcePort53 matches the source port 53. See [Port] for proto.
func sourcePort53(proto string) nft.Clause {
	return nft.Clause{
		Text:  proto + " sport 53",
		Exprs: []expr.Any{payload(expr.PayloadBaseTransportHeader, 0, 2), Equal(0, 53)},
	}
}

// Queue passes a packet to the daemon. Without a reader the packet is accepted, or dropped if AnswersClosed is set.
func Queue(spec Spec) nft.Clause {
	if spec.AnswersClosed {
		return nft.Clause{
			Text:  fmt.Sprintf("queue to %d", AnswerQueue),
			Exprs: []expr.Any{&expr.Queue{Num: AnswerQueue, Total: 1}},
		}
	}
	return nft.Clause{
		Text:  fmt.Sprintf("queue flags bypass to %d", AnswerQueue),
		Exprs: []expr.Any{&expr.Queue{Num: AnswerQueue, Total: 1, Flag: expr.QueueFlagBypass}},
	}
}

// answerLogChain logs DNS responses on their way to the workload, at a point where the container cannot forge them. The
// queue only delays a response; its trusted contents come from this log.
func (g guard) answerLogChain() *nft.Chain {
	c := &nft.Chain{Name: "answers", Records: true}
	for _, s := range g.ruleFamilies() {
		from := s.Key(s.SrcAddr()).In("resolvers" + s.Digit())
		for _, p := range []identity.Protocol{identity.TCP, identity.UDP} {
			log := []nft.Clause{g.spec.answerLimit(), logAnswer(AnswerGroup(g.ifc))}
			if p == identity.UDP && g.spec.sortsAnswers() {
				log = []nft.Clause{GoTo(sortChainName)}
			}
			sport := sourcePort53(nft.ProtocolNames[int(p)])
			c.Add("", append([]nft.Clause{L4(p, ""), sport, from}, log...)...)
			for _, fromBackend := range s.fromTargetPorts(g.spec) {
				c.Add("", append(append(fromBackend, IsL4(p)), log...)...)
			}
		}
	}
	return c
}

// answerFragmentRules log the later fragments of UDP datagrams from resolvers, which have no ports.
func (g guard) answerFragmentRules(c *nft.Chain) {
	for _, s := range g.ruleFamilies() {
		c.Add("", append(s.answerFragment(), g.spec.answerLimit(), logAnswer(AnswerGroup(g.ifc)))...)
	}
}

// answerFragment matches a later fragment that may belong to a DNS response.
func (s Family) answerFragment() []nft.Clause {
	return []nft.Clause{IsL4(identity.UDP), s.laterFragment(), s.Key(s.SrcAddr()).In("resolvers" + s.Digit())}
}

func (spec Spec) answerLimit() nft.Clause {
	if spec.queuesDNS() || AllowsNames(spec) {
		return AtMost(AnswersPerSecond)
	}
	return AtMost(labelsPerSecond)
}

// logAnswer logs whole packets to a group.
func logAnswer(group uint16) nft.Clause { return logToGroup(PrefixAnswer, group, AnswerSnapLen) }

// AnswerSnapLen is large enough to log any response completely.
const AnswerSnapLen = 65535

// AnswerGroup returns the NFLOG group in the node's namespace to which the guard of an interface logs DNS responses.
// Two interfaces share a group only if their host indexes differ by a multiple of 32,768. The DNS responses to the
// second interface then cannot be compared with its guard's log, which causes a warning.
func AnswerGroup(ifc Interface) uint16 { return 1<<15 + uint16(ifc.HostIndex)&0x7fff }

// The kernel bypasses a queue without a reader, but not one whose reader is frozen. The rules therefore have a
// watchdog, which costs nothing while there is no DNS traffic. If PendingSet is empty, a DNS response adds an element
// to it and starts a timer in timerSet. Responses are queued only while that timer runs. The reader empties PendingSet
// whenever it makes progress, so that the next response restarts the timer.
const (
	queueChainName = "answers_queue"
	PendingSet     = "answers_unacknowledged"
	timerSet       = "answers_watchdog"
)

// protocolKey is the key of a set that only serves as a timer. It has the protocol twice, because nft aborts when it lists
// an element whose key is a single padded byte.
var protocolKey = nft.Key{nft.InetProto, nft.InetProto}

func protocolLookup() Lookup { return Family{}.known().Key(ProtocolField(), ProtocolField()) }

func watchdogSets() []*nft.Set {
	const size = 64 // the only keys are TCP and UDP, but expired elements take up room until the kernel collects them
	k := protocolKey
	return []*nft.Set{
		{
			Name:    PendingSet,
			Key:     k,
			Dynamic: true,
			Size:    size,
			Timeout: NameForever,
			Comment: "the daemon has not confirmed the last DNS answers",
		},
		{Name: timerSet, Key: k, Dynamic: true, Size: size, Timeout: MaxAnswerWait, Comment: "DNS answers wait for the daemon"},
	}
}

// BypassQueue returns the changes that trip the watchdog of a table for a moment, and those that reset it. Both are empty
// if t is nil or has no watchdog.
func BypassQueue(t *nft.Table) (trip, reset []nft.Change) {
	if t == nil || t.Set(PendingSet) == nil || t.Set(timerSet) == nil {
		return nil, nil
	}
	pending := nft.Change{Op: nft.AddElements, Table: t, Name: PendingSet, Set: t.Set(PendingSet), Timeout: MaxAnswerWait}
	for _, p := range []identity.Protocol{identity.TCP, identity.UDP} {
		var key KeyBuilder
		key.Proto(uint8(p))
		key.Proto(uint8(p))
		pending.Elements = append(pending.Elements, nft.Element{Key: string(key.Buf)})
	}
	flush := func(set string) nft.Change { return nft.Change{Op: nft.FlushSet, Table: t, Name: set, Set: t.Set(set)} }
	return []nft.Change{pending, flush(timerSet)}, []nft.Change{flush(PendingSet)}
}

// queueChain returns the chain that queues DNS responses, or only logs them. A response that it does not queue continues
// with the other rules.
func queueChain(spec Spec) *nft.Chain {
	c := &nft.Chain{Name: queueChainName}
	if spec.logsInside() {
		c.Add("", spec.answerLimit(), logAnswer(InsideGroup))
		return c
	}
	if !spec.AnswersWatchdog || spec.AnswersClosed {
		c.Add("", AtMost(AnswersPerSecond), Queue(spec))
		return c
	}
	k := protocolLookup() // later fragments have no ports
	c.Add("", k.NotIn(PendingSet), k.Refresh(timerSet, 0), k.addTo(PendingSet, 0), Queue(spec))
	c.Add("", k.In(timerSet), AtMost(AnswersPerSecond), Queue(spec))
	return c
}

// EmbeddedResolver is the address of Docker's DNS server in the namespace of a container.
var EmbeddedResolver = netip.AddrFrom4([4]byte{127, 0, 0, 11})

const (
	// EmbeddedGroup is the NFLOG group, in a workload's namespace, of the responses of [EmbeddedResolver].
	EmbeddedGroup = 4712

	embeddedChainName = "answers_embedded"
)

// readsEmbedded reports whether the responses of [EmbeddedResolver] are read.
func (spec Spec) readsEmbedded() bool { return len(spec.HostResolvers) > 0 && spec.Hears() }

// jumpToEmbedded adds the rule that sends the responses of [EmbeddedResolver] from the input chain to embeddedChain.
func (spec Spec) jumpToEmbedded(input *nft.Chain) {
	if spec.readsEmbedded() {
		input.Add("", OnLoopback(false), fromEmbedded(), fromPort53(), JumpTo(embeddedChainName))
	}
}

func fromEmbedded() nft.Clause {
	s := Family{V6: false}
	return s.Key(s.SrcAddr()).Is(EmbeddedResolver.String(), EmbeddedResolver.AsSlice())
}

// embeddedChain logs the responses of [EmbeddedResolver], and queues them like those of other resolvers.
func embeddedChain(spec Spec) *nft.Chain {
	c := &nft.Chain{Name: embeddedChainName}
	if spec.sortsAnswers() {
		c.Add("", udp(), GoTo(sortChainName))
	}
	c.Add("", spec.answerLimit(), logAnswer(EmbeddedGroup))
	if spec.queuesDNS() {
		c.Add("", GoTo(queueChainName))
	}
	return c
}
