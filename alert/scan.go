package alert

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ScanTest has the parameters of a threshold random walk. Each port that a client tries for the first time is one step:
// towards "scanner" if it is closed, and towards "benign" if the connection is allowed. The time between attempts does
// not matter.
//
// Source of the method, names and defaults: J. Jung, V. Paxson, A. Berger, H. Balakrishnan, Fast Portscan Detection
// Using Sequential Hypothesis Testing, IEEE Symposium on Security and Privacy, 2004.
type ScanTest struct {
	HonestSuccess  float64 // θ0: success rate of a benign client; default 0.8
	ScannerSuccess float64 // θ1: success rate of a scanner; default 0.2
	FalseAlarms    float64 // α: maximum false positive rate; default 0.01
	Detection      float64 // β: minimum detection rate; default 0.99
}

// DefaultScanTest returns the parameters of the paper.
func DefaultScanTest() ScanTest {
	return ScanTest{HonestSuccess: 0.8, ScannerSuccess: 0.2, FalseAlarms: 0.01, Detection: 0.99}
}

func (t *ScanTest) defaults() {
	if *t == (ScanTest{}) {
		*t = DefaultScanTest()
	}
}

// Check returns an error if the test cannot reach a decision with these parameters.
func (t ScanTest) Check() error {
	for _, p := range []float64{t.HonestSuccess, t.ScannerSuccess, t.FalseAlarms, t.Detection} {
		if !(p > 0 && p < 1) {
			return fmt.Errorf("%v: want probabilities between 0 and 1", p)
		}
	}
	if t.HonestSuccess <= t.ScannerSuccess || t.Detection <= t.FalseAlarms {
		return fmt.Errorf("honestSuccess must be above scannerSuccess, and detection above falseAlarms")
	}
	return nil
}

// These methods return the two step sizes and the two thresholds of the walk, as log-likelihood ratios.
func (t ScanTest) failure() float64         { return math.Log((1 - t.ScannerSuccess) / (1 - t.HonestSuccess)) }
func (t ScanTest) success() float64         { return math.Log(t.ScannerSuccess / t.HonestSuccess) }
func (t ScanTest) scanThreshold() float64   { return math.Log(t.Detection / t.FalseAlarms) }
func (t ScanTest) benignThreshold() float64 { return math.Log((1 - t.Detection) / (1 - t.FalseAlarms)) }

// suspectKey identifies a client: a workload, an outside address or a named peer.
type suspectKey struct {
	workload string
	end      flow.End
}

// suspect is a client that has tried a closed port.
type suspect struct {
	attempts
	walk     float64             // position of the random walk, as a log-likelihood ratio
	own      float64             // the part of walk that comes from attempts that only this node observes
	targets  map[uint64]struct{} // hashes of the targets that it tried
	closed   []Edge              // the first closed ports that it tried, up to maxEdges
	ports    int                 // number of closed ports
	count    uint64              // attempts at closed ports
	scanning bool
	last     time.Time
	first    time.Time
	verdict  policy.Verdict
	events   events
	latest   Alert // the alert for its latest attempt
}

// maxTargets limits the remembered targets of one client.
const maxTargets = 1024

// seed keeps an attacker from choosing hash collisions.
var seed = maphash.MakeSeed()

// targetOf returns a hash of the workload and port that a client tried. All outside hosts count as one target per port,
// because one name may have many addresses.
func targetOf(c *Case) uint64 {
	k := keyOfCase(c)
	k.Client = flow.End{}
	id := ""
	switch {
	case k.Server.Kind == identity.World:
		k = k.Wide()
	case c.Server.Workload != nil:
		id = c.Server.Workload.ID
	}
	return maphash.Comparable(seed, struct {
		flow.Key
		id string
	}{k, id})
}

// portClosed reports whether the port that a client tried appears to be closed.
func (j *Judge) portClosed(c *Case) bool {
	if c.Answered || !c.Worked.IsZero() {
		return false
	}
	if len(c.Backends) > 0 || !c.Record.Protocol.HasPorts() || c.Expired != "" {
		return false
	}
	if w := c.Server.Workload; w != nil {
		return j.Listens != nil && !j.Listens(w, c.Record.Protocol, c.Record.Port)
	}
	return c.Outcome() != policy.Allow
}

func suspectKeyOf(c *Case) suspectKey {
	k := suspectKey{end: keyOfCase(c).Client}
	if w := c.Client.Workload; w != nil && c.Client.Kind == identity.Pod {
		k.workload = w.ID
	}
	return k
}

// suspectLocked returns the suspect for the client of a case, creating it if create is set. It
// returns nil if there is no such suspect or too many are tracked.
func (j *Judge) suspectLocked(c *Case, create bool) *suspect {
	k := suspectKeyOf(c)
	s := j.suspects[k]
	if s != nil || !create {
		return s
	}
	if len(j.suspects) >= j.Clients {
		j.forgetLocked()
	}
	isAddr := k.end.Kind == identity.World
	tooManyAddrs := isAddr && j.world >= j.Addresses
	if len(j.suspects) >= j.Clients || tooManyAddrs {
		return nil
	}
	s = &suspect{targets: map[uint64]struct{}{}, first: c.Record.Time}
	j.suspects[k] = s
	if isAddr {
		j.world++
	}
	return s
}

