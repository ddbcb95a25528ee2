package ruleset

import (
	"fmt"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// AnswerQueue is the kernel queue in which DNS answers wait, in every workload's own namespace.
	AnswerQueue = 4711
	// AnswersPerSecond limits the DNS answers that are read for a workload whose policy allows names, and with them
	// the load that it can cause. The rest passes unread.
	AnswersPerSecond = 10000
	// labelsPerSecond is the same for other workloads, whose answers only label flows.
	labelsPerSecond = 1000
	// PrefixAnswer begins what guards log of DNS answers, see answerLogChain.
	PrefixAnswer = "bh dns"
)

// reads says that DNS answers wait until they are read: some policy names names, whatever the mode, so
// that they are known when the mode changes.
func (spec Spec) reads() bool {
	return len(spec.Sides.Egress.Names) > 0 && len(spec.Resolvers) > 0 && !spec.NoQueue
}

// Hears says that DNS answers are read at all, in the queue or from what the guards tell.
func (spec Spec) Hears() bool { return spec.reads() || spec.HearsOnly() }

// HearsOnly says that answers are read, and do not wait for it.
func (spec Spec) HearsOnly() bool {
	wanted := spec.Hear || len(spec.Sides.Egress.Names) > 0
	return wanted && !spec.reads() && len(spec.Resolvers) > 0 && IsGuarded(spec)
}

// answersChain gives answers of the workload's resolvers to the queue. That is a verdict: what comes
// back from the queue is accepted. So only what the other chains would accept goes there: datagrams
// that answer what was sent, segments of connections that were judged when it was opened, and where segments are
// judged, those whose pair an exact key allows.
func answersChain(spec Spec) *nft.Chain {
	c := &nft.Chain{Name: "answers"}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	add("", OnLoopback(false), Accept())
	wait := GoTo(queueChainName)
	for _, s := range spec.ruleFamilies() {
		from := s.Key(s.Addr(true)).In("resolvers" + s.Digit())
		request, clients := s.Key(s.Addr(true), Port(true, "udp"), Port(false, "udp")), "clients"+s.Digit()
		add("", udp(), request.In(clients), from, wait)
		add("", udp(), request.In(SpillPrefix+clients), from, wait)
		add("", udp(), portKey(Port(false, "udp")).In(nftnames.PortsPrefix+clients), from, wait)
		if spec.newConnectionsOnly(policy.Ingress) {
			add("", tcpLater(), from, wait)
		} else {
			addEach(s.exact(spec, policy.Egress, s.pairAt(true, true, "tcp"), tcpLater(), from), wait, add)
		}
	}
	return c
}

// fromPort53 matches TCP and UDP that come from port 53, and little else.
func fromPort53() nft.Clause {
	return nft.Clause{Text: "th sport 53", Exprs: []expr.Any{payload(expr.PayloadBaseTransportHeader, 0, 2), Equal(0, 53)}}
}

// Queue hands a packet to the daemon. With nobody there to read, it passes, or where answers are to be
// closed it is dropped.
func Queue(spec Spec) nft.Clause {
	if spec.AnswersClosed {
		return nft.Clause{Text: fmt.Sprintf("queue to %d", AnswerQueue), Exprs: []expr.Any{&expr.Queue{Num: AnswerQueue, Total: 1}}}
	}
	return nft.Clause{Text: fmt.Sprintf("queue flags bypass to %d", AnswerQueue),
		Exprs: []expr.Any{&expr.Queue{Num: AnswerQueue, Total: 1, Flag: expr.QueueFlagBypass}}}
}

// answerLogChain tells us of answers outside of the namespace, where nobody in it can forge one: the
// queue says when an answer arrives, this what it says. It is on the way to the workload.
func (g guard) answerLogChain() *nft.Chain {
	c := &nft.Chain{Name: "answers", Records: true}
	for _, s := range g.ruleFamilies() {
		from := s.Key(s.Addr(true)).In("resolvers" + s.Digit())
		for _, p := range []identity.Protocol{identity.TCP, identity.UDP} {
			name := nft.ProtocolNames[int(p)]
			sport := nft.Clause{Text: name + " sport 53", Exprs: []expr.Any{payload(expr.PayloadBaseTransportHeader, 0, 2), Equal(0, 53)}}
			c.Rules = append(c.Rules, nft.NewRule("", L4(p, ""), sport, from, g.answerLimit(), g.logAnswer()))
		}
	}
	return c
}

// answerFragmentRules log the later fragments of UDP datagrams from resolvers, which have no ports.
func (g guard) answerFragmentRules(c *nft.Chain) {
	for _, s := range g.ruleFamilies() {
		c.Add("", append(s.answerFragment(), g.answerLimit(), g.logAnswer())...)
	}
}

// answerFragment matches a later fragment that may belong to a DNS response.
func (s Family) answerFragment() []nft.Clause {
	return []nft.Clause{IsL4(identity.UDP), s.laterFragment(), s.Key(s.Addr(true)).In("resolvers" + s.Digit())}
}

func (g guard) answerLimit() nft.Clause {
	if g.spec.reads() || AllowsNames(g.spec) {
		return AtMost(AnswersPerSecond)
	}
	return AtMost(labelsPerSecond)
}

// logAnswer logs whole packets to the group of the workload behind this guard.
func (g guard) logAnswer() nft.Clause {
	group := AnswerGroup(g.ifc)
	return nft.Clause{Text: fmt.Sprintf("log prefix %q group %d snaplen %d", PrefixAnswer, group, AnswerSnapLen),
		Exprs: []expr.Any{&expr.Log{
			Key:     1<<unix.NFTA_LOG_GROUP | 1<<unix.NFTA_LOG_PREFIX | 1<<unix.NFTA_LOG_SNAPLEN,
			Group:   group,
			Snaplen: AnswerSnapLen,
			Data:    []byte(PrefixAnswer),
		}}}
}

// AnswerSnapLen is how much of an answer is logged: all of it.
const AnswerSnapLen = 65535

// AnswerGroup is the NFLOG group in the node's namespace to which the guard of an interface logs DNS
// answers. Two interfaces of one node share one only where the numbers of their host's ends are 32,768
// apart; the second is then read without its guard's word, which says so in a warning.
func AnswerGroup(ifc Interface) uint16 { return 1<<15 + uint16(ifc.HostIndex)&0x7fff }
