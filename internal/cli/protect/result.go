package protect

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// Result is the output of a run. Its report has stored names, and the other fields have display names, apart from the
// subjects of advice.
type Result struct {
	rollout.Report
	Changes []*Change `json:"changes,omitempty"`
	Summary Summary   `json:"summary"`
}

// Change is the steps that a user confirms together, as they are shown before the confirmation, and their outcome.
type Change struct {
	Position int              `json:"position"` // in its run, from 1
	Title    string           `json:"title"`
	Actions  []rollout.Action `json:"actions"` // of its steps

	Calls    CallTable          `json:"calls,omitzero"`
	Silent   []string           `json:"silent,omitempty"` // the services that may call nothing
	Edits    []Edit             `json:"edits,omitempty"`
	Effect   []EffectLine       `json:"effect,omitempty"`
	Notes    []rollout.Sentence `json:"notes,omitempty"`
	Risks    []rollout.Sentence `json:"risks,omitempty"`
	Accepted []rollout.Sentence `json:"accepted,omitempty"` // the risks that are not in Unready

	Tried         *rollout.Tried `json:"tried,omitempty"` // set if no call was missing
	Unready       []Unready      `json:"unready,omitempty"`
	BlocksMissing bool           `json:"blocksMissing,omitempty"` // a call that the policies lack will be blocked
	AlertsMissing bool           `json:"alertsMissing,omitempty"` // such a call of other services will only raise an alert
	OnlyRestarted []string       `json:"onlyRestarted,omitempty"` // the services whose first start was not seen; Risks has the remedy

	Outcome Outcome `json:"outcome"`
}

// CallTable has the calls that the rules of a change allow.
type CallTable struct {
	Rows      []CallRow  `json:"rows,omitempty"`
	Footnotes []Footnote `json:"footnotes,omitempty"`
	Details   int        `json:"details,omitempty"` // the number of rules in the rows that are details
}

// CallRow has the calls of one client.
type CallRow struct {
	Client  string         `json:"client"`
	Servers []CalledServer `json:"servers"`
	Detail  bool           `json:"detail,omitempty"`
}

// CalledServer is a server with the ports that a client may call.
type CalledServer struct {
	Server string        `json:"server"`
	Ports  []AllowedPort `json:"ports"`
}

// AllowedPort is a port or a range. Both ends of a call may have a rule for it.
type AllowedPort struct {
	Name   string `json:"name"`
	Unseen bool   `json:"unseen,omitempty"` // it was neither seen nor answered
}

// Footnote explains the unseen ports of some services.
type Footnote struct {
	Services []string `json:"services"`
	Reasons  []string `json:"reasons"`
}

// Edit is something that a change does to a rule, a policy or an earlier decision.
type Edit struct {
	Kind   string `json:"kind"` // removes, adds, replaces, rule, lifts, keeps or stops
	Text   string `json:"text"`
	Detail bool   `json:"detail,omitempty"`
}

// EffectLine describes permissions that change.
type EffectLine struct {
	Kind   string `json:"kind,omitempty"` // gain or loss; empty for a remark on the list
	Text   string `json:"text"`
	Detail bool   `json:"detail,omitempty"`
	Caveat string `json:"caveat,omitempty"` // why the calls may not follow the permission
}

// Unready is an accepted risk that some calls of some services were not seen.
type Unready struct {
	Risk     string   `json:"risk"`
	Services []string `json:"services"`
}

// Outcome is what became of a change.
type Outcome struct {
	State   rollout.State   `json:"state"`
	Files   []string        `json:"files,omitempty"`   // a line for each file of the output directory
	Refusal string          `json:"refusal,omitempty"` // why it only has a patch
	YAML    string          `json:"patch,omitempty"`
	Advice  []advice.Advice `json:"advice,omitempty"` // the command that reverts it, or else one that lists the changes
}

