package story

import (
	"cmp"
	"net/http"
	"slices"
	"time"
)

// records is what the daemons answer to "flows --since", or about their changes.
type records struct {
	Calls   []recordedCall
	Changes []recordedChange
	Gaps    []gap
	Next    time.Time
}

// A period includes both of its ends.
type period struct{ Time, Last time.Time }

// overlaps allows for the rounding of recorded times.
func (p period) overlaps(other period) bool {
	return !p.Time.After(other.Last.Add(time.Millisecond)) && !other.Time.After(p.Last.Add(time.Millisecond))
}

type recordedCall struct {
	period
	Node, Direction, Verdict string
	Client, ClientIP         string
	Server, ServerIP         string
	Rule                     string
	Port                     int
	Estimated                bool
}

type recordedChange struct {
	Time   time.Time
	Node   string
	Cause  string
	Number int
}

type gap struct {
	period
	Node, Reason string
	Affects      string
	Workload     string
	Count        int
	OtherNodes   int
}

// records returns the rows of one kind from all hosts, and the gaps of the nodes that were removed.
func (w *world) records(kind string, since time.Time) (all records) {
	for _, h := range w.hosts {
		for more := true; more; more = !all.Next.IsZero() {
			var page records
			must(h.request("/v1/records", object{"kind": kind, "since": since, "page": all.Next}, &page))
			all = records{append(all.Calls, page.Calls...), append(all.Changes, page.Changes...), append(all.Gaps, page.Gaps...), page.Next}
		}
	}
	if w.kubernetes {
		var page records
		client := &http.Client{Transport: toAllNodes{w.hosts[0].client.Transport}, Timeout: w.hosts[0].client.Timeout}
		query := toJSON(object{"kind": kind, "since": since, "limit": 1})
		must(exchange(client, http.MethodPost, "http://bulkhead/v1/records", "application/json", query, &page))
		all.Gaps = append(all.Gaps, filter(page.Gaps, func(g gap) bool { return g.Reason == "removed" })...)
	}
	return all
}

// toAllNodes makes a daemon answer for its cluster.
type toAllNodes struct{ http.RoundTripper }

func (t toAllNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Bulkhead-Nodes", "*")
	return t.RoundTripper.RoundTrip(r)
}

// hasGap reports whether one of some hosts says that its history of a period is incomplete. A gap that merges those of
// removed nodes has only one of their names, and counts for the hosts that were removed in that period or later.
func (p *player) hasGap(r records, during period, nodes ...string) bool {
	wasRemoved := slices.ContainsFunc(p.past, func(t *pastTurn) bool {
		return t.verb == "replace-node" && slices.Contains(nodes, t.stopped) && t.Last.After(during.Time)
	})
	return slices.ContainsFunc(r.Gaps, func(g gap) bool {
		isTheirs := slices.Contains(nodes, g.Node) || g.OtherNodes > 0 && wasRemoved
		return isTheirs && g.overlaps(during)
	})
}

// A pastTurn is a turn as the history has to show it.
type pastTurn struct {
	*turn
	period // until the next turn began

	ends     map[string]string // the end of a call for each address
	names    map[string]string // the stored name of each service
	nodes    map[string]string // its host
	diverged bool              // no matrix has all of its verdicts, because the hosts differed
}

// chronicle adds a turn to the past.
func (p *player) chronicle(t *turn) {
	past := &pastTurn{
		turn: t, period: period{t.began, time.Now()}, diverged: p.partitioned || t.verb == "heal",
		ends: map[string]string{}, names: map[string]string{}, nodes: map[string]string{},
	}
	for _, s := range p.running() {
		past.names[s.id], past.nodes[s.id] = p.stored(s), s.host.name()
		for _, pod := range s.pods {
			for _, addr := range pod.addrs {
				past.ends[addr.String()] = s.id
			}
		}
	}
	for _, name := range outsideNames {
		addr, _ := p.zone.resolve(name)
		past.ends[addr.String()] = name
	}

	if len(p.past) > 0 {
		p.past[len(p.past)-1].Last = t.began
	}
	p.past = append(p.past, past)
}

