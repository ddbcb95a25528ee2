package rollout

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The choices about a published port that decide on all outside clients.
const (
	outsideChoice = "outside"
	nobodyChoice  = "nobody"
)

// RisksOfNobody describes the clients other than outside ones that the answer nobody to a question can block.
func (f *Facts) RisksOfNobody(q api.Question) (risks []string) {
	if len(q.Forwarded) > 0 {
		risks = append(risks, fmt.Sprintf("the answer nobody can also block %s, whose calls to %s go through a node and can have its address",
			List(f.Words.Names(q.Forwarded)), q.Ports))
	}

	var nodes []string
	for _, c := range q.Evidence {
		if isNode(c.Client) {
			nodes = append(nodes, c.Client)
		}
	}
	if q.Ports == "" || len(nodes) == 0 {
		return risks
	}
	callers := []string{"a node itself", "a pod on the host network", "a pod that calls through a proxying load balancer"}
	if f.Team {
		callers = append(callers, "a pod of another namespace")
	}
	unrecorded := "a pod that called while its node's daemon was down"
	if q.Unreported {
		unrecorded = f.podOfMissingNode()
	}
	return append(risks, fmt.Sprintf("the answer nobody can block the calls to %s that arrived from %s; besides outside clients, they can come from %s, or %s",
		q.Ports, List(ordered.Union(nodes)), strings.Join(callers, ", "), unrecorded))
}

// hiddenClients describes the pods for which a node may have forwarded a call to the port of a question.
func (f *Facts) hiddenClients(q api.Question, node string) []string {
	clients := f.Words.Names(q.Forwarded)
	// An older daemon does not set Unreported. The pods of the forwarding node are the most likely clients.
	isMissing := func(m api.MissingNode) bool { return m.Node == node && !m.Idle }
	if q.Unreported || q.Ports != "" && slices.ContainsFunc(f.Graph.Missing, isMissing) {
		clients = append(clients, f.podOfMissingNode())
	}
	return clients
}

// podOfMissingNode describes a pod whose calls no daemon records.
func (f *Facts) podOfMissingNode() string {
	text := "a pod on a node whose daemon does not answer"
	if nodes := (api.Coverage{Missing: f.Graph.Missing}).Gaps(); len(nodes) > 0 { // a team does not know them
		text += " (" + List(nodes) + ")"
	}
	return text
}

// isNode reports whether the client of a call is the server's node or another one.
func isNode(client string) bool {
	_, isOther := identity.NodeName(client)
	return isOther || client == "node"
}

// CheckPublishedPorts gives a reason for each recorded answer about a published port that another rule defeats. now has
// the policies after the steps of the run.
func (r *Run) CheckPublishedPorts(ctx context.Context, now *Facts) error {
	for _, id := range slices.Sorted(maps.Keys(r.Opts.Answers)) {
		subject, choice := proposal.ParseID(id), r.Opts.Answers[id]
		if subject.Kind != proposal.Published || r.pendingAnswers()[id] != "" {
			continue
		}
		q := api.Question{ID: id, Service: subject.Service, Direction: policy.Ingress.String(), Answer: choice}
		if choice != outsideChoice && r.waitsForNarrowing(q) {
			continue
		}
		if now.answers[id] == choice && proposal.Networks(choice) != nil && now.isOpen(q.Service, policy.Ingress) {
			r.Report.Waitf(id, "the answer to %s keeps no client out yet, because no policy isolates its ingress; to change that: %s",
				r.Facts.question(id), r.narrowCommand(q.Service))
		}
		if now.answers[id] == choice && (choice == outsideChoice || choice == nobodyChoice) {
			if err := r.checkVerdict(ctx, now, q, choice == nobodyChoice); err != nil {
				return err
			}
		}
	}
	return nil
}

