package release

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/allow"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Report is the result of a check.
type Report struct {
	Workloads int       `json:"workloads"` // in the release
	Skipped   int       `json:"skipped"`   // objects of other kinds
	Denied    []Denial  `json:"denied"`
	Lost      []Finding `json:"lost"`   // workloads that their policy no longer selects
	Open      []Finding `json:"open"`   // workloads that no policy isolates
	Closed    []Finding `json:"closed"` // workloads that only the policy of their whole namespace selects
	Notes     []string  `json:"notes,omitempty"`

	edits    []allow.Edit
	policies map[policy.Key]*policy.Policy
}

// Denial is a call that the release needs and that policies deny.
type Denial struct {
	api.Dependency
	Obstacle string `json:"obstacle,omitempty"` // why no rule can be written
}

// Finding is about the policies of one service.
type Finding struct {
	Service string `json:"service"`
	Reason  string `json:"reason"`
}

// Fails reports whether the release would break a call or take a policy from a workload.
func (r *Report) Fails() bool { return len(r.Denied)+len(r.Lost) > 0 }

// Fixable reports whether [Report.Write] has rules to write.
func (r *Report) Fixable() bool { return len(r.edits) > 0 }

// Options adjust a check.
type Options struct {
	Only bool   // the policies of the release replace all others
	Dir  string // the directory for [Report.Write], if any
}

// checker is one call of [Check].
type checker struct {
	world         *World
	before, after *state
	deployed      []identity.Service // sorted as in the manifests
	planner       allow.Planner
	report        *Report
	reported      map[api.Dependency]bool
}

// Check evaluates a release in a world.
func Check(m *Manifests, w *World, o Options) (*Report, error) {
	now := w.content()
	release, err := m.deployed(w)
	if err != nil {
		return nil, err
	}
	next := now.with(release)
	if o.Only {
		next.policies = release.policies
	}
	c := &checker{world: w, report: newReport(m, w), reported: map[api.Dependency]bool{}}
	if c.before, err = newState(now); err != nil {
		return nil, err
	}
	if c.after, err = newState(next); err != nil {
		return nil, err
	}
	// A policy that comes with the release can be edited only if its file is in the output directory. An edit of a copy
	// would be undone by the next release.
	isFixed := func(p *policy.Policy) bool {
		rendered := slices.ContainsFunc(release.policies, func(own policy.Policy) bool { return own.Key() == p.Key() })
		return rendered && fileIn(o.Dir, p) == ""
	}
	c.planner = allow.Planner{Set: c.after.set, View: c.after.view, Fixed: isFixed}
	for _, p := range c.after.set.Policies() {
		c.report.policies[p.Key()] = p
	}
	for _, workload := range lastOfEach(release.workloads, func(w identity.Workload) any { return w.Service }) {
		c.deployed = append(c.deployed, workload.Service)
		c.checkPolicies(workload.Service)
	}
	c.report.Workloads = len(c.deployed)
	c.checkDeclared(m, now, next)
	c.checkObserved()
	c.report.Notes = lastOfEach(c.report.Notes, func(note string) any { return note }) // removes duplicates
	return c.report, nil
}

func newReport(m *Manifests, w *World) *Report {
	r := &Report{
		Denied: []Denial{}, Lost: []Finding{}, Open: []Finding{}, Closed: []Finding{},
		Notes: slices.Clone(w.notes), policies: map[policy.Key]*policy.Policy{},
	}
	for _, kind := range m.Inventory.Unread {
		r.Skipped += kind.Count
	}
	return r
}

// checkPolicies compares the policies that select a service before and after the release.
func (c *checker) checkPolicies(service identity.Service) {
	var old *identity.Workload
	if list := c.before.workloads[service]; len(list) > 0 {
		old = list[0]
	}
	for _, w := range c.after.workloads[service] {
		var lost, open, closed []string
		for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
			switch {
			case w.HostNetwork || len(c.after.own(w, d)) > 0: // it needs no policy, or has one
			case len(c.before.own(old, d)) > 0:
				lost = append(lost, c.before.own(old, d)[0].Key().String())
			case old != nil && !strings.HasPrefix(old.ID, standInPrefix): // it had no policy before the release either
			case len(c.after.set.Selecting(w, d)) == 0:
				open = append(open, d.String())
			default:
				closed = append(closed, d.String())
			}
		}
		addFinding(&c.report.Lost, service, lost,
			"%s no longer selects it; keep its labels, or add a copy of the policy that selects the new ones")
		addFinding(&c.report.Open, service, open, "no policy isolates its %s")
		addFinding(&c.report.Closed, service, closed, "it has no policy of its own, so its namespace's policies restrict its %s")
	}
}

