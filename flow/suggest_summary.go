package flow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// summary describes where the policies are stricter or broader than the observation.
func (s *suggester) summary(list []Suggestion) []string {
	out := slices.Clone(s.Notes)
	if s.Format == Kubernetes && !s.view.NoDNS {
		out = append(out, "Bulkhead allows DNS by default. Other engines need a rule for that: UDP and TCP port 53.")
	}
	out = append(out, decisions(list)...)
	if n := inferredRules(list); n > 0 {
		out = append(out, fmt.Sprintf("Inferred rules, each marked with a comment: %d; --observed-only omits them.", n))
	}
	add := func(format, list string) {
		if list != "" {
			out = append(out, fmt.Sprintf(format, list))
		}
	}
	add("Fragile, allowed by address: %s. If the client uses a name, restart it and generate again.",
		strings.Join(slices.Compact(s.fragile), ", "))
	add("Fragile, clients allowed by address: %s. If they can move, allow their subnet.", firstOf(s.movable))
	add("Check these names; each had only addresses that were in use under another name, so a lookup alone may have added it: %s.",
		strings.Join(s.secondNames(), ", "))
	add("Fragile, the port may change at the server's next start: %s. "+
		"Declare it if it is fixed; otherwise restart the server and generate again.", firstOf(s.unsettled))
	if s.held > 0 {
		out = append(out, fmt.Sprintf("Held for review and not allowed: %d, see bulkhead review.", s.held))
	}
	add("Seen in mode alert and not allowed: %s. To allow one: bulkhead review accept CLIENT SERVER PROTOCOL/PORT.", firstOf(s.alerted))
	out = append(out, s.doubts()...)
	for _, w := range s.without {
		out = append(out, "No policy for "+w+".")
	}
	for _, l := range slices.Compact(s.lost) {
		out = append(out, "Left out, "+l+".")
	}
	if s.Namespace == "" && s.Service == "" {
		out = append(out, s.excess(list))
	}
	for i := range out {
		out[i] = clean(out[i])
	}
	return out
}

// decisions lists the open questions, the rules that are wider than observed, and the closed directions.
func decisions(list []Suggestion) (out []string) {
	var wide []string
	closed := map[string][]string{}
	for _, suggestion := range list {
		for _, q := range suggestion.Questions {
			if q.Open() {
				out = append(out, fmt.Sprintf("Question: %s Only those are allowed until you generate with %s",
					q.Text, proposal.Flag(q)))
			}
		}
		for _, r := range suggestion.Rules {
			if r.Basis == api.BasisClosed {
				closed[r.Direction] = append(closed[r.Direction], fmt.Sprintf("%s (watched %s)", r.Service, r.Watched))
			} else if r.Basis == api.BasisWider && r.Reason != api.ReasonOpen {
				wide = append(wide, "Wider than observed: "+proposal.Line(r))
			}
		}
	}
	out = append(out, wide...)
	if names := ordered.Union(closed[policy.Egress.String()]); len(names) > 0 {
		out = append(out, "Egress closed, never seen to call out: "+strings.Join(names, ", ")+".")
	}
	if names := ordered.Union(closed[policy.Ingress.String()]); len(names) > 0 {
		out = append(out, "Ingress closed, never seen to be called: "+strings.Join(names, ", ")+".")
	}
	return out
}

// firstOf formats the first ten distinct names, in sorted order.
func firstOf(names []string) string {
	return count.List(ordered.Union(names), 10)
}

func inferredRules(list []Suggestion) (n int) {
	for _, suggestion := range list {
		for _, r := range slices.Concat(suggestion.Policy.Spec.Ingress, suggestion.Policy.Spec.Egress) {
			if len(r.Comment) > 0 && strings.HasPrefix(r.Comment[0], simulate.InferredMark) {
				n++
			}
		}
	}
	return n
}

