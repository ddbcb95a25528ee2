package alert

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An intruder who has read the list of Services tries only ports that listen, so the test for closed ports misses it. A
// release adds a few dependencies, not sweepPorts within sweepWindow.
const (
	sweepPorts  = 20
	sweepWindow = 5 * time.Minute
)

// sweep has the recent denied attempts of one workload.
type sweep struct {
	attempts
	targets   map[flow.Key]bool // up to maxTargets; the replicas of a server are one target
	listening int               // the number of targets that listen
	edges     []Edge            // the first targets
	count     uint64
	verdict   policy.Verdict
	events    events
	ends      time.Time
}

// sweepLocked counts a denial, whose alert is a. It returns the alert for the client's sweep, or nil if there is none.
func (j *Judge) sweepLocked(c *Case, a *Alert) *Alert {
	if !c.mayBeSweep() {
		return nil
	}
	s := j.currentSweepLocked(c.Client.Workload.ID)
	if s == nil {
		return nil
	}

	s.add(c)
	s.count += a.Count
	s.verdict = max(s.verdict, a.Verdict)
	s.events = s.events.with(a.events())
	if k := keyOfCase(c); !s.targets[k] && !c.Repeat && len(s.targets) < maxTargets {
		s.targets[k] = true
		if !j.portClosed(c) {
			s.listening++
		}
		if len(s.edges) < maxEdges {
			s.edges = append(s.edges, edgeOf(a))
		}
		if s.listening >= sweepPorts {
			s.ends = j.Now().Add(sweepWindow)
		}
	}
	if s.listening < sweepPorts {
		return nil
	}
	return s.report(j.finish(s.alert(a)))
}

// mayBeSweep reports whether a denial is a call between workloads that never worked. It is no evidence if a rule of
// the client allows it, as those of a scraper or proxy do.
func (c *Case) mayBeSweep() bool {
	betweenWorkloads := c.Client.Kind == identity.Pod && c.Client.Workload != nil && keyOfCase(c).Server.Kind == identity.Pod
	permitted := c.Decision.Egress.Isolated && c.Decision.Egress.Verdict == policy.Allow
	return betweenWorkloads && c.Worked.IsZero() && !permitted
}

// currentSweepLocked returns the attempts of a workload in the current window, or nil if too many are tracked.
func (j *Judge) currentSweepLocked(workload string) *sweep {
	now := j.Now()
	if s := j.sweeps[workload]; s != nil && now.Before(s.ends) {
		return s
	}
	maps.DeleteFunc(j.sweeps, func(_ string, s *sweep) bool { return !now.Before(s.ends) })
	if len(j.sweeps) < j.Clients {
		j.sweeps[workload] = &sweep{targets: map[flow.Key]bool{}, ends: now.Add(sweepWindow)}
	}
	return j.sweeps[workload]
}

// alert describes the sweep. latest is the alert for its last attempt.
func (s *sweep) alert(latest *Alert) Alert {
	services := map[identity.Service]bool{}
	namespaces := map[string]bool{}
	for k := range s.targets {
		services[k.Server.Service] = true
		namespaces[k.Server.Service.Namespace] = true
	}

	a := Alert{
		Kind:     PortScan,
		Severity: High,
		Client:   latest.Client,
		Server:   latest.Server,
		Verdict:  s.verdict,
		Count:    s.count,
		First:    s.edges[0].First,
		Last:     latest.Last,
		Ports:    len(s.targets),
		Details:  &Details{Edges: slices.Clone(s.edges), Sweep: true},
	}
	a.Details.FirstLetThrough, a.Details.LastLetThrough = s.events.letThrough()
	if len(services) > 1 {
		a.Server = Party{Service: severalServers}
	}
	outcome := "all were blocked"
	if s.verdict != policy.Deny {
		outcome = "policy denies them, but some were let through"
	}
	servers := count.Of(len(services), "service", "services") + a.choose(" in "+count.Of(len(namespaces), "namespace", "namespaces"), "")
	a.Reason = fmt.Sprintf("%s tried %d ports of %s that it never used before; %s", a.Client.name(), a.Ports, servers, outcome)
	review := a.Suggest(command.Review(a.Client.service()), advice.Inspect)
	a.Advice = fmt.Sprintf("find out what runs in %s; to list its attempts: %s", a.Client.name(), review)
	return a
}

// QuarantineRequested returns a channel that is signaled when a user requests a quarantine on any node.
func (f *Folder) QuarantineRequested() <-chan struct{} {
	f.lock()
	defer f.mu.Unlock()
	return f.requested
}

func (f *Folder) noteRequestsLocked(d *Details) {
	if slices.ContainsFunc(d.Responses, func(r Response) bool { return !r.QuarantineUntil.IsZero() }) {
		select {
		case f.requested <- struct{}{}:
		default:
		}
	}
}
