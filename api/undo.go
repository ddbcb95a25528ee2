package api

// Reversal describes an undo.
type Reversal struct {
	Change Generation   `json:"change"`          // the change that it reverts
	Edits  []PolicyText `json:"edits,omitempty"` // from the current policies to those without that change
}

// DecisionWithdraw, as the decision of a [ReviewRequest], withdraws the decisions that were made with its Change.
const DecisionWithdraw = "withdraw"
