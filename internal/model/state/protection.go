package state

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Rules describes the active rules of a workload. Nodes exchange it, so it may only gain fields.
type Rules struct {
	Mode       policy.Mode
	Policies   uint64 // the [Digest] of the policies that they were compiled from
	Lookups    uint64 `json:",omitempty"` // their [LookupsDigest]; 0 from earlier releases
	Quarantine string `json:",omitempty"` // the reason
	Predicate  string `json:",omitempty"` // that reason without its subject; empty from earlier releases
	Problem    string `json:",omitempty"` // why they are not up to date
	Superseded bool   `json:",omitempty"` // the node has received other policies, and is about to apply them

	AwaitsLabels bool `json:",omitempty"` // it is isolated only because it is unidentified, and Quarantine says so
	NoResponse   bool `json:",omitempty"` // it is isolated, and no response of its node asks for that
}

// Quarantined reports whether they are the rules of a quarantine that a user or a response has set.
func (r Rules) Quarantined() bool { return r.Quarantine != "" && !r.AwaitsLabels }

// Report has the rules that a node confirms for its workloads.
type Report struct {
	Workloads map[string]Rules // by namespace/name
	Starting  bool             `json:",omitempty"` // the node is still starting, so Workloads may be incomplete
	Orders    bool             `json:",omitempty"` // the node follows a [QuarantineOrder]; earlier releases do not

	Unchained bool `json:",omitempty"` // new workloads of the node start without rules

	Refuses bool   `json:",omitempty"` // its workloads refuse quarantined peers; those of earlier releases do not
	Refused uint64 `json:",omitempty"` // the [Ordered.Sum] of those peers; 0 while a workload lacks a change of them

	SkipsOrdered bool   `json:",omitempty"` // it ignores a request in an alert that only records such an order; v0.8.0 does not
	Missing      string `json:"-"`          // why the node did not answer
}

// RulesKey returns the key of a workload in a [Report].
func RulesKey(w *identity.Workload) string { return w.Namespace + "/" + w.Name }

// Digest hashes the policies that decide about a workload. It caches the hash of each policy, and is not safe for
// concurrent use.
type Digest map[*policy.Policy]uint64

// Of returns the hash of the policies in set that select a workload, and of their AddressGroups. It is 0 if there are
// none.
func (d Digest) Of(set *policy.Set, w *identity.Workload) (sum uint64) {
	for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
		for _, p := range set.About(w, dir) {
			sum += d.ofPolicy(p)
			for _, r := range p.Rules(dir) {
				for _, peer := range r.Peers {
					if peer.AddressGroup != "" {
						sum += d.ofPolicy(set.Find(policy.Key{Kind: policy.KindAddressGroup, Name: peer.AddressGroup}))
					}
				}
			}
		}
	}
	return sum
}

// DigestsByNamespace hashes the policies of each namespace that has any. The key "" always exists, and has those for the
// whole cluster.
func DigestsByNamespace(set *policy.Set) map[string]uint64 {
	sums, d := map[string]uint64{"": 0}, Digest{}
	for _, p := range set.Policies() {
		sums[p.Namespace] += d.ofPolicy(p)
	}
	return sums
}

// LookupsDigest hashes the names that a workload may look up, because a [Digest] omits a policy that only lists those.
// It is 1 if no policy restricts them.
func LookupsDigest(set *policy.Set, w *identity.Workload) uint64 {
	rules := set.Lookups(w)
	if len(rules.Policies) == 0 {
		return 1
	}
	h := fnv.New64a()
	fmt.Fprint(h, slices.Sorted(maps.Keys(rules.Names)))
	return h.Sum64()
}

// ofPolicy returns the cached hash of a policy. It is 0 for nil, which stands for a missing AddressGroup.
func (d Digest) ofPolicy(p *policy.Policy) uint64 {
	if _, known := d[p]; !known && p != nil {
		h := fnv.New64a()
		fmt.Fprint(h, p.Key(), document(p.Text))
		d[p] = h.Sum64()
	}
	return d[p]
}

// Table has the protection status of workloads. It is not safe for concurrent use.
type Table struct {
	// State is the desired state, adjusted to what the nodes report: it includes the quarantines on other nodes, and a
	// workload without rules denies nothing.
	State *State

	reports  map[string]Report
	noDaemon map[string]string // see NodesWithoutDaemon
	digest   Digest

	forwarding map[string][]identity.KubeService // by namespace; see forwardedPorts
}

