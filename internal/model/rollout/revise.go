package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// comparison is an active policy of a service beside the one that would be generated now.
type comparison struct {
	key      policy.Key
	live     *policy.Policy // as the native kind
	text     string         // the YAML of live
	proposed []reasons.Permission
	rules    []api.ProposedRule // the reasons for proposed
	stored   reasons.Table      // the same, as a policy stores them
}

// decideRevision handles the questions about a service that has active policies. The user has already chosen those
// policies, so the generator's questions are raised only if the user agrees to narrow them. If there is a new answer, the
// next step of the service is a revision.
func (r *Run) decideRevision(ctx context.Context, s *Service) error {
	if s.Next == Update || r.isNarrowed(s.Name) { // narrowing applies the answers itself
		return nil
	}
	if err := r.raiseProxy(ctx, s.Name); err != nil {
		return err
	}
	docs, err := r.revisions(ctx, s.Name)
	if len(docs) > 0 {
		s.Next = Revise
	}
	return err
}

// raiseProxy raises the question whether a service is a proxy, if it is open. Unlike other questions, it matters even if
// the policy allows all current traffic, because a proxy's call to the backend of a new route would be denied.
func (r *Run) raiseProxy(ctx context.Context, service string) error {
	questions, err := r.QuestionsOf(ctx, service)
	for _, q := range questions {
		if q.Open() && strings.HasPrefix(q.ID, proposal.Proxy+":") {
			r.Raise(q)
		}
	}
	return err
}

// revisable returns the own policies of a service, followed by the separate ones that the writer added for it.
func (f *Facts) revisable(service string) []ActivePolicy {
	own := f.Own(service)
	if len(own) == 0 {
		return nil
	}
	return append(own, f.selecting(service, func(p ActivePolicy) bool {
		if p.wide || p.Shadow() || len(p.Types) > 0 {
			return false
		}
		parsed := ParseOne(p.YAML)
		return parsed != nil && parsed.Annotations[policytext.SeparateAnnotation] != ""
	})...)
}

// recorded returns the answers in the active policies of a service.
func (r *Run) recorded(service string) proposal.Answers {
	var list []*policy.Policy
	for _, p := range r.Facts.revisable(service) {
		if parsed := ParseOne(p.YAML); parsed != nil {
			list = append(list, parsed)
		}
	}
	return proposal.Recorded(list...).Of(service)
}

// compare returns the comparisons for those active policies of a service that a revision might change.
func (r *Run) compare(ctx context.Context, service string) (out []comparison, err error) {
	if len(r.AllAnswers().Of(service)) == 0 {
		return nil, nil
	}
	for _, p := range r.Facts.revisable(service) {
		c := comparison{live: ParseOne(p.YAML), text: p.YAML}
		if c.live == nil {
			continue
		}

		// Only the native kind can express every answer exactly. The writer decides where its rules go.
		c.key = p.Key()
		c.live.Kind = policy.KindPolicy
		if c.text, err = policytext.Rewrite(c.text, *c.live); err != nil {
			return nil, err
		}

		docs, err := r.generate(ctx, service)
		if err != nil || len(docs) == 0 { // without evidence, there is nothing to narrow it to
			return nil, err
		}
		if fresh := ParseOne(docs[0].Text); fresh != nil {
			c.proposed = folder.Permissions(fresh)
			c.rules = docs[0].Rules
			c.stored = reasons.Of(fresh)
			out = append(out, c)
		}
	}
	return out, nil
}

// wide returns the permissions of the active policy that are wider than the evidence: they have a broad peer, and the
// generated policy lacks them. Directions that the generated policy leaves open are ignored.
func (c *comparison) wide() (out []reasons.Permission) {
	for _, x := range folder.Permissions(c.live) {
		leftOpen := func(r api.ProposedRule) bool {
			return r.Reason == api.ReasonOpen && r.Direction == x.Direction.String()
		}
		if isBroad(x.Peer) && !x.In(c.proposed) && !slices.ContainsFunc(c.rules, leftOpen) {
			out = append(out, x)
		}
	}
	return out
}

// revisions returns the active policies of a service, edited for the answers that they do not record yet.
func (r *Run) revisions(ctx context.Context, service string) (docs []Document, err error) {
	list, err := r.compare(ctx, service)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	questions, err := r.QuestionsOf(ctx, service)
	if err != nil {
		return nil, err
	}
	recorded := r.recorded(service)
	var newlyAnswered []api.Question
	answers := proposal.Answers{} // the answers to record in the policies
	for _, q := range questions {
		if q.Answer != "" && q.Answer != recorded[q.ID] {
			newlyAnswered = append(newlyAnswered, q)
			answers[q.ID] = q.Answer
		}
	}
	for _, c := range list {
		revision := c.revision(newlyAnswered)
		keepsAnswers := !c.live.Spec.NoIsolation || c.live.Annotations[proposal.Annotation] != ""
		if len(answers) > 0 && keepsAnswers {
			all := proposal.Recorded(c.live)
			maps.Copy(all, answers)
			revision.Annotations = map[string]string{proposal.Annotation: all.AnnotationValue(c.live.Namespace)}
		}
		if len(revision.Remove)+len(revision.Add)+len(revision.Annotations) == 0 {
			continue
		}
		text, err := revision.Apply(c.text)
		if err != nil {
			return nil, fmt.Errorf("revise the policy of %s: %w", service, err)
		}
		docs = append(docs, Document{
			Key:     c.key,
			Text:    text,
			Edit:    &api.PolicyText{PolicyName: api.PolicyName(c.key), Before: c.text, After: text},
			Rules:   c.reasons(revision.Add),
			Removes: permissionTexts(service, revision.Remove),
		})
	}
	return docs, nil
}

