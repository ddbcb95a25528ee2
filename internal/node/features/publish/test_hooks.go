package publish

import (
	"context"
	"time"
)

// Round runs one round as the leader, without pauses between writes.
func (p *Publisher) Round(ctx context.Context) error {
	p.leading, p.pause = func() bool { return true }, 0
	_, err := p.round(ctx)
	return err
}

// Compared returns the time of the last round that has computed the graphs.
func (p *Publisher) Compared() time.Time { return p.last.at }

// Surveyed returns the time of the last survey.
func (p *Publisher) Surveyed() time.Time { return p.surveyed }
