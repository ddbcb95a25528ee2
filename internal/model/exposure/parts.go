package exposure

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// UnseenUse is how long after its last record a call may go on without another. The kernel logs a call once a minute, and
// a UDP flow bypasses the counters for 30 seconds at a time. The first use is always recorded immediately.
const UnseenUse = 90 * time.Second

// part is one peer and one port of an Allow rule.
type part struct {
	policy    *policy.Policy
	direction policy.Direction
	index     int // of its rule
	position  int // within the rule
	of        int // the number of parts of the rule
	reasons.Permission
	reason reasons.Reason
	alone  *policy.Set // see setOf
}

// partsOf returns the parts of a policy's permanent rules. A rule that expires removes itself.
func (s *survey) partsOf(p *policy.Policy) []*part {
	out, known := s.parts[p]
	if known {
		return out
	}
	table := reasons.Of(p)
	for _, d := range directions {
		for i, r := range p.Rules(d) {
			if r.Action != policy.ActionAllow || !r.Expires.IsZero() {
				continue
			}
			all := reasons.Split(d, r)
			for j, x := range all {
				why := table.Permission(d, x.Peer, x.Port)
				out = append(out, &part{policy: p, direction: d, index: i, position: j, of: len(all), Permission: x, reason: why})
			}
		}
	}
	s.parts[p] = out
	return out
}

// setOf returns a set whose only rule is a part.
func (s *survey) setOf(x *part) *policy.Set {
	if x.alone != nil {
		return x.alone
	}
	rule := policy.Rule{Action: policy.ActionAllow}
	if x.Port != nil {
		rule.Ports = []policy.Port{*x.Port}
	}
	var list []policy.Policy
	if x.Peer != nil {
		rule.Peers = []policy.Peer{*x.Peer}
		if group := s.set.Find(policy.Key{Kind: policy.KindAddressGroup, Name: x.Peer.AddressGroup}); group != nil {
			list = append(list, *group)
		}
	}

	p := policy.Policy{Kind: x.policy.Kind, Namespace: x.policy.Namespace, Name: x.policy.Name, Spec: x.policy.Spec}
	p.Spec.Ingress, p.Spec.Egress = []policy.Rule{rule}, nil
	if x.direction == policy.Egress {
		p.Spec.Ingress, p.Spec.Egress = nil, p.Spec.Ingress
	}

	// A part that is invalid by itself grants nothing here, so it is never offered for removal.
	set, _ := policy.NewSet(append(list, p)...)
	x.alone = cmp.Or(set, &policy.Set{})
	return x.alone
}

// finding is what a part allows at all ends that its policy selects.
type finding struct {
	grants   bool      // more than the implicit permissions
	other    bool      // more than refused connections
	toClass  bool      // it has excess for a whole namespace, the cluster or the world
	toPeers  bool      // it has excess for single services, address blocks or DNS names
	spared   bool      // it serves rare events, so a lack of traffic says nothing
	needed   bool      // the generator would write it
	used     bool      // a connection that was not refused has used it
	last     time.Time // of those connections, or of the decision to accept one
	lastCall time.Time // of those connections
	refused  []api.Connection
	runs     []time.Time // see lastRun, for each job at either end
}

// policyExcess lists the parts that could be narrowed or removed, of the policies that concern the selected services.
func (s *survey) policyExcess(idle time.Duration) (out []api.PolicyExcess) {
	namespaces := map[string]bool{}
	for service := range s.selected {
		namespaces[service.Namespace] = true
	}
	everything := len(s.selected) == len(s.services)

	for _, p := range s.set.Policies() {
		stored, exists := s.State.Policies.ByRef[state.PolicyRefOf(p)]
		if !exists || (p.Namespace != "" && !namespaces[p.Namespace] && !everything) {
			continue
		}
		subjects := s.universe.Selected(p)
		limit := idle
		if p.Namespace == "" && !everything { // other namespaces may use it
			subjects = slices.DeleteFunc(subjects, func(x *effect.Party) bool { return !namespaces[x.Workload.Namespace] })
			limit = 0
		}
		if parts := s.excessParts(p, subjects, limit); len(parts) > 0 {
			out = append(out, api.PolicyExcess{PolicyName: api.PolicyName(p.Key()), YAML: stored.Text, Parts: parts})
		}
	}
	return out
}

func (s *survey) excessParts(p *policy.Policy, subjects []*effect.Party, idle time.Duration) (out []api.ExcessPart) {
	type ruleID struct {
		direction policy.Direction
		index     int
	}
	parts := s.partsOf(p)
	findings := make([]finding, len(parts))
	lastOfRule := map[ruleID]time.Time{}
	for i, x := range parts {
		for _, subject := range subjects {
			findings[i].examine(s.end(subject, x.direction), x)
		}
		x.alone = nil // a set takes kilobytes, and a cluster has a part for each allowed call
		id := ruleID{x.direction, x.index}
		lastOfRule[id] = ordered.Later(lastOfRule[id], findings[i].last)
	}

	for i, x := range parts {
		f := &findings[i]
		row := api.ExcessPart{
			Direction: x.direction.String(), Rule: x.index, Part: x.position, Parts: x.of,
			Wide:        f.toClass || (f.toPeers && f.used),
			Refused:     f.refused,
			OnlyRefused: len(f.refused) > 0 && !f.other && !f.used,
			UnusedSince: s.unusedSince(x, f, lastOfRule[ruleID{x.direction, x.index}], idle),
		}
		if row.Wide || len(row.Refused) > 0 || row.UnusedSince != nil {
			row.Text = Describe(s.universe.Words, subjectText(s.universe.Words, p, subjects), x.Permission)
			out = append(out, row)
		}
	}
	return out
}