// Summary is the state after the changes of a run, and what is left.
type Summary struct {
	Accepts []rollout.Sentence `json:"accepts,omitempty"` // the calls of routes that were accepted in review

	Enforced int            `json:"enforced"`
	Waiting  int            `json:"waiting"`
	Excess   []string       `json:"excess,omitempty"` // the enforced services whose policies allow more than the learned calls
	States   []ServiceState `json:"states,omitempty"`
	Reach    string         `json:"reach,omitempty"` // which services can call which

	Questions []QuestionGroup `json:"questions,omitempty"`
	FollowUps []QuestionGroup `json:"followUps,omitempty"` // that the answer narrow would raise
	AnswerAll string          `json:"answerAll,omitempty"` // a command with the placeholder CHOICE for each answer

	Blocked       []Blocked `json:"blocked,omitempty"`
	MoreUndecided int       `json:"moreUndecided,omitempty"` // the number of those that are details

	Restarting  []string       `json:"restarting,omitempty"` // the services whose pods are being replaced
	Restarts    []RestartGroup `json:"restarts,omitempty"`
	RestartCost string         `json:"restartCost,omitempty"` // what those commands take away

	Decisions Decisions `json:"decisions,omitzero"`

	Notes     []rollout.Note     `json:"notes,omitempty"`
	MoreNotes int                `json:"moreNotes,omitempty"` // the number of standing ones
	Waits     []rollout.Sentence `json:"waits,omitempty"`
	Advice    []advice.Advice    `json:"advice,omitempty"` // of the daemon's messages among the notes and reasons to wait

	NothingToDo bool             `json:"nothingToDo,omitempty"` // an optional step has found no policy to change
	Open        []string         `json:"open,omitempty"`        // what the enforced policies do not restrict
	Next        rollout.Sentence `json:"next,omitzero"`
}

// ServiceState is the one word for where a service stands.
type ServiceState struct {
	Service string `json:"service"`
	State   string `json:"state"`
}

// QuestionGroup is an open question, or those about the published ports of one service.
type QuestionGroup struct {
	IDs     []string        `json:"ids"`
	Texts   []string        `json:"texts"`
	Answers string          `json:"answers"`           // lists those that all of its questions take
	Ports   string          `json:"ports,omitempty"`   // the service, its ports and their clients
	IsFirst bool            `json:"isFirst,omitempty"` // the group before it has other answers
	Choices []api.Choice    `json:"choices,omitempty"` // that no earlier group has explained
	Risks   []string        `json:"risks,omitempty"`
	Default string          `json:"default,omitempty"` // what happens without an answer, if that needs a warning
	Advice  []advice.Advice `json:"advice,omitempty"`  // a command for each choice of a question that no blocker has
}

// Blocked is the reasons to wait that one value of --accept covers, or a single reason that none does.
type Blocked struct {
	Reasons []*WaitGroup    `json:"reasons"`
	Advice  []advice.Advice `json:"advice,omitempty"` // accepts the risk
	Detail  bool            `json:"detail,omitempty"`
}

// WaitGroup is a reason, with the services that wait for it.
type WaitGroup struct {
	Services []string         `json:"services"`
	Reason   rollout.Sentence `json:"reason"`
	Remedies []Alternatives   `json:"remedies,omitempty"` // all are needed
	IfGone   bool             `json:"ifGone,omitempty"`   // they are only for a service that will not run again

	risk      string
	stored    []string // the names of the services
	undecided bool     // the reason is a call that the user has to allow or deny
}

// Alternatives are commands of which any one suffices.
type Alternatives struct {
	Advice []advice.Advice `json:"advice"`
}

// RestartGroup is the restarts with downtime, or those without.
type RestartGroup struct {
	Downtime bool            `json:"downtime"`
	Advice   []advice.Advice `json:"advice"`
}

// Decisions has the calls that await a decision, and that no blocker names.
type Decisions struct {
	Sweeps []rollout.Sentence `json:"sweeps,omitempty"`
	Total  int                `json:"total,omitempty"` // apart from the calls of sweeps
	Calls  []Decision         `json:"calls,omitempty"`
	More   rollout.Sentence   `json:"more,omitzero"`  // how to list those that Calls omits
	Trial  rollout.Sentence   `json:"trial,omitzero"` // how to allow those of trials together

	// If there are more than a few calls, these sum up those that are details.
	Clients     []ClientCalls `json:"clients,omitempty"`
	MoreClients int           `json:"moreClients,omitempty"` // those that Clients omits
}

// ClientCalls are the denied calls of one client.
type ClientCalls struct {
	Client string `json:"client"`
	Calls  int    `json:"calls"`
	Passed int    `json:"passed,omitempty"` // those of Calls that were not blocked
	Attack bool   `json:"attack,omitempty"` // some belong to an attack

	Summary string `json:"summary"`
}

// Decision is a call that awaits a decision.
type Decision struct {
	Call       string          `json:"call"`
	Passed     bool            `json:"passed,omitempty"`
	Times      uint64          `json:"times,omitempty"`
	AlsoPassed uint64          `json:"alsoPassed,omitempty"` // the connections of a blocked call that have passed at other times
	Last       time.Time       `json:"last,omitzero"`        // of any connection; zero for a lookup
	Detail     bool            `json:"detail,omitempty"`     // only --details prints it
	Reason     string          `json:"reason"`
	Advice     []advice.Advice `json:"advice,omitempty"`
}
