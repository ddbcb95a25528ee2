package ruleset

import (
	"strconv"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// shape is the subset of a spec that determines its chains. Many workloads have the same shape, so chains are built
// once per shape and never modified.
type shape struct {
	mode              policy.Mode
	egress, ingress   sideShape
	guarded, atGuard  bool
	machine           bool
	atBoundary        bool
	tracksAccepted    bool
	blocksRevoked     bool
	names             bool
	deniesClients     bool
	queuesDNS, closed bool // DNS responses are queued; queued responses are dropped if there is no reader
	logsInside        bool
	sortsAnswers      bool
	unneededDomain    string
	targetPorts       string // the result of Spec.targetPorts, as text
	embedded          bool
	noQueue           bool
	watchdog          bool
	ipv6Later         bool
	groups            string // the concatenated names of the peer groups
	layout            layout
}

// sideShape has the properties of a side that chains depend on.
type sideShape struct {
	isolates        bool
	denies, denies6 denies
	rejects         bool
	blocks, blocks6 bool // it allows blocks or ranges of IPv4, or of IPv6
}

func (spec Spec) sideShape(d policy.Direction) sideShape {
	out := sideShape{
		isolates: Isolates(spec, d),
		denies:   spec.denies(d, ipv4),
		denies6:  spec.denies(d, ipv6),
		rejects:  Rejects(spec, d),
	}
	if d == policy.Ingress && out.isolates {
		out.blocks = Families[0].hasBlocks(spec.side(d).Entries)
		out.blocks6 = Families[1].hasBlocks(spec.side(d).Entries)
	}
	return out
}

func (spec Spec) shape() shape {
	groups := ""
	for _, g := range spec.groups {
		groups += g.Name
	}
	targetPorts := ""
	for _, port := range spec.targetPorts() {
		targetPorts += strconv.Itoa(int(port)) + " "
	}
	return shape{
		targetPorts:    targetPorts,
		logsInside:     spec.logsInside(),
		sortsAnswers:   spec.sortsAnswers(),
		unneededDomain: spec.unneededDomain(),
		groups:         groups,
		layout:         spec.layout,
		mode:           spec.Mode,
		egress:         spec.sideShape(policy.Egress),
		ingress:        spec.sideShape(policy.Ingress),
		guarded:        IsGuarded(spec),
		atBoundary:     spec.atBoundary(),
		machine:        spec.machine,
		tracksAccepted: spec.tracksAccepted(),
		blocksRevoked:  spec.blocksRevoked(),
		embedded:       spec.readsEmbedded(),
		names:          AllowsNames(spec),
		deniesClients:  len(spec.DeniedClients) > 0,
		queuesDNS:      spec.queuesDNS(),
		closed:         spec.AnswersClosed,
		noQueue:        spec.NoQueue,
		watchdog:       spec.AnswersWatchdog,
		ipv6Later:      spec.IPv6Later,
	}
}

// SameShape reports whether two specs need the same chains in the workload's namespace, apart from the peer groups that
// [Compile] chooses.
func SameShape(a, b Spec) bool {
	a.layout = a.smallestLayout()
	b.layout = b.smallestLayout()
	return a.shape() == b.shape()
}

// maxShapes is the maximum number of shapes whose chains are cached. A full cache is emptied, because every changed
// block leaves a shape behind.
const maxShapes = 512

var chainCache = struct {
	sync.Mutex
	byShape map[shape][]*nft.Chain
}{byShape: map[shape][]*nft.Chain{}}

// chains returns the cached chains of the shape, or else the sorted result of build.
func (s shape) chains(build func() []*nft.Chain) []*nft.Chain {
	chainCache.Lock()
	defer chainCache.Unlock()
	if c, ok := chainCache.byShape[s]; ok {
		return c
	}
	c := nft.SortChains(build())
	if len(chainCache.byShape) == maxShapes {
		clear(chainCache.byShape)
	}
	chainCache.byShape[s] = c
	return c
}