// NewTable combines the desired state with the reports of nodes, by name.
func NewTable(desired *State, reports map[string]Report) *Table {
	var missing []api.MissingNode
	for node, report := range reports {
		if report.Missing != "" {
			missing = append(missing, api.MissingNode{Node: node})
		}
	}

	s := desired.WithSilent(missing)
	s.Quarantines = Quarantines{}
	s.withoutRules = map[string]bool{}
	maps.Copy(s.Quarantines, desired.Quarantines)
	t := &Table{State: s, reports: reports, noDaemon: NodesWithoutDaemon(s.View), digest: Digest{}}
	for _, w := range s.View.Workloads {
		if t.whyNoRules(w) != "" {
			s.withoutRules[w.ID] = true
			continue
		}
		rules := reports[NodeOf(s.View, w)].Workloads[RulesKey(w)]
		if rules.Quarantine != "" && !w.Local {
			s.Quarantines[w.ID], _ = quarantineSet(w.Namespace, rules.Quarantine, rules.Predicate) // only the reason varies, so it is valid
		}
	}
	return t
}

// WithSilent returns a state in which the daemons of some nodes do not answer. The state of a [Table] knows that already.
func (s *State) WithSilent(nodes []api.MissingNode) *State {
	out := *s
	out.silentNodes = map[string]bool{}
	for _, n := range nodes {
		out.silentNodes[n.Node] = true
	}
	return &out
}

// NewLocalTable returns a table that gives only the status of the workloads on the node of the view. Unlike NewTable,
// it does not visit the workloads of the cluster.
func NewLocalTable(desired *State, report Report) *Table {
	return &Table{State: desired, reports: map[string]Report{desired.View.Node: report}, digest: Digest{}}
}

// NodeOf returns the name of the node of a workload.
func NodeOf(view *identity.View, w *identity.Workload) string {
	if view.IsHere(w) {
		return view.Node
	}
	return w.Node
}

// ReportOf returns the report of a workload's node, and the rules that it has for the workload. Both may be zero.
func (t *Table) ReportOf(w *identity.Workload) (Report, Rules) {
	report := t.reports[NodeOf(t.State.View, w)]
	return report, report.Workloads[RulesKey(w)]
}

// whyNoRules explains why a workload certainly has no rules, or returns "".
func (t *Table) whyNoRules(w *identity.Workload) string {
	node := NodeOf(t.State.View, w)
	report, queried := t.reports[node]
	_, reported := report.Workloads[RulesKey(w)]
	reportIsComplete := queried && report.Missing == "" && !report.Starting
	switch why := t.noDaemon[node]; {
	case w.HostNetwork:
		return "it shares the network of its node"
	case reported:
		return ""
	case why != "" && !queried:
		return fmt.Sprintf("its node %s %s, so it has no daemon", node, why)
	case reportIsComplete && w.Source == identity.SourceKube && len(w.Addrs) > 0:
		return fmt.Sprintf("the daemon on %s has not attached it; see: bulkhead adopt", node)
	}
	return ""
}

// DesiredMode returns the mode that a workload should have, even if it has no rules.
func (t *Table) DesiredMode(w *identity.Workload) policy.Mode {
	s := *t.State
	s.withoutRules = nil
	return s.ModeOf(identity.Peer{Kind: identity.Pod, Workload: w})
}

// Of returns the protection status of a workload.
func (t *Table) Of(w *identity.Workload) api.Protection {
	if why := t.whyNoRules(w); why != "" {
		return api.Protection{Status: api.ProtectionNone, Reason: why}
	}
	mode := t.DesiredMode(w)
	set := t.State.SetOf(w.ID)
	if why := t.whyUnconfirmed(w, mode, set); why != "" {
		return api.Protection{Status: api.ProtectionUnconfirmed, Reason: why}
	}
	return ProtectionBy(set, mode, w)
}

// ProtectionBy returns the status of a workload whose node has confirmed a set of policies and a mode.
func ProtectionBy(set *policy.Set, mode policy.Mode, w *identity.Workload) api.Protection {
	switch {
	case len(set.About(w, policy.Ingress))+len(set.About(w, policy.Egress)) == 0:
		return api.Protection{Status: api.ProtectionOpen, Reason: "no policy selects it"}
	case !Restricts(set, w):
		return api.Protection{Status: api.ProtectionOpen, Reason: "its policies only allow, and do not isolate it"}
	case mode != policy.Enforce:
		return api.Protection{Status: api.ProtectionOpen, Reason: "mode " + mode.String() + " blocks nothing"}
	}
	return api.Protection{Status: api.ProtectionEnforced}
}

