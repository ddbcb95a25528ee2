package ruleset

import (
	"fmt"
	"sync"
	"time"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/dnsmatch"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// A denied TCP segment returns to its sender as NXDOMAIN. nftables cannot add numbers, so the response does not
// acknowledge the query, and the resolver knows of neither. The connection cannot continue, and the client's next segment
// gets a reset. Linux lets the client read the response first.
//
// A segment without a whole question is dropped. Linux merges unacknowledged segments when it retransmits them
// (tcp_retrans_collapse), so a query that was written in pieces arrives again in one, and the automaton needs no state
// between segments.

const (
	answerChain = "answer_segment"
	errorsChain = "set_name_errors"
	resetChain  = "reset_segment"

	sameLengthSet = "same_length"

	// Offsets from the start of a query over TCP.
	lowLengthAt   = 1
	framedFlagsAt = 4
	framedCountAt = 6
)

// tcpHeaderSizes are the sizes without options and with timestamps. Other options occur only after a loss.
var tcpHeaderSizes = []int{20, 32}

func tcpHeaderSize(size int) nft.Clause { return maskedBytes(tcpSizeAt, []byte{0xf0}, byte(size/4<<4)) }

func (q queryRules) answeredSet(s Family) string { return q.own("answered" + s.Digit()) }

func (s Family) connection() Lookup { return s.Key(s.DstAddr(), SrcPort("th")) }

// sameLength returns the set of all pairs of equal bytes. nftables compares two fields only by a lookup.
var sameLength = sync.OnceValue(func() *nft.Set {
	same := &nft.Set{Name: sameLengthSet, Key: nft.Key{nft.ClassID, nft.InetProto}, Size: 256}
	for n := range same.Size {
		same.Members = append(same.Members, nft.Element{Key: string([]byte{byte(n), 0, 0, 0, byte(n), 0, 0, 0})})
	}
	return same
})

func (q queryRules) answeredSets() (sets []*nft.Set) {
	for _, s := range q.families {
		sets = append(sets, &nft.Set{
			Name:    q.answeredSet(s),
			Key:     nft.Key{s.AddrPart(), nft.InetService},
			Dynamic: true,
			Size:    65535,
			Timeout: 10 * time.Second,
			Comment: "resolver . client port: the filter has answered on this connection",
		})
	}
	return sets
}

// answeredRules reset the connections on which the filter has answered.
func (q queryRules) answeredRules(add addFunc) {
	for _, s := range q.families {
		answered := s.connection().In(q.answeredSet(s))
		add("the port is used again", TCPOpens(), answered, s.connection().deleteFrom(q.answeredSet(s)))
		add("", answered, TCPLater(), GoTo(resetChain))
	}
}

// deniedSegmentRules choose the response to a denied segment by the automaton's last state.
func (q queryRules) deniedSegmentRules(add addFunc) {
	for _, size := range tcpHeaderSizes {
		length := transportField(size+lowLengthAt, 1)
		keepLength := nft.Clause{Text: "meta priority set " + length.Text, Exprs: []expr.Any{length.Load(1), storeState}}
		add("", inState(dnsmatch.Refused), tcpHeaderSize(size), keepLength, GoTo(q.own(answerChain)))
	}
	add("", inState(dnsmatch.Refused), GoTo(resetChain))
	add("", hasByte(beyondRead), GoTo(resetChain))
}

// answerSegmentChain answers all queries of a segment. The packet's priority has the length of the first.
func (q queryRules) answerSegmentChain() *nft.Chain {
	c := &nft.Chain{Name: q.own(answerChain)}
	c.Add("", JumpTo(errorsChain))
	for _, s := range q.families {
		c.Add("", s.connection().Refresh(q.answeredSet(s), 0), GoTo(returnChain))
	}
	c.Add("the set is full", GoTo(resetChain))
	return c
}

// nameErrorsChain turns the queries of a segment into responses. It has a rule for each offset at which one can begin.
//
// Libraries send the queries for the IPv4 and IPv6 addresses of a name together. A query of another length is for
// another name, which may be allowed, so its segment gets a reset instead.
var nameErrorsChain = sync.OnceValue(func() *nft.Chain {
	key := Family{}.known().Key
	oneQuestion := []byte{0, 1, 0, 0, 0, 0, 0}

	c := &nft.Chain{Name: errorsChain}
	for at := firstRead; at+framedCountAt <= maxOffset; at++ {
		isQuery := equalBytes(at+framedCountAt, oneQuestion...)
		otherLength := key(stateField, transportField(at+lowLengthAt, 1)).NotIn(sameLengthSet)
		c.Add("", isQuery, setNameError(at+framedFlagsAt), otherLength, GoTo(resetChain))
	}

	const optionsAt, timestampAt = 20, 24
	hasTimestamps := equalBytes(optionsAt, 1, 1, 8, 10)
	c.Add("", hasTimestamps, swap("th", expr.PayloadBaseTransportHeader, timestampAt, timestampAt+4, 4))
	return c
})

// setNameError sets the flags of a message in a segment. Only a write of whole 16-bit words corrects the checksum.
func setNameError(at int) nft.Clause {
	if at%2 == 0 {
		return overwrite(uint32(at), tcpChecksumAt, nameError...)
	}
	words := transportField(at-1, 4)
	edit := Mask(0xff, 0, 0, 0xff)
	copy(edit.Xor[1:], nameError)
	return nft.Clause{
		Text:  fmt.Sprintf("%s set %[1]s & %#x | %#x", words.Text, edit.Mask, edit.Xor),
		Exprs: []expr.Any{words.Load(1), edit, storeBytes(uint32(at-1), 4, tcpChecksumAt)},
	}
}

// resetSegmentChain turns a segment into the reset of its connection.
func resetSegmentChain() *nft.Chain {
	c := &nft.Chain{Name: resetChain}
	c.Add("", TCPReset(), Drop())
	// Recent kernels protect the byte that shares a word with the flags. The new flags are therefore written to the
	// window, which a reset does not use, and then moved.
	c.Add("", overwrite(tcpWindowAt, tcpChecksumAt, 0, tcpRST),
		swap("th", expr.PayloadBaseTransportHeader, tcpFlagsAt, tcpWindowAt+1, 1), GoTo(returnChain))
	c.Add("", Drop())
	return c
}
