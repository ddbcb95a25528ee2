package alert

import (
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Case is a flow record with the context that is needed to classify it.
type Case struct {
	Record     flow.Record
	Workload   *identity.Workload // the workload whose namespace or guard reported it
	Client     identity.Peer
	Server     identity.Peer
	Names      []string           // DNS names that the client resolved to the server's address
	Backends   []identity.Backend // backends of the server's address, if it is a Service address
	Sighting   flow.Sighting      // the result of Graph.Observe; may be zero for frames
	Decision   policy.Decision
	ClientMode policy.Mode      // mode of the client's service
	ServerMode policy.Mode      // mode of the server's service
	Known      bool             // the edge is in every locked baseline that applies; see flow.Baseline.Knows
	Baseline   identity.Service // if Known is false, the service whose baseline lacks the edge
	RunOf      string           // the job of which the client may be a single run

	Answer     bool          // the datagram is a late reply to a request of its receiver
	Elsewhere  bool          // the reply comes from a port or address that received no request
	Expired    string        // recently expired DNS name of the server's address
	NameMissed bool          // the client may have looked up the server's address while no daemon read the responses
	OwnMAC     bool          // for frames: the source MAC is the workload's own
	Configured bool          // for frames: the source address is configured on the workload's interface
	NewHost    bool          // the client may call any host but rarely calls a new one, and the server is a new one
	NodeCall   bool          // an unusual call that only the built-in rule for the node allows
	SharedWith string        // the allowed name whose address let this denied name pass
	Process    *flow.Process // the process that opened the connection; nil if not looked up
	Held       bool          // review holds the call, because that process was not in the image
	Until      string        // the policy or mode change that denied the connection, and the command that undoes it
	Change     string        // that change without the command
	Worked     time.Time     // when the edge was first seen, if earlier connections on it were answered; otherwise zero
	Answered   bool          // the server accepted this connection
	Repeat     bool          // the record only adds to the count of an event that was already reported; it never starts a new alert

	ClientQuarantined bool // a quarantine denies the client's egress: its own, or that of the server
	ServerQuarantined bool // a quarantine denies this client at the server

	ProcessStarted time.Time // when Process started, if it was not in the image and still runs
}

// Judge decides which cases raise an alert. It is safe for concurrent use.
type Judge struct {
	Node      string           // this node's name, which is written into every alert
	Scan      ScanTest         // parameters for port scans
	Lateral   ChainTest        // parameters for lateral movement
	Window    time.Duration    // idle time after which a client is forgotten; default 24 h
	Clients   int              // maximum number of tracked clients; default 4096. Scans by further clients are not detected
	Addresses int              // maximum number of tracked clients that are outside addresses; default 256
	Now       func() time.Time // default time.Now
	// Listens reports whether a workload listens on a port. If it is nil, every port counts as open.
	Listens func(*identity.Workload, identity.Protocol, uint16) bool

	Ports    int           // Deprecated: use Scan.
	Hold     time.Duration // Deprecated: use Folder.Settle.
	LongHold time.Duration // Deprecated: use Folder.Settle.
	Attempts int           // Deprecated: attempts are limited per client.

	mu       sync.Mutex
	suspects map[suspectKey]*suspect
	sweeps   map[string]*sweep        // by workload ID
	ended    map[suspectKey]*attempts // the latest acknowledged scan of each client
	world    int                      // number of suspects that are outside addresses
	reached  map[string]*arrival      // the latest suspicious connection to each workload, by workload ID

	remoteScans map[string]map[string]remoteEvidence // scan evidence from other nodes, by client and node; see [Judge.Hear]

	isAcknowledged func(scan *Alert) bool // set by [NewDispatcher]
}

// Judge returns the alert for a case, or nil. In order of precedence, these raise one:
//   - a frame that the guard dropped;
//   - a connection that policy denies, even if mode alert let it through;
//   - a new connection that a locked baseline lacks, unless the other end denies it, or a policy allows it and its
//     program is the image's;
//   - any other connection of a program that was not in the image;
//   - a new outside host of a service that rarely calls one.
//
// Attempts at many closed or denied ports become a port-scan alert instead.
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
	case c.SharedWith != "":
		return j.finish(sharedAddress(&c))
	case r.Stopped():
		a := j.finish(denied(&c))
		if a.Severity == Low && a.Verdict == policy.Deny && c.isOutage() {
			a.Severity = Medium
		}
		if c.Answer { // a late reply is not a connection attempt, so it is no evidence of a scan
			return a
		}
		if scan := j.repeatedScanLocked(&c, a); scan != nil {
			return scan
		}
		if sweep := j.sweepLocked(&c, a); sweep != nil {
			return sweep
		}
		return j.attemptLocked(&c, a)
	case r.Event != flow.NewConnection:
		return nil
	case c.Outcome() != policy.Allow:
		if isForeign(c.Process) && r.Direction == policy.Egress { // the server's node may not see the program
			return j.finish(denied(&c))
		}
		return nil // the end that denies the connection reports it
	case !c.Known && (!c.allowed() || isForeign(c.Process)):
		a := j.finish(newEdge(&c))
		if scan := j.repeatedScanLocked(&c, a); scan != nil {
			return scan
		}
		return j.attemptLocked(&c, a)
	case isForeign(c.Process):
		return j.finish(foreignCall(&c))
	case c.NodeCall:
		return j.finish(nodeCall(&c))
	case c.NewHost:
		return j.finish(newDestination(&c))
	}
	j.succeedLocked(&c)
	return nil
}