// waitsForNarrowing gives a reason for each wide rule that admits more outside clients to a port than its answer.
func (r *Run) waitsForNarrowing(q api.Question) (waits bool) {
	for _, x := range r.exposure.Policies {
		p := r.Facts.active(policy.Key(x.PolicyName))
		for i, permission := range permissionsOf(x) {
			if p != nil && slices.Contains(p.Selects, q.Service) && x.Parts[i].Wide && exceedsAnswer(q, permission) {
				waits = true
				r.Report.Waitf(q.ID, "the answer to %s waits until %s is narrowed, which still allows %s",
					r.Facts.question(q.ID), r.Facts.Words.Policy(p.Key()), quote.Text(x.Parts[i].Text))
			}
		}
	}
	return waits
}

func exceedsAnswer(q api.Question, x reasons.Permission) bool {
	if x.Peer != nil && x.Peer.IPBlock != nil {
		block, err := netip.ParsePrefix(x.Peer.IPBlock.CIDR)
		contains := func(network netip.Prefix) bool {
			return network.Bits() <= block.Bits() && network.Contains(block.Addr())
		}
		if err == nil && slices.ContainsFunc(proposal.Networks(q.Answer), contains) {
			return false
		}
	}
	return admitsOutside(q, x)
}

func admitsOutside(q api.Question, x reasons.Permission) bool {
	return (x.Peer == nil || isOutside(x.Peer)) && isAbout(q, x)
}

// checkVerdict asks the writer to allow or deny the port of a question to the world. If that would change a verdict, the
// answer has not had its effect, and the same command is the remedy.
func (r *Run) checkVerdict(ctx context.Context, now *Facts, q api.Question, deny bool) error {
	questions, _ := r.questionsOf(ctx, q.Service) // on an error, nodes may be forwarding the port
	keepsNodes := deny && slices.ContainsFunc(questions, func(o api.Question) bool { return o.ID == q.ID && keepsAddresses(o) })
	defeatsAnswer := func(x api.PermissionChange) bool {
		return isAboutOutsideClients(x) && (!keepsNodes || !x.OtherNodes)
	}

	for _, c := range namedPorts(q) {
		c.Client, c.Server = policy.NetworkWorld, q.Service
		p, err := r.Advisor.Patch(ctx, api.PatchRequest{Deny: deny, Calls: []api.Call{{Connection: c}}}, "")
		if err != nil && !api.HasCode(err, api.NotFound) { // the answer may be for a service that is gone
			return err
		}

		call := api.Edge{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}
		remedy := r.allow(call)
		if deny {
			remedy = r.deny(call)
		}
		switch {
		case len(p.Obstacles) > 0:
			r.Report.Waitf(q.ID, "the answer to %s has no effect yet: %s", r.Facts.question(q.ID), quoted(p.Obstacles[0]))
		case slices.ContainsFunc(p.Effect.Changes, defeatsAnswer):
			r.Report.Waitf(q.ID, "the answer to %s has no effect yet, because %s; to change that: %s",
				r.Facts.question(q.ID), now.opposing(r.Facts.Words, q, deny), remedy)
		}
	}
	return nil
}

// isAboutOutsideClients reports whether a change lasts, and affects the clients that the question about a port asks for. A
// managed API server has an address of the world too, but its calls have rules of their own.
func isAboutOutsideClients(x api.PermissionChange) bool {
	return !x.Temporary && x.Peer != identity.APIServerName
}

// opposing names the rules that admit outside clients to the port of a question, or else those that deny them.
func (f *Facts) opposing(words Words, q api.Question, admitting bool) string {
	var rules []string
	for _, p := range f.selecting(q.Service, func(p ActivePolicy) bool { return p.parsed != nil && !p.Shadow() }) {
		for i, rule := range p.parsed.Rules(policy.Ingress) {
			matches := slices.ContainsFunc(reasons.Split(policy.Ingress, rule), func(x reasons.Permission) bool { return admitsOutside(q, x) })
			if matches && (rule.Action == policy.ActionAllow) == admitting {
				rules = append(rules, fmt.Sprintf("%s ingress[%d]", words.Policy(p.Key()), i))
			}
		}
	}
	switch {
	case len(rules) > 0:
		return "of " + List(rules)
	case admitting:
		return "no policy isolates its ingress"
	}
	return "its rule was removed"
}
