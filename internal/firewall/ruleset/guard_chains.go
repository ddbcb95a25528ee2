package ruleset

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// guardShape has everything that the chains of one interface's guard depend on.
type guardShape struct {
	shape
	logsDNS   bool
	foreign   foreignAction
	granted   bool
	name      string
	host      string
	hostIndex int
	detour    Detour
	mac       string
	addrs     string
	others    string
	anyPort   string // the result of anyPortPeers, as text
}

// guardChains caches the chains of one interface's guard. Building them is the expensive part of compiling a guard, and
// a change of peers rarely affects them.
type guardChains struct{ list []*nft.Chain }

var guards nft.Interner[guardShape, guardChains]

func (g guard) shape() guardShape {
	out := guardShape{
		shape:     g.spec.shape(),
		logsDNS:   g.logsDNS(),
		name:      g.ifc.Name,
		host:      g.ifc.Host,
		hostIndex: g.ifc.HostIndex,
		detour:    g.ifc.Detour,
		mac:       string(g.ifc.MAC),
		foreign:   g.spec.foreignAction(),
		granted:   len(g.spec.Sources) > 0,
	}
	for _, a := range slices.Concat(g.ifc.Addrs, g.spec.Shared) {
		out.addrs += a.String() + " "
	}
	for _, a := range g.ifc.Others {
		out.others += a.String() + " "
	}
	for _, s := range Families {
		if peers, canInline := g.anyPortPeers(s); canInline {
			out.anyPort += fmt.Sprint(peers)
		}
		out.anyPort += ";"
	}
	return out
}

// chains returns all chains of the guard. They must not be modified.
func (g guard) chains() *guardChains {
	return guards.Get(g.shape(), func() *guardChains { return &guardChains{nft.SortChains(g.buildChains())} })
}
