// Package rollout plans the steps that take services from learning to enforcement.
//
// It edits no rule: it states intents to the writer (patches.go), and each planner returns a [Plan].
//
// It changes nothing, and reads only through the interfaces that it is given. A run is a pipeline:
//
//   - facts.go reads the facts;
//   - assess.go derives the stage and the next action of each service, and questions.go raises what evidence cannot decide;
//   - steps.go builds a step for each action, whose intent is a row of actions.go;
//   - judge.go previews the step, and holds it back for any other consequence, which remedies.go turns into a blocker;
//   - batch.go joins the steps that block nothing into one change, and the others into a second.
//
// A plan depends only on the facts and the options. A caller that asks a user adds the answers to the options, and plans again.
//
// It keeps no state between runs, so a rollout can be interrupted or mixed with other commands.
package rollout

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Stage is how far a service is on its way to enforcement.
type Stage string

// The stages, in order. A service passes through either Alert or Shadow.
const (
	Learning Stage = "learning" // its policy has not been tried yet
	Alert    Stage = "alert"    // its policy is active and only raises alerts
	Shadow   Stage = "shadow"   // its policy is a shadow, because its mode must remain enforce
	Enforced Stage = "enforced"
)

// Report is the result of a run, and the JSON output of the command.
type Report struct {
	Done     bool       `json:"done"` // every service is enforced, and nothing that the user asked for waits
	Services []*Service `json:"services"`
	Plan
	WideQuestions []WideQuestion `json:"wideQuestions,omitempty"` // more about the open questions of that kind

	Restarts []Restart         `json:"restarts,omitempty"` // that the blockers need
	Denials  []Denial          `json:"denials,omitempty"`
	Pairs    *api.ServicePairs `json:"pairs,omitempty"` // nil if exposure was not measured
	Next     string            `json:"next,omitempty"`  // the command that continues
	Error    string            `json:"error,omitempty"` // why the run stopped midway

	onHost []string // the display names of the selected services that use the host's network
}

// NewReport returns a report without services and steps.
func NewReport() *Report { return &Report{Services: []*Service{}, Plan: Plan{Steps: []*Step{}}} }

// Service is the state of one service.
type Service struct {
	Name     string    `json:"name"`
	Stage    Stage     `json:"stage"`
	Mode     string    `json:"mode"`
	Next     Action    `json:"next,omitempty"` // empty if it is blocked or done
	Blockers []Blocker `json:"blockers,omitempty"`
	Accepted []Blocker `json:"accepted,omitempty"` // risks that the user has accepted

	Excess    int       `json:"excess,omitempty"`    // the number of its excess permissions
	Narrowing []Blocker `json:"narrowing,omitempty"` // why its narrower policies remain shadows

	urgent  bool // its next step waits for no question
	untried bool // it is not enforced before the next run; see [Run.holdUntried]
}

// Blocker is a reason why a service does not take its next step.
type Blocker struct {
	Risk     string `json:"risk,omitempty"` // one of Risks; empty if it cannot be accepted
	Reason   string `json:"reason"`
	Remedies        // any one of them clears it
	Question string `json:"question,omitempty"` // the ID of the question whose answer clears it

	Edge   api.Edge `json:"-"`                // the edge that the blocker is about, if any
	IfGone bool     `json:"ifGone,omitempty"` // its commands are only for a service that will not run again

	state string   // the protection status of an enforced service that it blocks, unless that is open
	said  Sentence // the advice within its reason

	silent bool // the service has no connections
}

// AwaitsRun reports whether the blocker is a start or a job that was not seen.
func (b Blocker) AwaitsRun() bool { return b.Risk == RiskStart || b.Risk == RiskJob }

// The risks that a user can accept.
const (
	RiskTraffic    = "traffic"
	RiskStart      = "start"
	RiskJob        = "job"
	RiskBreaks     = "breaks"
	RiskIncomplete = "incomplete"
)

// Risks lists the names that --accept takes.
var Risks = []string{RiskTraffic, RiskStart, RiskJob, RiskBreaks, RiskIncomplete}

// Action is the kind of a step.
type Action string

// The actions, in the order in which a run takes them.
const (
	Update    Action = "update"  // add accepted connections and upstreams to active policies
	Revise    Action = "revise"  // edit active policies for new answers
	Try       Action = "alert"   // apply generated policies in mode alert
	TryShadow Action = "shadow"  // apply generated policies as shadows
	Enforce   Action = "enforce" // set mode enforce
	Promote   Action = "promote" // replace shadows by active policies
	Close     Action = "close"   // deny everything that no policy of the namespace allows
	Routes    Action = "routes"  // allow the calls that Ingresses and Gateway API routes declare
	Prune     Action = "prune"   // remove the permissions that nothing needs

	TryNarrow Action = "try-narrow" // apply narrower policies as shadows
	Narrow    Action = "narrow"     // give the active policies the rules of those shadows
	Discard   Action = "discard"    // only delete those shadows, or those of a node that is closed

	TryLookups      Action = "shadow-lookups" // apply lists of DNS names as shadows
	RestrictLookups Action = "lookups"        // make those lists active

	TryNode   Action = "shadow-node" // apply allowNode: false as shadows
	CloseNode Action = "close-node"  // write it into the active policies

	StartTrial Action = "trial"     // let services make new calls for a limited time
	EndTrial   Action = "end-trial" // delete the policies of trials that have ended
)

