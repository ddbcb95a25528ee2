package alert

import (
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Case is everything that is known of one record.
type Case struct {
	Record     flow.Record
	Workload   *identity.Workload // that reported: in whose namespace or at whose guard it was
	Client     identity.Peer
	Server     identity.Peer
	Names      []string           // DNS names under which the client knows the server's address
	Backends   []identity.Backend // behind the server's address, where that is virtual
	Sighting   flow.Sighting      // what Graph.Observe made of it; may be zero for Spoof and Raw
	Decision   policy.Decision
	ClientMode policy.Mode      // of the client's service
	ServerMode policy.Mode      // of the server's service
	Known      bool             // no locked baseline is broken, see flow.Baseline.Knows
	Baseline   identity.Service // whose locked baseline is broken, where Known is false

	Answer     bool          // the datagram is an answer that came too late: the server asked for it before
	Elsewhere  bool          // and it comes from a port or address that was not asked
	Expired    string        // DNS name under which the client knew the server's address until a while ago
	OwnMAC     bool          // of a frame: its MAC is the workload's own
	Configured bool          // of a frame: its source address is configured on the workload's interface
	NewHost    bool          // a new outside host of a service that may call any, and hardly ever calls a new one
	Process    *flow.Process // that opened the connection; nil: not looked for
	Until      string        // the change of policies or modes until which it passed, and what undoes it
	Worked     time.Time     // when the edge was first seen, if earlier connections on it were answered; otherwise zero
	Answered   bool          // the server accepted this connection
	Repeat     bool          // counts what was told when it began; it begins nothing
}

// Judge decides which cases are odd, and why. Methods may be called from any goroutine.
type Judge struct {
	Node      string           // written into every alert
	Scan      ScanTest         // how scans are told from honest clients
	Lateral   ChainTest        // which connections follow from each other
	Window    time.Duration    // after which a client that did nothing new is forgotten; default 24 h
	Clients   int              // clients watched; default 4096. Beyond them nobody new is found to scan
	Addresses int              // of these, addresses of the world; default 256
	Now       func() time.Time // default time.Now
	// Listens says whether somebody listens on a port of a workload. nil: on every port.
	Listens func(*identity.Workload, identity.Protocol, uint16) bool

	Ports    int           // Deprecated: Scan says what is a scan.
	Hold     time.Duration // Deprecated: Folder.Settle is how long an alert waits for company.
	LongHold time.Duration // Deprecated: as Hold.
	Attempts int           // Deprecated: what a client tried is bounded for each.

	mu       sync.Mutex
	suspects map[suspectKey]*suspect
	world    int                 // suspects that are addresses of the world
	reached  map[string]*arrival // by workload

	elsewhere map[string]map[string]sighted // by source and node, see Hear
}

// Judge says what is odd about a case, or nil.
//
// Its rules, in order: a frame that the guard stopped is odd; a denied packet and one that mode alert let
// through are odd; a new connection that a locked baseline does not know is odd, unless some policy allows
// it or the other end denies it and will say so; so is a new outside host of a service that hardly ever calls a
// new one. Who tries what is not there is scanning.
func (j *Judge) Judge(c Case) *Alert {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.defaultsLocked()
	r := &c.Record
	switch {
	case r.Event == flow.Spoof:
		return j.finish(spoof(&c))
	case r.Event == flow.Raw:
		return j.finish(rawSocket(&c))
	case r.Stopped():
		a := j.finish(denied(&c))
		if a.Severity == Low && a.Verdict == policy.Deny && c.isOutage() {
			a.Severity = Medium
		}
		if c.Answer {
			return a
		}
		return j.attemptLocked(&c, a)
	case r.Event == flow.NewConnection && !c.Known && c.Outcome() == policy.Allow && !c.allowed():
		return j.attemptLocked(&c, j.finish(newEdge(&c)))
	case r.Event == flow.NewConnection && c.NewHost && c.Outcome() == policy.Allow:
		return j.finish(newDestination(&c))
	case r.Event == flow.NewConnection && c.Outcome() == policy.Allow: // else the other end tells
		j.succeedLocked(&c)
	}
	return nil
}

// isOutage reports whether a denial cuts traffic that used to work. A Deny rule with a severity is a
// deliberate cut, so it keeps that severity.
func (c *Case) isOutage() bool {
	_, side := denyingSide(c)
	deliberate := side.Rule != "" && side.Severity != ""
	return (!c.Worked.IsZero() || c.Elsewhere) && !deliberate
}

// allowed says that somebody wrote down, or it is built in, that this may be: a policy isolates one of the ends
// and both let it pass.
func (c *Case) allowed() bool {
	d := c.Decision
	if c.Client.Kind == identity.Node || c.Server.Kind == identity.Resolver {
		return d.Verdict == policy.Allow
	}
	return d.Verdict == policy.Allow && (d.Egress.Isolated || d.Egress.Rule != "" || d.Ingress.Isolated || d.Ingress.Rule != "")
}

// Outcome is what becomes of the connection: the stricter end wins, and what the kernel did counts.
// Only what it says Allow of may teach a baseline: the end that reported may have let out what the
// other end will stop.
func (c *Case) Outcome() policy.Verdict {
	return min(c.Record.Verdict, c.Decision.Egress.Under(c.ClientMode), c.Decision.Ingress.Under(c.ServerMode))
}

func (j *Judge) finish(a Alert) *Alert {
	a.Node, a.Count = j.Node, max(a.Count, 1)
	a.Reason = quote.Text(a.Reason) // names and labels are others' words
	if a.Time.IsZero() {
		a.Time = a.Last
	}
	return &a
}

func (j *Judge) defaultsLocked() {
	if j.Now == nil {
		j.Now = time.Now
	}
	if j.Window <= 0 {
		j.Window = 24 * time.Hour
	}
	if j.Clients <= 0 {
		j.Clients = 4096
	}
	if j.Addresses <= 0 {
		j.Addresses = 256
	}
	j.Scan.defaults()
	if j.suspects == nil {
		j.suspects, j.elsewhere = make(map[suspectKey]*suspect), make(map[string]map[string]sighted)
	}
}