// examine adds what a part allows at one end.
func (f *finding) examine(e *end, x *part) {
	e.prepare()
	s := e.survey
	set := s.setOf(x)
	access := s.universe.Access(set, e.subject, e.direction)
	peers := s.universe.Peers(e.subject, e.direction, set)
	if len(granted(access, s.universe.Stranger)) > 0 {
		peers = e.withTraffic(peers)
	}

	for _, peer := range peers {
		if ports := granted(access, peer); len(ports) > 0 {
			f.examinePeer(e, x, peer, ports)
		}
	}
	for _, u := range e.traffic.others {
		if r := e.rulingOn(set, u); r.Allow && r.Policy != nil {
			f.note(u, e.rulingOn(s.set, u).Allow)
		}
	}
}

func (f *finding) examinePeer(e *end, x *part, peer *effect.Party, ports portset.Set) {
	ports = ports.Without(e.implicit.Allowed(peer))
	if len(ports) == 0 {
		return
	}
	// Whoever may create a pod in another namespace can give it any label.
	isClass := e.survey.widthOf(peer) > onePeer || (peer.Kind == effect.Labelled && x.SpansNamespaces())
	f.grants = true
	f.needed = f.needed || len(ports.And(granted(e.generated, peer))) > 0
	f.spared = f.spared || (isClass && e.isKept(x.policy))
	for _, party := range []*effect.Party{e.subject, peer} {
		if e.survey.isJob(party) {
			f.runs = append(f.runs, e.survey.lastRun(party))
		}
	}
	for _, d := range e.decisions {
		f.spared = f.spared || (d.reason.Standby() && len(ports.And(granted(d.access, peer))) > 0)
	}

	notRefused := ports
	for _, u := range e.traffic.byName[peer.Name] {
		if len(ports.And(u.port)) > 0 {
			f.note(u, len(e.allowed(peer).And(u.port)) > 0)
		}
		if u.edge.Refused() {
			notRefused = notRefused.Without(u.port)
		}
	}
	f.other = f.other || len(notRefused) > 0

	// What a Deny rule takes away is not excess. A held or refused call is, but narrowing cannot remove it if a generated
	// rule allows it too.
	for _, share := range e.classify(peer, policy.Ruling{Ports: ports.And(e.allowed(peer)), Policy: x.policy, Index: x.index}) {
		if share.class == api.ClassExcess && len(share.ports.Without(granted(e.generated, peer))) > 0 {
			f.toClass = f.toClass || isClass
			named := peer.IsService() || peer.Kind == effect.Block || peer.Kind == effect.Name
			f.toPeers = f.toPeers || (named && e.subject.IsService())
		}
	}
}

// note records a use of the part. allowed is the verdict of all policies.
func (f *finding) note(u use, allowed bool) {
	e := u.edge
	if !e.Refused() {
		f.used = f.used || !e.Waits()
		f.spared = f.spared || u.declared || e.Protocol == identity.SCTP // nothing shows that an association is still open
		f.lastCall = ordered.Later(f.lastCall, e.Last)
		f.last = ordered.Later(f.last, ordered.Later(e.Last, e.Decision.At))
		return
	}
	c := api.Connection{Client: e.Client.String(), Server: e.Server.String(), Protocol: e.Protocol.String(), Port: e.Port}
	if allowed && !slices.Contains(f.refused, c) {
		f.refused = append(f.refused, c)
	}
}

// isJob reports whether a party runs only from time to time.
func (s *survey) isJob(p *effect.Party) bool {
	if !p.IsService() {
		return false
	}
	e := s.Services.Lookup(p.Workload.Service)
	return e != nil && e.Job
}

// lastRun returns when a job last made a connection. It is zero while the job runs, because it may yet make others.
func (s *survey) lastRun(job *effect.Party) (last time.Time) {
	if job.Kind == effect.Running {
		return last
	}
	for _, uses := range s.trafficOf(job.Workload.Service, policy.Egress).byName {
		for _, u := range uses {
			if u.edge.Passed() > 0 {
				last = ordered.Later(last, u.edge.Last)
			}
		}
	}
	return last
}

// unusedSince returns since when a part is known to be unused, or nil if that is less than idle. An open connection keeps
// its edge current, so a pool counts as use. lastOfRule is the latest use of any part of its rule.
func (s *survey) unusedSince(x *part, f *finding, lastOfRule time.Time, idle time.Duration) *time.Time {
	unknown := idle == 0 || s.Counted == nil || len(s.gaps) > 0 || (f.needed && !f.used)
	if unknown || !f.grants || f.spared {
		return nil
	}
	stats := s.Counted(x.policy.Key())
	if stats == nil || stats.Since.IsZero() || len(stats.Uncounted) > 0 {
		return nil
	}

	// If the kernel has counted connections for the rule that no edge explains, any part may have had them.
	since, lastCall := ordered.Later(stats.Since, f.last), f.lastCall
	for _, r := range stats.Rules {
		if r.Direction == x.direction.String() && r.Index == x.index && r.Last != nil && s.Now.Sub(lastOfRule) >= idle {
			since, lastCall = ordered.Later(since, *r.Last), ordered.Later(lastCall, *r.Last)
		}
	}

	// Time in which a daemon was down is not idle time. It may all have been after the last use.
	idle += max(0, min(time.Duration(stats.UnobservedSeconds*float64(time.Second)), stats.Resumed.Sub(since)))

	// A job has shown that it does without the part only if it ran after the idle time had passed.
	tooEarly := func(at time.Time) bool { return at.Sub(since) < idle }
	mayContinue := s.Now.Sub(lastCall.Add(UnseenUse)) < idle
	if tooEarly(s.Now) || mayContinue || slices.ContainsFunc(f.runs, tooEarly) {
		return nil
	}
	return &since
}
