package rollout

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
)

// definition is what an action does to its services, and what it may cause.
type definition struct {
	intends impact.Kinds // any other consequence holds its step back

	blocks  bool   // it can block a call that passes now
	mode    string // that it sets, if any
	shadows bool   // it writes or deletes only shadows
	stage   Stage  // that it leads to, if it changes that
	next    Action // that follows in that stage
}

// Short names for the table.
const (
	breaks           = api.ConsequenceBreaks
	breaksLookup     = api.ConsequenceBreaksLookup
	breaksPlanned    = api.ConsequenceBreaksPlanned
	liftsDenial      = api.ConsequenceLiftsDenial
	keepsOpen        = api.ConsequenceKeepsOpen
	incomplete       = api.ConsequenceIncomplete
	enforces         = api.ConsequenceEnforces
	endsEnforcement  = api.ConsequenceEndsEnforcement
	isolates         = api.ConsequenceIsolates
	endsIsolation    = api.ConsequenceEndsIsolation
	restrictsLookups = api.ConsequenceRestrictsLookups
	closesNode       = api.ConsequenceClosesNode

	own, latent, outside, anywhere = impact.Own, impact.Latent, impact.Outside, impact.Anywhere

	// A generated selector matches a stopped service only if that is a former name of its own.
	selected = impact.Own | impact.Stopped
)

// actions defines every action. One that blocks nothing may have an incomplete preview. One that carries out an answer or
// a trial may override an earlier decision, which its step then names. A shadow may be older than a refusal, so its promotion
// does so only for the outside, which answers are about. A latent break needs its decision when its service is enforced.
var actions = map[Action]definition{
	Update: {intends: impact.Kinds{incomplete: anywhere, liftsDenial: anywhere, keepsOpen: anywhere}},
	Revise: {intends: impact.Kinds{isolates: selected, breaks: latent, breaksPlanned: anywhere, liftsDenial: anywhere, keepsOpen: anywhere}, blocks: true},
	Try: {
		intends: impact.Kinds{
			isolates: selected, endsEnforcement: own, incomplete: anywhere,
			breaks: latent, breaksPlanned: latent, liftsDenial: anywhere, keepsOpen: anywhere,
		},
		mode: alertMode, stage: Alert, next: Enforce,
	},
	TryShadow: {intends: impact.Kinds{incomplete: anywhere}, shadows: true, stage: Shadow, next: Promote},
	Enforce:   {intends: impact.Kinds{enforces: own}, blocks: true, mode: enforceMode, stage: Enforced},
	Promote: {
		intends: impact.Kinds{isolates: selected, breaks: latent, breaksPlanned: latent, liftsDenial: outside, keepsOpen: anywhere},
		blocks:  true, stage: Enforced,
	},
	Close:  {intends: impact.Kinds{enforces: anywhere, isolates: anywhere, breaks: latent, breaksPlanned: latent}, blocks: true}, // its policy selects only its scope
	Routes: {intends: impact.Kinds{incomplete: anywhere}},
	Prune:  {intends: impact.Kinds{breaksPlanned: anywhere}, blocks: true}, // such a call is unused

	TryNarrow: {intends: impact.Kinds{incomplete: anywhere}, shadows: true},
	Narrow:    {intends: impact.Kinds{isolates: selected, endsIsolation: selected, liftsDenial: outside, keepsOpen: anywhere}, blocks: true},
	Discard:   {intends: impact.Kinds{incomplete: anywhere}, shadows: true},

	TryLookups:      {intends: impact.Kinds{incomplete: anywhere}, shadows: true},
	RestrictLookups: {intends: impact.Kinds{restrictsLookups: selected, breaksLookup: anywhere}, blocks: true}, // completeList has asked

	TryNode:   {intends: impact.Kinds{incomplete: anywhere}, shadows: true},
	CloseNode: {intends: impact.Kinds{closesNode: selected}, blocks: true},

	StartTrial: {intends: impact.Kinds{incomplete: anywhere, liftsDenial: anywhere, keepsOpen: anywhere}},
	EndTrial:   {intends: impact.Kinds{incomplete: anywhere}},
}

// completes reports whether an action takes its services to the stage [Enforced].
func (a Action) completes() bool { return actions[a].stage == Enforced }
