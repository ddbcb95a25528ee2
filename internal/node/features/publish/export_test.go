package publish

import "context"

// Round runs one round as the leader, without pauses between writes.
func (p *Publisher) Round(ctx context.Context) error {
	p.leading, p.pause = func() bool { return true }, 0
	_, err := p.round(ctx)
	return err
}
