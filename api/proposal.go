package api

import (
	"context"
	"net/http"
)

// PathProposal generates policies with the reason for each rule. POST takes a [ProposalRequest] and returns a [Proposal].
// It changes nothing.
const PathProposal = "/v1/proposal"

// ProposalRequest selects the services of a proposal, and answers its questions.
type ProposalRequest struct {
	Namespace    string `json:"namespace,omitempty"`    // empty: all
	Service      string `json:"service,omitempty"`      // namespace/name; empty: all
	Format       string `json:"format,omitempty"`       // native, which is the default, or kubernetes
	OpenSilent   bool   `json:"openSilent,omitempty"`   // do not isolate a direction in which no connection was observed
	ObservedOnly bool   `json:"observedOnly,omitempty"` // write nothing wider than what was observed
	// AcceptedOnly limits the policy of Service to the accepted connections that its active policies deny.
	AcceptedOnly bool `json:"acceptedOnly,omitempty"`

	// Answers has the name of a choice for each question ID. They replace the answers that the active policies record.
	Answers map[string]string `json:"answers,omitempty"`
}

// Proposal is a set of generated policies, with the reasons for their rules and the decisions that remain.
type Proposal struct {
	Policies  []ProposedPolicy `json:"policies"`
	Questions []Question       `json:"questions,omitempty"`
	Summary   []string         `json:"summary,omitempty"`
	YAML      string           `json:"yaml"` // all policies, and the summary as a comment
}

// ProposedPolicy is the policy of one service, or of several with the same rules.
type ProposedPolicy struct {
	PolicyName
	Services []string       `json:"services"`
	Rules    []ProposedRule `json:"rules"`
	YAML     string         `json:"yaml"`
}

// The bases of a proposed rule.
const (
	BasisObserved = "observed" // it allows recorded connections
	BasisAccepted = "accepted" // it allows connections that the user accepted
	BasisInferred = "inferred" // it allows connections within one application that failovers and releases need
	BasisWider    = "wider"    // it allows peers that were not observed, such as every pod
	BasisClosed   = "closed"   // it denies a direction without traffic
)

// ReasonOpen is the reason of a proposed rule that stands for a direction that the policy does not isolate.
const ReasonOpen = "open"

// ProposedRule is one peer that a policy allows, or one direction that it closes or leaves open.
type ProposedRule struct {
	Service   string       `json:"service"`
	Direction string       `json:"direction"`          // ingress or egress
	Basis     string       `json:"basis"`              // observed, accepted, inferred, wider or closed
	Reason    string       `json:"reason,omitempty"`   // a stable name for the reason, such as members or resolver
	Text      string       `json:"text,omitempty"`     // the reason as a sentence
	Peer      string       `json:"peer,omitempty"`     // such as "shop/web" or "every pod"; empty for a closed direction
	Ports     []string     `json:"ports,omitempty"`    // such as "TCP/80" or "TCP/32768-60999"; empty: all
	Evidence  []Connection `json:"evidence,omitempty"` // the edges that led to the rule
	Watched   string       `json:"watched,omitempty"`  // for a closed direction, how long the service was observed
	Question  string       `json:"question,omitempty"` // the ID of the question whose answer it implements

	Display DisplayNames `json:"display,omitzero"`
}

// Connection names an edge.
type Connection struct {
	Client   string `json:"client"`
	Server   string `json:"server"`
	Protocol string `json:"protocol"`
	Port     uint16 `json:"port"`
}

// Question is a decision that the evidence cannot make. Until it is answered, policies allow the observed connections.
type Question struct {
	ID        string       `json:"id"` // KIND:NAMESPACE/SERVICE, followed by :PROTOCOL/PORT if it is about one port
	Service   string       `json:"service"`
	Direction string       `json:"direction,omitempty"` // of the rules that the answer decides
	Text      string       `json:"text"`
	Evidence  []Connection `json:"evidence,omitempty"`
	Ports     string       `json:"ports,omitempty"`   // of a question about published ports, such as "TCP/80" or "UDP/10000-20000"
	Clients   []string     `json:"clients,omitempty"` // that have called those ports from outside
	Choices   []Choice     `json:"choices"`
	Networks  bool         `json:"networks,omitempty"` // CIDRs that are joined by "+" are an answer too
	Required  bool         `json:"required,omitempty"` // no choice is a safe default
	Answer    string       `json:"answer,omitempty"`   // the choice of the request or of an active policy
	Assumed   string       `json:"assumed,omitempty"`  // the choice that applies without an answer, because the evidence is clear

	Forwarded []string `json:"forwarded,omitempty"` // the services that call a published port through a node, and can arrive with its address

	Unreported bool `json:"unreported,omitempty"` // Forwarded may be incomplete, because a node with pods does not report their calls
}

// Choice is one possible answer to a question.
type Choice struct {
	Name   string `json:"name"`
	Effect string `json:"effect"`
	Denies bool   `json:"denies,omitempty"` // it denies the connections of the evidence
}

// Open reports whether the question still needs an answer.
func (q Question) Open() bool { return q.Answer == "" && q.Assumed == "" }

// Propose returns policies that allow the observed connections, with the reason for each rule.
func (c *Client) Propose(ctx context.Context, r ProposalRequest) (Proposal, error) {
	return send[Proposal](ctx, c, http.MethodPost, PathProposal, r)
}