// forgetLocked removes the clients that have been idle for Window.
func (j *Judge) forgetLocked() {
	now := j.Now()
	for k, s := range j.suspects {
		if now.Sub(s.last) >= j.Window {
			j.removeSuspectLocked(k)
		}
	}
}

func (j *Judge) removeSuspectLocked(k suspectKey) {
	if j.suspects[k] != nil && k.end.Kind == identity.World {
		j.world--
	}
	delete(j.suspects, k)
}

// succeedLocked moves the client's random walk one step towards "benign" after an allowed connection on a new edge. It
// ignores known edges, which provide no evidence, and clients that never tried a closed port, which are not tracked.
func (j *Judge) succeedLocked(c *Case) {
	if !c.Sighting.New {
		return
	}
	s := j.suspectLocked(c, false)
	if s == nil {
		return
	}
	isNew := s.addTarget(targetOf(c))
	if !isNew {
		return
	}
	s.own += j.Scan.success()
	s.walk += j.Scan.success()
	if s.walk <= j.Scan.benignThreshold() { // the test starts over
		s.walk = 0
		s.own = 0
	}
}

// addTarget records a target and reports whether it is new for this client.
func (s *suspect) addTarget(target uint64) bool {
	if _, known := s.targets[target]; known || len(s.targets) >= maxTargets {
		return false
	}
	s.targets[target] = struct{}{}
	return true
}

// attemptLocked counts an attempt at a closed port. It returns the alert for the scan if the client
// is scanning, and otherwise a.
func (j *Judge) attemptLocked(c *Case, a *Alert) *Alert {
	if c.Client.Kind == identity.Node || c.Repeat || !j.portClosed(c) {
		return a
	}
	s := j.suspectLocked(c, true)
	if s == nil {
		return a
	}
	a.closedPort = c.Server.Workload != nil
	s.last = j.Now()
	s.add(c)
	s.count += a.Count
	s.verdict = max(s.verdict, a.Verdict)
	s.events = s.events.with(a.events())
	isNew := s.addTarget(targetOf(c))
	if isNew {
		s.ports++
		s.walk += j.Scan.failure()
		if !c.seenElsewhere() {
			s.own += j.Scan.failure()
		}
		if len(s.closed) < maxEdges {
			s.closed = append(s.closed, edgeOf(a))
		} else if e := edgeOf(a); e.Server != s.closed[0].Server {
			s.closed[maxEdges-1] = e // so that a second server is never left out
		}
	}
	a.evidence = min(s.own, j.Scan.scanThreshold()) // more evidence than the threshold is not needed
	s.latest = *a
	if scan := j.scanLocked(s); scan != nil {
		return scan
	}
	return a
}

// scanLocked returns the alert for a client's scan, or nil if the evidence is insufficient. Once the evidence has reached
// the threshold, the client stays marked as scanning.
func (j *Judge) scanLocked(s *suspect) *Alert {
	elsewhere, nodes := j.elsewhereLocked(s.latest.source())
	if max(s.walk, s.own+elsewhere) >= j.Scan.scanThreshold() {
		s.scanning = true
	}
	if !s.scanning {
		return nil
	}
	a := s.alert(&s.latest, nodes)
	a.evidence = s.latest.evidence
	return s.report(j.finish(a))
}

// alert describes a scan. nodes are the other nodes that saw part of it.
func (s *suspect) alert(a *Alert, nodes []string) Alert {
	out := Alert{
		Kind:     PortScan,
		Severity: High,
		Client:   a.Client,
		Server:   a.Server,
		Verdict:  s.verdict,
		Count:    s.count,
		First:    ordered.Earlier(s.first, a.First),
		Last:     a.Last,
		Ports:    s.ports,
		Details:  &Details{Edges: slices.Clone(s.closed)},
	}
	out.Details.FirstLetThrough, out.Details.LastLetThrough = s.events.letThrough()
	servers, ports := s.distinctServersAndPorts()
	targets := fmt.Sprintf("%d ports of %s", s.ports, servers[0])
	switch {
	case s.ports == 1:
		targets = ports[0] + " of " + servers[0]
	case len(servers) > 1 && len(ports) == 1:
		targets = fmt.Sprintf("%s of %d %ss", ports[0], s.ports, a.choose("workload", "container"))
	case len(servers) > 1:
		targets = fmt.Sprintf("%d ports of %d services", s.ports, len(servers))
	}
	if len(servers) > 1 {
		out.Server = Party{Service: severalServers}
	}
	took := max(out.Last.Sub(out.First).Round(time.Second), time.Second)
	out.Reason = fmt.Sprintf("%s tried %s in %s, where nothing listens", a.Client.name(), targets, took)
	if len(nodes) > 0 {
		out.Reason += "; it also scanned " + strings.Join(nodes, ", ")
	}
	out.Advice = "find out what runs in " + a.Client.name() + "; to list its attempts: " +
		out.Suggest(command.Flows(a.Client.service()), advice.Inspect)
	return out
}

// distinctServersAndPorts returns the names of the servers and of the ports in s.closed, without duplicates.
func (s *suspect) distinctServersAndPorts() (servers, ports []string) {
	for _, e := range s.closed {
		if server := cmp.Or(e.DisplayName, e.Server); !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
		if port := flow.PortName(e.Protocol, e.Port); !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return servers, ports
}

// severalServers is the server name in the alert for a scan of more than one server.
const severalServers = "several servers"
