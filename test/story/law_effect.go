package story

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
)

// An effect is the change of permissions that a command printed.
type effect struct {
	Changes     []permissionChange
	Truncated   bool
	Overridable bool
}

type permissionChange struct {
	Service, Direction, Peer string
	Except                   []string
	Gains, Loses             string
	Temporary                bool
	DeniedByPeer             string
}

// hasPort reports whether a list such as "TCP/80, UDP/53" or "everything but TCP/22" has the port of a call.
func hasPort(list string, c call) bool {
	if c.port == lookup {
		return strings.Contains(list, "lookups")
	}
	if exceptions, all := strings.CutPrefix(list, "everything"); all {
		return !hasPort(strings.TrimPrefix(exceptions, " but "), c)
	}
	return slices.ContainsFunc(strings.Split(list, ", "), func(item string) bool {
		first, last := parsePorts(item)
		return item == c.protocol() || strings.HasPrefix(item, c.protocol()+"/") && first <= c.port && c.port <= last
	})
}

// covers reports whether a party of an effect includes an end.
func (w *world) covers(party, end string) bool {
	if s := w.service(end); s != nil {
		namespace, name, _ := strings.Cut(w.stored(s), "/")
		unseen := w.team && party == "future pods with bulkhead.dev/service="+name+" in "+namespace // a team knows only its peers
		if party == "every pod" || party == "every pod of "+namespace || unseen {
			return true
		}
	}
	if addresses, overlap := strings.CutSuffix(party, " under a DNS name"); overlap {
		return isName(end) && w.includes(addresses, "", end)
	}
	if name, family, restricted := strings.Cut(party, " in "); restricted && isName(name) && isRange(family) {
		return w.covers(name, end) && w.includes(family, "", end)
	}
	_, canonical := w.zone.resolve(end) // a rule for the target of an alias matches calls to the alias
	return w.includes(party, "", end) || isName(party) && w.includes(party, "", canonical)
}

// rowsFor returns the rows of an effect that are about one end of a call.
func (w *world) rowsFor(e effect, c call, direction string) []permissionChange {
	subject, peer := c.client, c.server
	if direction == "ingress" {
		subject, peer = peer, subject
	}
	coversPeer := func(party string) bool {
		if s := w.service(subject); s != nil && party == "world" && peer == w.zone.family.router { // unless it is the subject's resolver
			return !slices.ContainsFunc(s.pods, func(p *pod) bool { return p.resolver.String() == peer })
		}
		return w.covers(party, peer)
	}
	return filter(e.Changes, func(row permissionChange) bool {
		excepted := slices.ContainsFunc(row.Except, coversPeer)
		anyName := c.port == lookup && !isName(row.Peer) // such as all names that no list has
		return row.Direction == direction && w.covers(row.Service, subject) && (coversPeer(row.Peer) || anyName) && !excepted &&
			(hasPort(row.Gains, c) || hasPort(row.Loses, c))
	})
}

// shows reports whether an effect shows that an end of a call gains or loses its permission. For a call to a name, the
// lookup counts too.
func (w *world) shows(e effect, c call, direction string, gains bool) bool {
	shown := slices.ContainsFunc(w.rowsFor(e, c, direction), func(row permissionChange) bool {
		return gains && hasPort(row.Gains, c) || !gains && hasPort(row.Loses, c)
	})
	return shown || e.Truncated || c.byName() && w.shows(e, c.lookup(), direction, gains)
}

func (v verdict) at(direction string) answer {
	if direction == "egress" {
		return v.egress
	}
	return v.ingress
}

var directions = []string{"egress", "ingress"}

// effectIsExact is law 2.
func (k *checker) effectIsExact(t *turn) {
	switch c := t.command; {
	case c == nil || !c.writes() || k.partitioned:
	case c.verb == "protect":
		k.stepsAreExact(t, c)
	case c.verb == "mode":
		for _, x := range t.before.changed(t.after) {
			before, after := t.before.verdicts[x], t.after.verdicts[x]
			k.require(t, "mode-keeps-policy", !before.allowed().differs(after.allowed()), "%v: got %v, want %v as before", x, after, before)
		}
		if s := k.named(c.subject(), c.project()); s != nil && s.shares == nil {
			others := filter(t.before.changedModes(t.after), func(id string) bool { return id != s.id })
			k.require(t, "mode-of-others", len(others) == 0, "the modes of %v changed too", others)
		}
	case c.decides() && c.Effect != nil:
		k.compare(t, *c.Effect, c.code == 0)
		for _, x := range t.before.changed(t.after) {
			before, after := t.before.verdicts[x], t.after.verdicts[x]
			if !c.fromAlert() && before.allowed().differs(after.allowed()) {
				k.require(t, "only-the-call", k.related(c, x), "%v changed from %v to %v, and the command does not name it", x, before, after)
			}
		}
	case c.preview != nil && c.preview.Effect != nil && c.code == 0:
		k.compare(t, *c.preview.Effect, true)
	}
}

// compare requires that an effect shows every change of a turn and, if it was applied, nothing else.
func (k *checker) compare(t *turn, e effect, applied bool) {
	for _, x := range sortedCalls(t.after.verdicts) {
		for _, direction := range directions {
			before, after := t.before.verdicts[x].at(direction), t.after.verdicts[x].at(direction)
			if before.differs(after) {
				k.require(t, "unprinted-"+k.kindOf(x), k.shows(e, x, direction, after == yes),
					"the %s of %v changed from allowed: %s to %s; the effect is %s", direction, x, before, after, e)
			}
			if applied && !k.isBeyondTeam(&e, x) {
				k.printedIsTrue(t, e, x, direction)
				k.denialByPeerIsNamed(t, e, x, direction)
			}
		}
	}
}

