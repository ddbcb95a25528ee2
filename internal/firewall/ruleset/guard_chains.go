package ruleset

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// guardShape is all that the chains of one interface's guard depend on.
type guardShape struct {
	shape
	hears     bool
	foreign   foreignAction
	granted   bool
	name      string
	host      string
	hostIndex int
	detour    Detour
	mac       string
	addrs     string
	others    string
	asks      string // anyPortPeers
}

// guardChains are the chains of one interface's guard. A guard is made anew with every change of who may
// talk to whom, and hardly ever differs in these, which cost most of making it.
type guardChains struct{ list []*nft.Chain }

var guards nft.Interner[guardShape, guardChains]

func (g guard) shape() guardShape {
	out := guardShape{shape: g.spec.shape(), hears: g.hears(), name: g.ifc.Name, host: g.ifc.Host,
		hostIndex: g.ifc.HostIndex, detour: g.ifc.Detour, mac: string(g.ifc.MAC)}
	out.foreign, out.granted = g.spec.foreignAction(), len(g.spec.Sources) > 0
	for _, a := range slices.Concat(g.ifc.Addrs, g.spec.Shared) {
		out.addrs += a.String() + " "
	}
	for _, a := range g.ifc.Others {
		out.others += a.String() + " "
	}
	for _, s := range Families {
		if peers, few := g.anyPortPeers(s); few {
			out.asks += fmt.Sprint(peers)
		}
		out.asks += ";"
	}
	return out
}

// chains are all chains of the guard, which nobody writes to.
func (g guard) chains() *guardChains {
	return guards.Get(g.shape(), func() *guardChains { return &guardChains{nft.SortChains(g.buildChains())} })
}
