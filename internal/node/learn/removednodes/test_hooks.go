package removednodes

import (
	"context"
	"slices"
	"time"
)

// Round is one step of Run. It waits for each of its exchanges for a limited time.
func (l *Tracker) Round(ctx context.Context, wait time.Duration) { l.round(ctx, wait) }

// Stop is the end of Run.
func (l *Tracker) Stop(ctx context.Context) { l.stop(ctx) }

// HasSummaryOf reports whether a summary of a node has arrived.
func (l *Tracker) HasSummaryOf(node string) bool {
	return slices.ContainsFunc(l.latestOf(node), func(life Life) bool { return !life.Summary.Until.IsZero() })
}

// AwaitExchanges waits for those that have outlasted their rounds.
func (l *Tracker) AwaitExchanges() { l.rounds.exchanges.Wait() }
