package api

// Reversal describes an undo.
type Reversal struct {
	Change Generation   `json:"change"`          // the change that it reverts
	Edits  []PolicyText `json:"edits,omitempty"` // from the current policies to those without that change
}

// Decisions are the review decisions of a change. They are withdrawn when the change is reverted, or when a later change
// of policies reverses their rules.
type Decisions struct {
	Accept []Connection `json:"accept,omitempty"` // edges, as in [Patch]
	Refuse []Connection `json:"refuse,omitempty"`
	Alert  *AlertMark   `json:"alert,omitempty"` // the alert that the change answers; its Change is ignored
}

// DecisionWithdraw, as the decision of a [ReviewRequest], withdraws the decisions that were made with its Change.
const DecisionWithdraw = "withdraw"
