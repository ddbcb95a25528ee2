package removednodes

import "context"

// Round is one step of Run.
func (l *Tracker) Round(ctx context.Context) { l.round(ctx) }

// Stop is the end of Run.
func (l *Tracker) Stop(ctx context.Context) { l.stop(ctx) }