// Restricts reports whether some policy can deny a connection of a workload.
func Restricts(set *policy.Set, w *identity.Workload) bool {
	denies := func(r policy.Rule) bool { return r.Action == policy.ActionDeny }
	for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
		for _, p := range set.About(w, dir) {
			if p.Isolates(dir) || slices.ContainsFunc(p.Rules(dir), denies) {
				return true
			}
		}
	}
	return false
}

// whyUnconfirmed explains why the node of a workload has not confirmed the desired mode and policies, or returns "".
func (t *Table) whyUnconfirmed(w *identity.Workload, mode policy.Mode, set *policy.Set) string {
	node := NodeOf(t.State.View, w)
	report, queried := t.reports[node]
	rules, reported := report.Workloads[RulesKey(w)]
	lacksOrder := t.State.Ordered.Covers(w) && !rules.Quarantined()
	switch {
	case !reported && w.Source == identity.SourceInventory:
		return "it is known only from inventoryDir"
	case !queried:
		return fmt.Sprintf("its node %s is not a member of this cluster", node)
	case report.Missing != "":
		return fmt.Sprintf("no answer from its node %s: %s", node, report.Missing)
	case !reported:
		return fmt.Sprintf("its node %s has not applied its rules yet", node)
	case rules.Problem != "":
		return fmt.Sprintf("on its node %s, %s", node, rules.Problem)
	case lacksOrder && !report.Orders:
		return fmt.Sprintf("its node %s runs an earlier release, which ignores its quarantine; upgrade it", node)
	case lacksOrder:
		return fmt.Sprintf("its node %s has not applied its quarantine yet", node)
	case rules.Mode != mode:
		return fmt.Sprintf("its node %s still applies mode %s", node, rules.Mode)
	case mode == policy.Learn || rules.Quarantine != "": // its policies have no effect
	case rules.Policies != t.digest.Of(set, w):
		return fmt.Sprintf("its node %s applies another version of its policies", node)
	case rules.Lookups != 0 && rules.Lookups != LookupsDigest(set, w):
		return fmt.Sprintf("its node %s applies another list of its allowed lookups", node)
	}
	return ""
}

// Service is the protection of the running workloads of a service.
type Service struct {
	api.Protection     // the weakest status among the workloads
	Unconfirmed    int // workloads that are unconfirmed or have no rules
}

// byWeakness orders the statuses from the strongest to the weakest. The empty one is first, so that any other replaces it.
var byWeakness = []string{"", api.ProtectionEnforced, api.ProtectionOpen, api.ProtectionUnconfirmed, api.ProtectionNone}

// Runs reports whether a workload counts for the protection of its service. A pod that has not started, and one that no
// policy can select, do not.
func Runs(w *identity.Workload) bool {
	started := w.Local || len(w.Addrs) > 0 || w.Source == identity.SourceGossip
	return started && !w.HostNetwork && w.Source != identity.SourceInventory
}

// Counts reports whether a workload [Runs] and is not a pod that is shutting down. The Kubernetes API still lists such
// a pod, as not ready, after its node has detached it.
func (t *Table) Counts(w *identity.Workload) bool {
	if !w.Unready {
		return Runs(w)
	}
	report, queried := t.reports[NodeOf(t.State.View, w)]
	shuttingDown := queried && report.Missing == "" && t.whyNoRules(w) != ""
	return Runs(w) && !shuttingDown
}

// InDoubt reports whether the rules of a workload may differ from its desired mode and policies.
func InDoubt(p api.Protection) bool {
	return p.Status == api.ProtectionUnconfirmed || p.Status == api.ProtectionNone
}

// Services returns the protection of each service that has a running workload.
func (t *Table) Services() map[identity.Service]Service {
	out := map[identity.Service]Service{}
	for _, w := range t.State.View.Workloads {
		if !t.Counts(w) {
			continue
		}
		s := out[w.Service]
		p := t.Of(w)
		if InDoubt(p) {
			s.Unconfirmed++
			p.Reason = w.Name + ": " + p.Reason
		}
		if slices.Index(byWeakness, p.Status) > slices.Index(byWeakness, s.Status) {
			s.Protection = p
		}
		out[w.Service] = s
	}
	return out
}
