package shadow

import "context"

// PromoteArmed promotes the shadows that are due, as Run does.
func PromoteArmed(tr *Tracker, ctx context.Context) { tr.promoteArmed(ctx) }