// observedFor returns how long a service was observed, formatted for display.
func (s *suggester) observedFor(svc identity.Service) string {
	var since time.Time
	note := func(t time.Time) {
		if t.IsZero() {
			return
		}
		if since.IsZero() || t.Before(since) {
			since = t
		}
	}
	for _, w := range s.members[svc] {
		if !w.Local && w.Since.Before(s.begun) {
			note(s.begun) // the pod may have started before Bulkhead did on its node
		} else {
			note(w.Since)
		}
	}
	for _, e := range slices.Concat(s.in[svc], s.out[svc]) {
		note(e.First)
	}
	d := max(s.Now.Sub(since), 0)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%dd", d/(24*time.Hour))
}

// maxExcessPairs limits the policy evaluations in excess, so that it takes about a second at most.
const maxExcessPairs = 100_000

// excess describes how many unobserved combinations of client, server and port the policies allow. For comparison, it
// gives the same figure for simple per-namespace policies that admit the namespace's own pods and all namespaces that
// were seen to call it.
func (s *suggester) excess(list []Suggestion) string {
	seen := s.seenCalls()
	targets := s.servedPorts(seen)
	if len(s.members)*len(targets) > maxExcessPairs {
		return fmt.Sprintf("Allowed beyond what was seen: not counted for %d services.", len(s.members))
	}
	var policies []policy.Policy
	for _, suggestion := range list {
		policies = append(policies, *suggestion.Policy)
	}
	set, err := policy.NewSet(policies...)
	if err != nil {
		return "Allowed beyond what was seen: not known, " + err.Error()
	}
	namespaceCalls := map[namespacePair]bool{}
	for call := range seen {
		namespaceCalls[call.namespaces()] = true
	}
	peers := s.samplePeers()
	allowed := 0
	allowedPerNamespace := 0
	for to := range targets {
		server, ok := peers[to.service]
		if !ok || slices.Contains(s.resolverPorts(to.service), to.ports) {
			continue // DNS is open to all
		}
		for svc, client := range peers {
			call := serviceCall{client: svc, to: to}
			if svc == to.service || seen[call] {
				continue
			}
			c := policy.Connection{Client: client, Server: server, Protocol: to.protocol, Port: to.port}
			if set.Evaluate(s.view, c).Verdict == policy.Allow {
				allowed++
			}
			if svc.Namespace == to.service.Namespace || namespaceCalls[call.namespaces()] {
				allowedPerNamespace++
			}
		}
	}
	return fmt.Sprintf("Seen between services: %d edges. Allowed beyond these: %d; one policy for each namespace would allow %d.",
		len(seen), allowed, allowedPerNamespace)
}

// serviceCall is a call from one service to a port of another.
type serviceCall struct {
	client identity.Service
	to     servicePort
}

type namespacePair struct{ client, server string }

func (c serviceCall) namespaces() namespacePair {
	return namespacePair{client: c.client.Namespace, server: c.to.service.Namespace}
}

// seenCalls returns the observed calls between services.
func (s *suggester) seenCalls() map[serviceCall]bool {
	seen := map[serviceCall]bool{}
	for svc, edges := range s.in {
		for _, e := range edges {
			if e.Client.Kind == identity.Pod {
				seen[serviceCall{client: e.Client.Service, to: servicePort{svc, portOf(e)}}] = true
			}
		}
	}
	return seen
}

// servedPorts returns the ports that are called or declared.
func (s *suggester) servedPorts(seen map[serviceCall]bool) map[servicePort]bool {
	served := map[servicePort]bool{}
	for call := range seen {
		served[call.to] = true
	}
	for svc, members := range s.members {
		for _, w := range members {
			for _, p := range w.Ports {
				declared := ports{cmp.Or(p.Protocol, identity.TCP), p.Port}
				served[servicePort{svc, declared}] = true
			}
		}
	}
	return served
}

// samplePeers returns one workload with an address for each service.
func (s *suggester) samplePeers() map[identity.Service]identity.Peer {
	peers := map[identity.Service]identity.Peer{}
	for svc, members := range s.members {
		for _, w := range members {
			if len(w.Addrs) > 0 {
				peers[svc] = identity.Peer{Kind: identity.Pod, Addr: w.Addrs[0], Workload: w}
			}
		}
	}
	return peers
}
