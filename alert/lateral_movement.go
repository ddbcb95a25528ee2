package alert

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ChainTest configures the detection of lateral movement: a new client reaches a workload, and soon afterwards that
// workload calls a new server. Causality is inferred from the times.
//
// Source: G. Ho, M. Dhiman, D. Akhawe, V. Paxson, S. Savage, G. Voelker, D. Wagner, Hopper: Modeling and Detecting
// Lateral Movement, USENIX Security 2021.
type ChainTest struct {
	Within time.Duration // maximum time between the two connections; default 30 min
	// Settled is the minimum age of the workload in the middle, because a new version also calls new servers. The
	// default is 10 minutes.
	Settled time.Duration
}

func (t *ChainTest) defaults() {
	setDefault(&t.Within, 30*time.Minute)
	setDefault(&t.Settled, 10*time.Minute)
}

const (
	// maxChain limits the connections of one chain.
	maxChain = 16
	// newEdgeWindow is how long after an edge is first seen its connections still count as new.
	newEdgeWindow = 10 * time.Second
)

// arrival is the latest new connection to a workload.
type arrival struct {
	at   time.Time
	from Party
	path []Edge // the chain of connections from the original client to the workload
}

// Chain returns a lateral-movement alert if the client of alert a was recently the server of
// another suspicious connection. Otherwise it returns nil.
func (j *Judge) Chain(c Case, a *Alert) *Alert {
	if a == nil || !a.isConnection() || !c.mayBeChainStep() {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.Lateral.defaults()
	step := edgeOf(a)
	step.Reason = fmt.Sprintf("%s called %s", a.Client.name(), targetName(step))
	next := &arrival{at: c.Record.Time, from: a.Client, path: []Edge{step}}
	var chain *Alert
	if previous := j.previousStepLocked(&c); previous != nil {
		step.Client = a.Client.Service
		next.from = previous.from
		next.path = append(slices.Clone(previous.path), step)
		chain = j.finish(lateral(next.from, next.path, a))
	}
	if server := c.Server.Workload; server != nil && c.Server.Kind == identity.Pod && a.Verdict != policy.Deny {
		j.reachLocked(server.ID, next)
	}
	return chain
}

// mayBeChainStep reports whether a case is a connection on a new edge that does not involve the node.
func (c *Case) mayBeChainStep() bool {
	if c.Repeat || c.Answer {
		return false
	}
	if c.Client.Kind == identity.Node || c.Server.Kind == identity.Node {
		return false
	}
	return c.Record.Time.Sub(c.Sighting.First) <= newEdgeWindow
}

// previousStepLocked returns the connection to the client of c that may have caused c, or nil.
func (j *Judge) previousStepLocked(c *Case) *arrival {
	client := c.Client.Workload
	if client == nil || c.Client.Kind != identity.Pod {
		return nil
	}
	in := j.reached[client.ID]
	if in == nil || len(in.path) >= maxChain {
		return nil
	}
	delay := c.Record.Time.Sub(in.at)
	clientAge := in.at.Sub(client.Since)
	if delay < 0 || delay > j.Lateral.Within || clientAge < j.Lateral.Settled {
		return nil
	}
	return in
}

// reachLocked records how a workload was reached, and evicts expired records if there are too many.
func (j *Judge) reachLocked(workload string, in *arrival) {
	if len(j.reached) >= j.Clients {
		for id, old := range j.reached {
			if in.at.Sub(old.at) > j.Lateral.Within {
				delete(j.reached, id)
			}
		}
	}
	old := j.reached[workload]
	if old == nil && len(j.reached) >= j.Clients {
		return
	}
	if old != nil && in.at.Sub(old.at) <= j.Lateral.Within && len(old.path) >= len(in.path) {
		return // keep the existing chain: this is probably the other end's report of the same connection
	}
	if j.reached == nil {
		j.reached = map[string]*arrival{}
	}
	j.reached[workload] = in
}

func targetName(e Edge) string { return shownServer(e) + " on " + flow.PortName(e.Protocol, e.Port) }

// lateral returns the alert for a chain. a is the alert for its last connection.
func lateral(from Party, path []Edge, a *Alert) Alert {
	out := Alert{
		Kind:     LateralMovement,
		Severity: High,
		Client:   from,
		Server:   Party{Service: path[0].Server, DisplayName: path[0].DisplayName},
		Protocol: path[0].Protocol,
		Port:     path[0].Port,
		Verdict:  a.Verdict,
		Count:    1,
		First:    path[0].First,
		Last:     a.Last,
		foldKey:  "chain",
		Details:  &Details{Edges: path},
	}
	var steps []string
	for i, e := range path {
		step := e.Reason
		if i > 0 {
			step = fmt.Sprintf("%s later %s", e.First.Sub(path[i-1].First).Round(time.Second), step)
		}
		steps = append(steps, step)
	}
	end := "all of these connections are new and were let through"
	if a.Verdict == policy.Deny {
		end = "all of these connections are new; the last was blocked"
	}
	out.Reason = strings.Join(steps, ", ") + ": " + end
	out.Advice = "find out what runs in " + a.Client.name() + " and what triggered these connections; " +
		"if they belong to a new feature, allow them"
	return out
}
