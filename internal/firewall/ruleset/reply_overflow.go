package ruleset

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The reply sets "served" and "clients" record requests, so that responses can pass an isolated side. When one is full,
// the rules fall back to a less precise record instead of dropping the response. This needs no daemon:
//
//	served, clients          peer and ports, for the full timeout
//	spill_served, _clients   the same key for spillTime; only for UDP in the workload's own chains
//	ports_served, _clients   only protocol and local port; large enough for every key
//
// Only UDP has the middle step, because a port record is riskier for it. UDP has no SYN, so an ordinary socket on the
// recorded port could start a new flow that looks like a response. With TCP, that takes a hand-made segment.
//
// A response that matches a fallback record passes only if policy allows its peer to make the request. Fallback
// records therefore need no revocation.
const (
	SpillPrefix = "spill_"

	spillSize = 131072
	// spillTime is how long connection tracking waits for a UDP response (nf_conntrack_udp_timeout).
	spillTime = 30 * time.Second
	// portsSize is twice the number of possible keys: 65,536 each for TCP, UDP and SCTP ports and echo identifiers. It is
	// doubled because an expired element takes up room until the kernel collects it.
	portsSize = 2 * 4 << 16
)

// SpillSet returns the set that records UDP requests when a reply set is full.
func SpillSet(replies *nft.Set) *nft.Set {
	return &nft.Set{
		Name:    SpillPrefix + replies.Name,
		Key:     replies.Key,
		Dynamic: true,
		Size:    spillSize,
		Timeout: spillTime,
		Comment: "UDP requests that did not fit in " + replies.Name,
	}
}

// LocalPortsSet returns the set that records only the local ports of requests when a reply set and its spill set are
// full.
func LocalPortsSet(replies *nft.Set) *nft.Set {
	return &nft.Set{
		Name:    nftnames.PortsPrefix + replies.Name,
		Key:     nft.Key{nft.InetProto, nft.InetService},
		Dynamic: true,
		Size:    portsSize,
		Timeout: udpResponseTime,
		Comment: "local ports of requests that did not fit in " + replies.Name,
	}
}

// ServedPorts returns the name of the set of local ports whose requests did not fit in the set "served".
func (s Family) ServedPorts() string { return nftnames.PortsPrefix + "served" + s.Digit() }

// portKey returns the key of a per-port fallback set: protocol . local port.
func portKey(local Field) Lookup { return Family{}.known().Key(ProtocolField(), local) }

// requestAllowed returns the conditions under which policy allows the request, in direction d, to which a packet
// responds. It returns nil if all requests are allowed.
func (s Family) requestAllowed(spec Spec, d policy.Direction) [][]nft.Clause {
	if spec.Mode != policy.Enforce {
		return nil
	}
	if !Isolates(spec, d) && spec.denies(d, s.V6) == 0 {
		return nil
	}
	at := s.pairAt(d == policy.Egress, true, "th")
	return append(s.nonExact(spec, d, at), s.exact(spec, d, at)...)
}

// fallbackCheck applies policy to a response that matched a fallback record.
type fallbackCheck struct {
	name    string         // the name of the chain
	allowed [][]nft.Clause // the result of requestAllowed
	pass    nft.Clause     // the verdict for an allowed response
}

// allowsAll reports whether policy allows every request, so that no check is needed.
func (f fallbackCheck) allowsAll() bool { return f.allowed == nil }

// verdict returns the verdict for a rule that has matched a fallback record: a jump to the policy check, or pass if no
// check is needed.
func (f fallbackCheck) verdict() nft.Clause {
	if f.allowsAll() {
		return f.pass
	}
	return JumpTo(f.name)
}

// chains returns the chain with the policy check, or nil if no check is needed.
func (f fallbackCheck) chains() []*nft.Chain {
	if f.allowsAll() {
		return nil
	}
	c := &nft.Chain{Name: f.name}
	addEach(f.allowed, f.pass, c.Add)
	return []*nft.Chain{c}
}

func (w chainBuilder) fallback() fallbackCheck {
	allowed := w.known().requestAllowed(w.spec, w.opposite().dir)
	return fallbackCheck{name: w.name("_fallback"), allowed: allowed, pass: Accept()}
}

// fallback returns the policy check for one of the guard's chains.
func (g guard) fallback(s Family, chain string, pass nft.Clause) fallbackCheck {
	return fallbackCheck{name: chain + "_fallback", allowed: s.requestAllowed(g.spec, policy.Ingress), pass: pass}
}

// udpFallbackRules accept responses to UDP requests that did not fit in the reply set.
func (w chainBuilder) udpFallbackRules(add addFunc) {
	k, set := w.responseKey("udp")
	add("", udp(), k.renew(SpillPrefix+set), w.fallback().verdict())
	add("", udp(), portKey(Port(w.out(), "udp")).In(nftnames.PortsPrefix+set), w.fallback().verdict())
}

// spillChain records a UDP request that did not fit in the reply set.
func (w chainBuilder) spillChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_spill")}
	k, set := w.requestKey("th")
	c.Add("", k.Refresh(SpillPrefix+set, 0))
	c.Add("", k.NotIn(SpillPrefix+set), portKey(Port(w.out(), "th")).Refresh(nftnames.PortsPrefix+set, 0))
	return c
}

// rememberTCP records an incoming connection and accepts every segment except its SYN. A SYN is recorded with a short
// timeout, which later segments extend, so that scans do not fill the set.
//
// Only a SYN creates a record. Otherwise a server could keep a revoked outgoing connection alive, if the workload has
// no socket for it that could be closed. The exception is a local port that has a fallback record because the reply set
// was full. Later segments to that port create records as soon as there is room, so that the fallback record can expire.
func (s Family) rememberTCP(add addFunc, k Lookup) {
	served := "served" + s.Digit()
	local := portKey(DstPort("tcp"))
	add("", TCPLater(), k.In(served), k.Refresh(served, ReplyAllowedTime), Accept())
	add("", TCPLater(), local.NotIn(s.ServedPorts()), Accept())
	add("", TCPLater(), k.Refresh(served, ReplyAllowedTime), Accept())
	add("", TCPLater(), local.Refresh(s.ServedPorts(), ReplyAllowedTime), Accept())
	add("", TCPOpens(), k.addTo(served, SynTime))
	add("", TCPOpens(), k.NotIn(served), local.addTo(s.ServedPorts(), SynTime))
}

// rememberSCTP records an incoming SCTP packet.
func (s Family) rememberSCTP(add addFunc, k Lookup) {
	served := "served" + s.Digit()
	sctp := L4(identity.SCTP, "")
	add("", sctp, k.Refresh(served, ReplyAllowedTime))
	add("", sctp, k.NotIn(served), portKey(DstPort("sctp")).Refresh(s.ServedPorts(), ReplyAllowedTime))
}