// callOf returns the call that a row stands for, by the addresses of that time.
func (t *pastTurn) callOf(row recordedCall) call {
	return call{cmp.Or(t.ends[row.ClientIP], row.ClientIP), cmp.Or(t.ends[row.ServerIP], row.ServerIP), row.Port}
}

// historyIsTrue is law 12. It is checked at each audit, when later changes could have falsified the earlier rows.
func (k *checker) historyIsTrue(t *turn) {
	if t.verb != "audit" {
		return
	}
	since := k.past[0].Time

	var calls records
	var lacking *pastTurn
	var x call
	poll(patience/2, func() bool { // the daemons read the kernel's counters periodically
		calls = k.records("calls", since)
		lacking, x = k.firstUnrecorded(calls)
		return lacking == nil
	})
	if lacking != nil {
		rows := filter(calls.Calls, func(row recordedCall) bool { return lacking.callOf(row) == x })
		k.require(lacking.turn, "has-"+k.kindOf(x), false, "%v passed: %v during %v; the history has %+v, and the gaps %v",
			x, lacking.sent[x], lacking.period, rows, calls.Gaps)
	}

	for _, row := range calls.Calls {
		k.require(t, "invents-"+row.Verdict, k.mayHaveHappened(row), "the history has %+v, but the call had the other verdict", row)
		k.require(t, "has-loopback", row.Port != sidecarPort, "the history has %+v, which is the traffic of a pod with itself", row)
	}
	changes := k.records("changes", since)
	for _, g := range calls.Gaps {
		isExplained := k.hasCause(g) || followsManyChanges(g, changes.Changes)
		k.require(t, "gap-"+g.Reason, isExplained, "the history has the gap %v, although its daemon kept running", g)
	}
	k.changesAreRecorded(changes)
}

// firstUnrecorded returns a call that has neither a row nor a gap. Repeats are only estimated, so it considers the first
// call with each result. Lookups are no rows.
func (k *checker) firstUnrecorded(r records) (*pastTurn, call) {
	seen := map[bool]map[call]bool{true: {}, false: {}}
	for _, t := range k.past {
		sent := t.sent
		if sent == nil {
			sent = t.unattended
		}
		for _, x := range sortedCalls(sent) {
			passed := sent[x]
			if seen[passed][x] || x.isQuery() || x.byName() && !passed && t.after.verdicts[x.lookup()].passes != yes {
				continue
			}
			seen[passed][x] = true

			isRow := func(row recordedCall) bool {
				hasNames := cmp.Or(t.names[x.client], row.Client) == row.Client && cmp.Or(t.names[x.server], row.Server) == row.Server
				return t.callOf(row) == x && (row.Verdict != "deny") == passed && hasNames && (row.Estimated || row.Time.Before(t.Last.Add(longWait)))
			}
			if !slices.ContainsFunc(r.Calls, isRow) && !k.hasGap(r, t.period, t.nodes[x.client], t.nodes[x.server]) {
				return t, x
			}
		}
	}
	return nil, call{}
}

// countingPeriod is how long the kernel only counts the repeats of a call.
const countingPeriod = time.Minute