// addFinding adds a finding whose reason has names in place of the %s of format. It adds none without names, and no duplicate.
func addFinding(to *[]Finding, service identity.Service, names []string, format string) {
	if len(names) == 0 {
		return
	}
	reason := fmt.Sprintf(format, strings.Join(slices.Compact(names), " and "))
	finding := Finding{Service: service.String(), Reason: reason}
	if !slices.Contains(*to, finding) {
		*to = append(*to, finding)
	}
}

// checkDeclared checks the calls that the manifests declare, except those that were already declared and denied.
func (c *checker) checkDeclared(m *Manifests, now, next content) {
	for _, d := range c.before.references(now.pods) {
		for _, port := range d.ports {
			if !c.before.allows(d.call(port)) {
				c.reported[rowOf(d.call(port))] = true // keeps deny from reporting it
			}
		}
	}
	list := c.after.references(next.pods)
	for i := range m.projects {
		p := &m.projects[i]
		list = append(list, c.after.dependsOn(p, c.world.namespaceOf(p.Name), list)...)
	}
	for _, d := range list {
		if !slices.ContainsFunc(d.ports, func(p identity.ContainerPort) bool { return c.world.unneeded[rowOf(d.call(p))] }) {
			c.check(d)
		}
	}
	routed, notes := c.after.routed(c.world, m.routes)
	c.report.Notes = append(c.report.Notes, notes...)
	for _, d := range routed {
		c.check(d)
	}
}

// checkObserved checks whether the workloads' new labels break recorded calls. It considers only the calls that the
// policies after the release would allow with the old labels.
func (c *checker) checkObserved() {
	for _, e := range c.world.observed {
		client, _ := identity.ParseService(e.Client)
		server, _ := identity.ParseService(e.Server)
		protocol, err := identity.ParseProtocol(e.Protocol)
		inRelease := slices.Contains(c.deployed, client) || slices.Contains(c.deployed, server)
		if err != nil || e.Count == 0 || !inRelease {
			continue
		}
		port := identity.ContainerPort{Protocol: protocol, Port: e.Port}
		old, existed := c.before.between(client, server, port)
		next, exists := c.after.between(client, server, port)
		if existed && exists && e.Verdict != api.VerdictHeld && c.after.allows(old.call(port)) {
			c.check(next)
		}
	}
}

// between returns an observed dependency, if both of its ends are known.
func (s *state) between(client, server identity.Service, port identity.ContainerPort) (dependency, bool) {
	clients := s.workloads[client]
	servers := s.workloads[server]
	if len(clients) == 0 || len(servers) == 0 {
		return dependency{}, false
	}
	ports := []identity.ContainerPort{port}
	return dependency{client: clients[0], server: servers[0], ports: ports, reason: "This call was observed."}, true
}

// check reports a dependency that is allowed on none of its ports, and plans its rules.
func (c *checker) check(d dependency) {
	possible := d.ports // any one of these satisfies the dependency, but only d.ports are reported
	if d.morePorts {
		admitted := c.after.portsInRules(d.server, policy.Ingress)
		possible = slices.Concat(d.ports, admitted, c.after.portsInRules(d.client, policy.Egress))
		if len(d.ports) == 0 {
			d.ports = admitted
		}
	}
	if len(d.ports) == 0 {
		d.ports = []identity.ContainerPort{{Protocol: identity.TCP}} // port 0 stands for an unknown port
		possible = append(possible, d.ports...)
	}
	if slices.ContainsFunc(possible, func(p identity.ContainerPort) bool { return c.after.allows(d.call(p)) }) {
		return
	}
	for _, port := range d.ports {
		c.deny(d.call(port), d.reason)
	}
}

// deny reports a call once, and plans the rules that allow it.
func (c *checker) deny(call allow.Call, reason string) {
	denial := Denial{Dependency: rowOf(call)}
	if c.reported[denial.Dependency] {
		return
	}
	c.reported[denial.Dependency] = true
	denial.Reason = reason
	if call.Port == 0 && call.Protocol.HasPorts() {
		denial.Obstacle = "the port is not known; declare it in the field expose of " + call.Server.Labels[serviceLabel]
	} else if edits, err := c.planner.Edits(call, reason); err != nil {
		denial.Obstacle = err.Error()
	} else {
		c.report.edits = append(c.report.edits, edits...)
	}
	c.report.Denied = append(c.report.Denied, denial)
}

func rowOf(c allow.Call) api.Dependency {
	return api.Dependency{
		Client:   c.Client.Service.String(),
		Server:   c.Server.Service.String(),
		Protocol: c.Protocol.String(),
		Port:     c.Port,
	}
}