// revision returns the edit of the active policy for newly answered questions.
//
// It removes the wide permissions on the ports of those questions. It also
// removes the permissions for outside clients that an answer denies. It then adds the generated permissions on the ports
// of the questions and of the removed permissions.
func (c *comparison) revision(answered []api.Question) folder.Revision {
	out := folder.Revision{Key: c.live.Key(), Reasons: c.stored}
	live := folder.Permissions(c.live)
	wide := c.wide()
	for _, x := range live {
		about := func(q api.Question) bool { return isAbout(q, x) }
		isWide := x.In(wide) && slices.ContainsFunc(answered, about)
		refuses := func(q api.Question) bool { return Denies(q) && about(q) }
		isRefused := isOutside(x.Peer) && !x.In(c.proposed) && slices.ContainsFunc(answered, refuses)
		if isWide || isRefused {
			out.Remove = append(out.Remove, x)
		}
	}
	for _, x := range c.proposed {
		replaces := func(removed reasons.Permission) bool {
			return removed.Direction == x.Direction && overlap(removed.Port, x.Port)
		}
		about := func(q api.Question) bool { return isAbout(q, x) || c.implements(q, x) }
		needed := slices.ContainsFunc(out.Remove, replaces) || slices.ContainsFunc(answered, about)
		if needed && c.live.Isolates(x.Direction) && !x.In(live) {
			out.Add = append(out.Add, x)
		}
	}
	return out
}

// implements reports whether a permission has a port of the rules for an answer. Those can cover more ports than the
// question names, such as a short range.
func (c *comparison) implements(q api.Question, x reasons.Permission) bool {
	return x.Port != nil && slices.ContainsFunc(c.rules, func(r api.ProposedRule) bool {
		return r.Question == q.ID && r.Direction == x.Direction.String() && slices.Contains(r.Ports, PortText(x.Port))
	})
}

// reasons returns the proposed rules for the directions and ports of added permissions.
func (c *comparison) reasons(added []reasons.Permission) (out []api.ProposedRule) {
	for _, r := range c.rules {
		if r.Peer != "" && slices.ContainsFunc(added, func(x reasons.Permission) bool { return explains(r, x) }) {
			out = append(out, r)
		}
	}
	return out
}

// explains reports whether a proposed rule has the direction and the port of a permission. Only single ports are compared.
func explains(r api.ProposedRule, x reasons.Permission) bool {
	if x.Direction.String() != r.Direction {
		return false
	}
	singlePort := x.Port != nil && x.Port.Port != nil && x.Port.EndPort == nil
	return !singlePort || len(r.Ports) == 0 || slices.Contains(r.Ports, PortText(x.Port))
}

// isOutside reports whether a peer names clients that are not workloads.
func isOutside(p *policy.Peer) bool {
	return p != nil && (p.Kind() == policy.PeerIPBlock || p.Kind() == policy.PeerNetwork || p.Kind() == policy.PeerNodes)
}

// isAbout reports whether a permission has the direction and the port of a question or of its evidence.
func isAbout(q api.Question, x reasons.Permission) bool {
	if q.Direction != x.Direction.String() {
		return false
	}
	if x.Port == nil { // this also matches a proxy without backends, whose question has no evidence
		return true
	}
	first, last := numbers(x.Port)
	return slices.ContainsFunc(slices.Concat(q.Evidence, namedPorts(q)), func(c api.Connection) bool {
		return ProtocolOf(x.Port) == c.Protocol && first <= int32(c.Port) && int32(c.Port) <= last
	})
}

// namedPorts returns the ports that the ID of a question stands for. A port without traffic has no evidence.
func namedPorts(q api.Question) []api.Connection {
	kind, port, _ := strings.Cut(q.ID, ":"+q.Service+":")
	protocol, digits, _ := strings.Cut(port, "/")
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return nil
	}
	out := []api.Connection{{Protocol: protocol, Port: uint16(number)}}
	if kind == "shared" && port == "UDP/53" { // a resolver
		out = append(out, api.Connection{Protocol: "TCP", Port: uint16(number)})
	}
	return out
}

// isBroad reports whether a peer stands for a whole class of workloads or addresses.
func isBroad(p *policy.Peer) bool {
	switch {
	case p == nil || p.Network == policy.NetworkWorld || p.Network == policy.NetworkCluster:
		return true
	case p.IPBlock != nil:
		return strings.HasSuffix(p.IPBlock.CIDR, "/0")
	}
	s := p.PodSelector
	return p.Kind() == policy.PeerPods && (s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0)
}

func permissionTexts(service string, list []reasons.Permission) (out []string) {
	for _, x := range list {
		out = append(out, exposure.Describe(service, x))
	}
	return out
}
