package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Measure asks for the exposure of the run's services. Without it, a run calls nothing closed and offers no narrowing.
func (r *Run) Measure(ctx context.Context) error {
	request := api.ExposureRequest{Namespace: r.Opts.Namespace, Policies: true}
	// The choice to narrow replaces an earlier one to keep.
	request.Answers = maps.Clone(r.Opts.Answers)
	maps.DeleteFunc(request.Answers, func(_, choice string) bool { return choice != narrowChoice && choice != removeChoice })
	if r.Opts.Idle > 0 {
		request.Idle = r.Opts.Idle.String()
	}
	for _, m := range r.Facts.Modes {
		if r.Opts.Namespace == "" && !r.Opts.All && r.Opts.Selects(m.Service) {
			request.Services = append(request.Services, m.Service)
		}
	}

	x, err := r.Advisor.Exposure(ctx, request)
	if api.HasCode(err, api.NotFound) {
		r.Report.Notef("exposure was not measured, because the daemons are older than this program")
		return nil
	}
	if err != nil {
		return err
	}

	r.exposure = x
	r.exposures = map[string]*api.ServiceExposure{}
	for i, s := range x.Services {
		r.exposures[s.Service] = &x.Services[i]
	}
	r.Report.Pairs = &x.Pairs
	return nil
}

// NoteExposure adds the latest measurement to the report.
func (r *Run) NoteExposure(ctx context.Context) {
	var measured []api.ServiceExposure
	for _, s := range r.Report.Services {
		x := r.exposures[s.Name]
		if x == nil {
			continue
		}
		s.Excess = x.Excess
		measured = append(measured, *x)
		if s.Protected() && x.Ingress.Open && x.Egress.Open && x.Excess > 0 && !r.Facts.isInTrial(s.Name) {
			see := r.Facts.Suggest(advice.Inspect, command.Exposure().In(r.Facts.applicationOf(s.Name)))
			s.Blockers = append(s.Blockers, because(Sayf("its policies deny nothing; see: %s", see.unlisted())))
		}
	}
	for _, limit := range exposure.ServiceLimits(measured, r.Facts.Words.Name) {
		r.Report.Remarkf(r.Report.Names(), "%s", terminal.Message(limit))
	}

	// Pruning removes a part that allows nothing else. Wider parts need a change that leaves the rest.
	for _, p := range r.exposure.Policies {
		for _, part := range p.Parts {
			for _, c := range part.Refused {
				if !part.OnlyRefused && !part.Wide && (r.Opts.Selects(c.Client) || r.Opts.Selects(c.Server)) {
					r.noteRefused(ctx, policy.Key(p.PolicyName), c)
				}
			}
		}
	}
}

// noteRefused notes that a policy allows a refused call, with the command that removes it or the reason why none can.
func (r *Run) noteRefused(ctx context.Context, key policy.Key, c api.Connection) {
	if p, err := r.requestPatch(ctx, api.PatchRequest{Deny: true, Calls: []api.Call{{Connection: c}}}); err == nil && len(p.Obstacles) > 0 {
		r.Report.quoteCommands(&p)
		r.Report.Notef("you denied a call, but %s", terminal.Message(p.Obstacles[0]))
		return
	}
	call := command.Call{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}
	r.Report.Notef("%s still allows a call that you denied; to remove it: %s", r.Facts.Words.Policy(key), r.Facts.Deny(call, r.Opts.Out))
}

// grantsNothing reports whether no active rule allows a service more than its implicit permissions in a direction.
func (r *Run) grantsNothing(service string, d policy.Direction) bool {
	x := r.exposures[service]
	if x == nil || len(exposure.Side(x, d).Rules) > 0 {
		return false
	}

	// The exposure of an open direction lists no rules, but they apply once it is isolated.
	allows := func(rule policy.Rule) bool { return rule.Action == policy.ActionAllow }
	hasRules := func(p ActivePolicy) bool { return slices.ContainsFunc(p.parsed.Rules(d), allows) }
	return exposure.Side(x, d).Isolated || !slices.ContainsFunc(r.Facts.revisable(service), hasRules)
}

// withoutFalseClaims removes the directions that a generated policy would close if it were the only one.
func (r *Run) withoutFalseClaims(rules []api.ProposedRule) []api.ProposedRule {
	return slices.DeleteFunc(slices.Clone(rules), func(rule api.ProposedRule) bool {
		closed := func(d policy.Direction) bool { return d.String() == rule.Direction && r.grantsNothing(rule.Service, d) }
		return rule.Basis == api.BasisClosed && !slices.ContainsFunc(directions, closed)
	})
}

// closedDirections returns a proposed rule for each direction in which the active policies of a service, together with
// some new ones, allow nothing.
func (r *Run) closedDirections(service string, added []Document) (out []api.ProposedRule) {
	text := "No rule allows a connection in this direction."
	if r.Facts.Team {
		text = "No rule that your role can read allows a connection in this direction; a rule of the administrators may."
	}
	for _, d := range directions {
		if !r.grantsNothing(service, d) {
			continue
		}
		isolated := exposure.Side(r.exposures[service], d).Isolated
		rules := 0
		for _, doc := range added {
			if p := ParseOne(doc.Text); p != nil {
				isolated = isolated || p.Isolates(d)
				rules += len(p.Rules(d))
			}
		}
		if isolated && rules == 0 {
			out = append(out, api.ProposedRule{
				Service:   service,
				Direction: d.String(),
				Basis:     api.BasisClosed,
				Reason:    "no-rule",
				Text:      text,
			})
		}
	}
	return out
}

// openDirections describes each direction that neither the active policies of a service nor some new ones isolate.
func (r *Run) openDirections(service string, added []Document) (out []string) {
	x := r.exposures[service]
	for _, d := range directions {
		isolates := func(doc Document) bool {
			p := ParseOne(doc.Text)
			return p != nil && p.Isolates(d)
		}
		if x != nil && !exposure.Side(x, d).Isolated && !slices.ContainsFunc(added, isolates) {
			out = append(out, fmt.Sprintf("the calls %s %s stay open, because no policy restricts them", toOrFrom(d.String()), r.Facts.Words.Name(service)))
		}
	}
	return out
}