// mayHaveHappened reports whether a matrix at the time of a row has its verdict, or does not know its call.
func (k *checker) mayHaveHappened(row recordedCall) bool {
	// A row can have the time at which the daemon read the kernel's log or its counters.
	during := period{row.Time.Add(-longWait), row.Last}
	if row.Estimated {
		during.Time = row.Time.Add(-countingPeriod)
	}

	// No matrix has a pod that has ended.
	noPod := row.Rule == "(the pod has ended)" || row.Rule == "(no known pod has this address)"
	if noPod && (k.wasVacant(row.ClientIP, during) || k.wasVacant(row.ServerIP, during)) {
		return true
	}

	return slices.ContainsFunc(k.past, func(t *pastTurn) bool {
		x := t.callOf(row)
		agrees := func(m matrix) bool {
			end := map[string]string{"egress": x.client, "ingress": x.server}[row.Direction]
			allowed := m.verdicts[x].at(row.Direction)
			if m.verdicts[x].split {
				return true
			}
			if row.Verdict == "deny" {
				return m.verdicts[x].passes != yes
			}
			return allowed != no || m.modes[end] != "enforce"
		}
		// The verdict for the address of a name depends on the lookups of each pod.
		return t.overlaps(during) &&
			(t.diverged || isName(x.server) || agrees(t.before) || agrees(t.after) || slices.ContainsFunc(t.between, agrees))
	})
}

// wasVacant reports whether, in some turn of a period, a pod with an address stopped or had no successor yet.
func (k *checker) wasVacant(addr string, during period) bool {
	vacant := false
	for _, t := range k.past {
		vacant = vacant || slices.ContainsFunc(k.stops[addr], func(at time.Time) bool { return t.overlaps(period{at, at}) })
		if vacant && t.overlaps(during) {
			return true
		}
		vacant = vacant && t.ends[addr] == ""
	}
	return false
}

// hasCause reports whether a daemon was stopped after a gap began, a new node had pods before its daemon, or a denial
// came in the instant in which the rules changed. No story fills a buffer or a disk.
func (k *checker) hasCause(g gap) bool {
	isDenial := g.Reason == "lost" && g.Affects == "calls" && g.Workload != "" && g.Count > 0
	return slices.ContainsFunc(k.past, func(t *pastTurn) bool {
		early := g.Reason == "unrecorded" && t.verb == "replace-node" && t.overlaps(period{g.Last, g.Last})
		changed := isDenial && t.overlaps(g.period) && (t.diverged || !t.before.same(t.after))
		return early || changed || t.stopped == g.Node && t.Last.After(g.Time)
	})
}

// followsManyChanges reports whether calls were folded after so many changes within one batch that the ports of one peer
// can have filled its rows.
func followsManyChanges(g gap, changes []recordedChange) bool {
	const batch, rowsOfPeer = 5 * time.Minute, 128
	ports := len(servicePorts) + 1 // and echoPort
	during := period{g.Time.Add(-batch), g.Time.Add(longWait)}
	recent := filter(changes, func(c recordedChange) bool { return c.Node == g.Node && during.overlaps(period{c.Time, c.Time}) })
	return g.Reason == "folded" && g.Last.Sub(g.Time) <= batch && len(recent)*ports >= rowsOfPeer
}

// changesAreRecorded requires a row for each change that a command has reported or a restore has made, from that time.
func (k *checker) changesAreRecorded(r records) {
	for _, t := range k.past {
		c := t.command
		if t.verb != "restore" && (c == nil || !c.writes()) || t.before.same(t.after) {
			continue
		}
		if t.verb == "restore" {
			isRestore := func(row recordedChange) bool { return row.Cause == "restore" && t.overlaps(period{row.Time, row.Time}) }
			k.require(t.turn, "has-restore", slices.ContainsFunc(r.Changes, isRestore), "no change during %v; the history has %v", t.period, r.Changes)
			continue
		}
		for _, h := range filter(k.hosts, func(h *host) bool { return h.born.Before(t.began) }) {
			isRow := func(row recordedChange) bool {
				hasNumber := k.kubernetes || h != c.host || len(c.changes()) == 0 || slices.Contains(c.changes(), row.Number)
				return row.Node == h.name() && hasNumber && t.overlaps(period{row.Time, row.Time})
			}
			k.require(t.turn, "has-change", slices.ContainsFunc(r.Changes, isRow) || k.hasGap(r, t.period, h.name()),
				"%s has no change %v during %v; the history has %v, and the gaps %v", h.name(), c.changes(), t.period, r.Changes, r.Gaps)
		}
	}
}