func (k *checker) printedIsTrue(t *turn, e effect, x call, direction string) {
	after := t.after.verdicts[x].at(direction)
	rows := k.rowsFor(e, x, direction)
	if isName(x.server) { // a row about addresses leaves the rules for names alone, and a connection also needs its lookup
		gainsAddress := func(row permissionChange) bool { return isRange(row.Peer) && hasPort(row.Gains, x) }
		if after == yes && slices.ContainsFunc(rows, gainsAddress) {
			return // a new rule for addresses allows the call, even if its name loses a rule
		}
		if after == yes && direction == "egress" && !k.shows(e, x, direction, true) && x.byName() && (k.isInAllowedRange(x) || k.hasAllowedTarget(x)) {
			k.stayingIsNamed(t, rows, x)
			return
		}
		rows = filter(rows, func(row permissionChange) bool {
			matches, _ := path.Match(row.Peer, x.server)
			return matches && (x.port == lookup || t.after.verdicts[x.lookup()].egress == yes)
		})
	}
	// A lasting loss is printed even if a rule that expires still allows the call.
	if len(rows) != 1 || x.port == dnsPort || k.temporary && after == yes || rows[0].Temporary {
		return
	}
	printed := answerOf(hasPort(rows[0].Gains, x))
	if printed.differs(after) && isService(x.client) && isService(x.server) && len(k.families()) > 1 { // a row is about either family
		after = k.inSecondFamily(x).at(direction)
	}
	k.require(t, "untrue-"+k.kindOf(x), !printed.differs(after), "the %s of %v is allowed: %s; the effect is %s", direction, x, after, e)
}

// denialByPeerIsNamed requires a caveat for the gain of a call between services that its other end denies.
func (k *checker) denialByPeerIsNamed(t *turn, e effect, x call, direction string) {
	other := find(directions, func(d string) bool { return d != direction })
	v := t.after.verdicts[x]
	if !isService(x.client) || !isService(x.server) || v.at(direction) != yes || v.at(other) != no {
		return
	}
	if len(k.families()) > 1 && k.inSecondFamily(x).at(other) != no { // a row is about either family
		return
	}
	for _, row := range k.rowsFor(e, x, direction) {
		k.require(t, "one-end", !hasPort(row.Gains, x) || row.DeniedByPeer != "", "the %s denies %v, and %+v does not say so", other, x, row)
	}
}

// stayingIsNamed requires a warning if a preview shows a loss for the name of a call that another rule keeps allowed. A call
// that was never made is unknown to it.
func (k *checker) stayingIsNamed(t *turn, rows []permissionChange, x call) {
	losesName := func(row permissionChange) bool {
		matches, _ := path.Match(row.Peer, x.server)
		return matches && hasPort(row.Loses, x) && !row.Temporary
	}
	preview := t.command.preview
	if preview == nil || !slices.ContainsFunc(rows, losesName) || !k.wasTried(x) || !k.everPassed[x] || k.temporary {
		return
	}
	named := slices.ContainsFunc(preview.Warnings, func(w string) bool { return mentions(w, x.server) && strings.Contains(w, "stays allowed") })
	k.require(t, "stays-"+k.kindOf(x), named, "%v loses its rule and stays allowed; the warnings are %q", x, preview.Warnings)
}

// hasAllowedTarget reports whether a call is to an alias, and a rule allows its client to call the target.
func (k *checker) hasAllowedTarget(x call) bool {
	_, canonical := k.zone.resolve(x.server)
	if !x.byName() || canonical == x.server {
		return false
	}
	target := k.explain(call{x.client, canonical, x.port})
	return target.Egress.Rule != "" && target.verdict().egress == yes
}

// isInAllowedRange reports whether the client of a call to a name may call the range that has the name's address.
func (k *checker) isInAllowedRange(x call) bool {
	unnamed := netip.MustParsePrefix(k.zone.family.namedRange).Addr().Next()
	return k.explain(call{x.client, unnamed.String(), x.port}).verdict().egress == yes
}

// stepsAreExact checks the steps of protect. A step that isolates or enforces a service names that instead of its losses.
func (k *checker) stepsAreExact(t *turn, c *command) {
	var printed effect
	var named []string
	for _, step := range c.takenSteps() {
		printed.Changes = append(printed.Changes, step.Effect.Changes...)
		printed.Truncated = printed.Truncated || step.Effect.Truncated
		named = append(named, step.Services...)
	}
	if c.stdout == "" || c.has("--trial") { // a trial prints its scope
		return
	}

	for _, x := range t.before.changed(t.after) {
		before, after := t.before.verdicts[x], t.after.verdicts[x]
		opens := after.passes == yes
		shown := slices.ContainsFunc(directions, func(d string) bool { return k.shows(printed, x, d, opens) })
		isNamed := slices.ContainsFunc(named, func(name string) bool { return k.includes(name, "", x.client) || k.includes(name, "", x.server) })
		switch {
		case !before.passes.differs(after.passes), isName(x.server) && k.newest(x.client).resolver.String() != k.zone.family.router:
		case opens:
			k.require(t, "opens-"+k.kindOf(x), shown, "%v was blocked and passes now; the effect is %s", x, printed)
		default:
			k.require(t, "closes-"+k.kindOf(x), shown || isNamed || c.has("--close"), "%v is blocked now; the steps are about %v", x, named)
		}
	}
}

func (e effect) String() string {
	var rows []string
	for _, row := range e.Changes[:min(len(e.Changes), 12)] {
		rows = append(rows, fmt.Sprintf("%s %s %s except %v gains %q loses %q", row.Service, row.Direction, row.Peer, row.Except, row.Gains, row.Loses))
	}
	return "{" + strings.Join(rows, "; ") + "}"
}
