package flow

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/published"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// askUnvisited asks about the ports that a service publishes, or that an answer names, and that had no outside client.
// A mail server's rarely used port looks the same as a database port that was published by mistake.
func (s *suggester) askUnvisited(svc identity.Service, visited []question) (out []question) {
	declared := s.publishedPorts(svc)
	all := slices.Concat(declared, s.answeredPorts(proposal.Published, svc))
	all = slices.DeleteFunc(all, func(p ports) bool {
		return slices.ContainsFunc(visited, func(q question) bool { return q.port == p || q.span.contains(p) })
	})

	for _, run := range portRuns(all) { // a range, such as that of a media server, is one question under its first port
		first, name := run[0], spanOf(run).String()
		q := question{kind: proposal.Published, port: first, dir: policy.Ingress, published: name}
		q.text = fmt.Sprintf("Who may call %s of %s from outside? No outside client was seen.", name, s.display(svc))
		if slices.Contains(declared, first) {
			q.text += " The port is published, and closes unless you answer outside."
			// A port that has other clients serves a known purpose, so the question does not block its service.
			q.required = !slices.ContainsFunc(s.in[svc], func(e *Edge) bool { return portOf(e) == first })
		}
		public := wider("declared", "The port is open to the outside.")
		needs := []need{{ports: run, reason: public}}
		if s.forwarded[servicePort{svc, first}] {
			needs = append(needs, need{peer: anyNode, ports: run, reason: public})
		}
		q.choices = []choice{
			{name: "outside", effect: onlyOutside(s.words()), needs: needs},
			{name: "addresses", effect: "only the addresses that are seen; so far none"},
			{name: "nobody", effect: "no outside client", replaces: true},
		}
		s.offerNetworks(svc, &q, run)
		out = append(out, q)
	}
	return out
}

func (s *suggester) publishedPorts(svc identity.Service) (out []ports) {
	for _, w := range s.members[svc] {
		// Nomad publishes ports for the calls between its allocations, and chooses other ones at each start.
		if w.Labels["com.hashicorp.nomad.task_group_name"] != "" {
			continue
		}
		for _, p := range published.Ports(w, s.view.Services) {
			out = append(out, ports{p.Protocol, p.Port})
		}
	}
	return out
}