// State is the outcome of a step.
type State string

// The states of a step.
const (
	Planned State = "planned"
	Written State = "written" // to files
	Applied State = "applied"
	// Recorded means that the step was applied for an answer, and changed no verdict.
	Recorded State = "recorded"
)

// Step is one action, for all services that are ready for it.
type Step struct {
	Action   Action             `json:"action"`
	State    State              `json:"state"`
	Services []string           `json:"services,omitempty"`
	Policies string             `json:"policies,omitempty"` // YAML
	Rules    []api.ProposedRule `json:"rules,omitempty"`    // what it allows and closes, and why
	Removes  []string           `json:"removes,omitempty"`  // permissions of active policies
	Adds     []string           `json:"adds,omitempty"`     // the permissions that replace those
	Patch    string             `json:"patch,omitempty"`    // the change as YAML, if another tool owns one of the policies
	Effect   api.Effect         `json:"effect,omitzero"`    // on the permissions of active policies
	Risks    []string           `json:"risks,omitempty"`
	Tried    *Tried             `json:"tried,omitempty"`  // if it enforces policies that only raised alerts
	Until    *time.Time         `json:"until,omitempty"`  // the end of a trial
	Scope    []string           `json:"scope,omitempty"`  // what a trial opens, or what stays open
	Undo     string             `json:"undo,omitempty"`   // a command; it reverts all steps that have it
	Delete   string             `json:"delete,omitempty"` // the command that deletes the policies which the step has removed from files

	Consequences []api.Consequence `json:"consequences,omitempty"` // each is intended or accepted

	EndsRefused bool `json:"-"` // it removes the permission of a call that the user has refused

	Application string `json:"-"` // the namespace or project that it closes

	Change  Change           `json:"-"`
	Shadows []api.PolicyName `json:"-"` // to delete with it

	closes    []string                   // the services of that application
	settles   []string                   // the IDs of the questions about excess that it implements
	generated map[string][]Document      // the policies of each service
	expects   func(api.Consequence) bool // what this step intends beyond its action; may be nil
	admitted  bool                       // it was judged, and nothing holds it back
	accepted  []api.Consequence          // as risks

	followsRevision bool     // it is confirmed with the revision of its services, or after it
	absorbed        []string // the IDs of the questions about excess that a revision implements as a side effect
}

// Taken reports whether the step has changed the active policies or modes.
func (s *Step) Taken() bool { return s.State == Applied || s.State == Recorded }

// Blocks reports whether the step can block a call that passes now. One that only records the answer keep cannot.
func (s *Step) Blocks() bool {
	return actions[s.Action].blocks && (s.Action != Revise || len(s.settles) == 0)
}

// Tries reports whether the step applies policies that only raise alerts, so that another one must follow.
func (s *Step) Tries() bool {
	return slices.Contains([]Action{Try, TryShadow, TryNarrow, TryLookups, TryNode}, s.Action)
}

// HasBlocker reports whether any service has a blocker that matches.
func (r *Report) HasBlocker(matches func(Blocker) bool) bool {
	return slices.ContainsFunc(r.Services, func(s *Service) bool { return slices.ContainsFunc(s.Waits(), matches) })
}

// Waits returns everything that the service waits for.
func (s *Service) Waits() []Blocker { return slices.Concat(s.Blockers, s.Narrowing) }

// Protected reports whether the service is enforced and its rules are confirmed.
func (s *Service) Protected() bool { return s.Stage == Enforced && len(s.Blockers) == 0 }

// State returns the one word for where a service stands. It is "enforced" only if the service is protected.
func (s *Service) State() string {
	if s.Stage == Enforced && !s.Protected() {
		return cmp.Or(s.Blockers[0].state, api.ProtectionOpen)
	}
	return string(s.Stage)
}

// Block records a blocker, unless it is a risk that is accepted for this or all services.
func (s *Service) Block(accept []string, b Blocker) {
	if accepts(accept, b.Risk, s.Name) {
		s.Accepted = append(s.Accepted, b)
		return
	}
	s.Blockers = append(s.Blockers, b)
	s.Next = ""
}

// Restart is a restart that some blocker needs.
type Restart struct {
	Service  string `json:"service"`
	Command  string `json:"command"`
	Downtime bool   `json:"downtime"`           // the service may be unavailable meanwhile
	UnderWay bool   `json:"underWay,omitempty"` // its pods are being replaced already, so the command is not needed
}
