package flow

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// askProxy asks whether a service is a proxy, whose backends change with its routes. If it is, only the proxy's egress is
// widened. A backend with a policy must still admit the proxy, so each team changes only its own policy.
func (s *suggester) askProxy(svc identity.Service) []question {
	sign := s.signOfProxy(svc)
	if sign == "" {
		return nil
	}
	const effect = "every workload that admits it, on all ports; workloads without a policy admit it too"
	backends := need{peer: everyPod, reason: wider(proposal.Proxy, "It is a proxy, so it may call "+effect+".")}
	return []question{{
		kind:  proposal.Proxy,
		dir:   policy.Egress,
		text:  fmt.Sprintf("Is %s a proxy that may call future backends? %s Until you answer, new backends will be denied.", s.display(svc), sign),
		edges: filter(s.out[svc], s.isPodCall),
		choices: []choice{
			{name: "observed", effect: "only its present backends; each new one needs a change of its policy"},
			{name: "all", effect: effect, replaces: true, needs: []need{backends}},
		},
	}}
}

// signOfProxy returns a sentence with the reason to ask whether a service is a proxy, or "" if there is none. An answer
// also counts as a reason, so that the user can declare any service a proxy.
func (s *suggester) signOfProxy(svc identity.Service) string {
	if parents := s.RouteParents[svc]; len(parents) > 0 {
		return "It serves the routes of " + count.List(parents, 3) + "."
	}
	published := slices.ContainsFunc(s.in[svc], s.isPublished)
	for _, e := range s.out[svc] {
		if published && s.isPodCall(e) && !s.sameApplication(svc, e.Server.Service) {
			return fmt.Sprintf("It has outside clients, and calls %s of another application.", s.display(e.Server.Service))
		}
	}
	if s.isAnswered(proposal.Proxy, svc) {
		return "Only an answer names it as one."
	}
	return ""
}

// sameApplication reports whether two services share their namespace and their Compose project.
func (s *suggester) sameApplication(a, b identity.Service) bool {
	return a.Namespace == b.Namespace && directory.ProjectOf(s.view, a) == directory.ProjectOf(s.view, b)
}
