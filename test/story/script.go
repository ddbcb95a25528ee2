package story

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
)

// scriptActions are the steps of the stories in testdata/scripts, which only two releases play.
var scriptActions = []*action{
	// Run bulkhead without adding --yes, a preview or a packet. The word ALERTS stands for the IDs of all listed alerts,
	// and ALERT=KIND for that of the latest one of a kind.
	{name: "script", args: "ARGUMENTS…", take: (*player).runAsScript},
	// Take a step that has its effect later, and wait until the service has the mode.
	{name: "until", args: "SERVICE learn|alert|enforce STEP…", take: (*player).takeUntil},
	// The first service calls ports of the second on which nothing listens.
	{name: "call-closed-ports", args: "SERVICE SERVICE", take: (*player).callClosedPorts},
	// The first service calls the second on scattered UDP ports, all of which answer.
	{name: "call-scattered-ports", args: "SERVICE SERVICE", take: (*player).callScatteredPorts},
}

// A typedCommand is a command with the words that started it.
type typedCommand struct {
	words []string
	*command
}

func (p *player) runAsScript(args []string) {
	var words []string
	for _, word := range args {
		words = append(words, p.expand(word)...)
	}

	p.turn("script", func(t *turn) {
		p.executeNoted(words...)
		p.settle()
		t.after = p.observe(matrix{}) // the command may have changed what no input of the matrix shows
	})
}

// expand replaces a placeholder for alerts.
func (p *player) expand(word string) []string {
	kind, isKind := strings.CutPrefix(word, "ALERT=")
	if !isKind && word != "ALERTS" {
		return []string{word}
	}

	var listed []alert
	must(json.Unmarshal([]byte(p.execute("alerts").stdout), &listed))
	listed = filter(listed, func(a alert) bool { return !isKind || a.Kind == kind })
	ids := namesOf(listed, func(a alert) string { return a.ID })
	switch {
	case len(ids) == 0:
		return []string{"000000"} // the command reports that
	case isKind:
		return ids[len(ids)-1:]
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

func (p *player) takeUntil(args []string) {
	p.take(strings.Join(args[2:], " "))
	p.turn("until", func(t *turn) {
		await("the mode "+args[1], func() (any, bool) {
			t.after = p.observe(matrix{})
			return t.after.modes, t.after.modes[args[0]] == args[1]
		})
		p.settle()
		t.after = p.observe(matrix{})
	})
}

func (p *player) callClosedPorts(args []string) {
	client, server := p.newest(args[0]), p.newest(args[1])
	p.turn("call-closed-ports", func(*turn) {
		for _, port := range []uint16{21, 22, 23, 25, 110, 143, 445, 3306} {
			sendProbes([]*probe{{from: client.space, to: netip.AddrPortFrom(server.addrs[0], port)}})
		}
	})
}

func (p *player) callScatteredPorts(args []string) {
	client, server := p.newest(args[0]), p.newest(args[1])
	p.turn("call-scattered-ports", func(*turn) {
		for _, port := range []uint16{10002, 13450, 17778, 19000, 11240, 15002} {
			to := netip.AddrPortFrom(server.addrs[0], port)
			p.echo(server.space, to)
			sendProbes([]*probe{{from: client.space, to: to, query: []byte("ping"), once: true, expected: true}})

			x := call{args[0], args[1], int(port)}
			poll(longWait, func() bool { return slices.ContainsFunc(p.recorded(), p.isEdgeOf(x)) })
			server.open[len(server.open)-1].Close() // a port that stays open is no changing one
		}
	})
}