// isOutage reports whether a denial blocks traffic that used to work. A Deny rule that sets a
// severity blocks traffic on purpose, so its denials are not outages.
func (c *Case) isOutage() bool {
	_, side := denyingSide(c)
	deliberate := side.Rule != "" && side.Severity != ""
	usedToWork := !c.Worked.IsZero() || c.Elsewhere
	return usedToWork && !deliberate
}

// allowed reports whether a connection is allowed explicitly: by a built-in rule, or by the policies of at least one
// end.
func (c *Case) allowed() bool {
	d := c.Decision
	if c.Client.Kind == identity.Node || c.Server.Kind == identity.Resolver {
		return d.Verdict == policy.Allow
	}
	egressCovered := d.Egress.Isolated || d.Egress.Rule != ""
	ingressCovered := d.Ingress.Isolated || d.Ingress.Rule != ""
	return d.Verdict == policy.Allow && (egressCovered || ingressCovered)
}

// Outcome returns the strictest of the kernel's verdict and those of both ends. A baseline may learn the connection
// only if the outcome is Allow, because the reporting end may have allowed a connection that the other end denies.
func (c *Case) Outcome() policy.Verdict {
	return min(c.Record.Verdict, c.Decision.Egress.Under(c.ClientMode), c.Decision.Ingress.Under(c.ServerMode))
}

// finish sets the node, count and time of an alert, and sanitizes its reason.
func (j *Judge) finish(a Alert) *Alert {
	a.Node = j.Node
	a.Count = max(a.Count, 1)
	a.Reason = quote.Text(a.Reason) // names and labels are untrusted
	if a.Time.IsZero() {
		a.Time = a.Last
	}
	return &a
}

// setDefault replaces a setting that is not positive by its default.
func setDefault[T int | float64 | time.Duration](setting *T, value T) {
	if *setting <= 0 {
		*setting = value
	}
}

func (j *Judge) defaultsLocked() {
	if j.Now == nil {
		j.Now = time.Now
	}
	setDefault(&j.Window, 24*time.Hour)
	setDefault(&j.Clients, 4096)
	setDefault(&j.Addresses, 256)
	j.Scan.defaults()
	if j.suspects == nil {
		j.suspects = make(map[suspectKey]*suspect)
		j.sweeps = make(map[string]*sweep)
		j.ended = make(map[suspectKey]*attempts)
		j.remoteScans = make(map[string]map[string]remoteEvidence)
	}
}
