package alerting

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// raiseMode switches a service to enforce, unless that would break learned edges other than those of the alert.
func (am *Manager) raiseMode(ctx context.Context, r *activeResponse, a *alert.Alert, preview bool) (text string, started bool, err error) {
	service, err := identity.ParseService(r.Service)
	if err != nil {
		return "", false, err
	}
	text = r.Service + " is in mode enforce already" // if the callback below skips the change, it sets text to its reason
	if am.desired.Snapshot().Modes.Of(service) == policy.Enforce {
		return text, false, nil
	}
	request := api.ApplyRequest{
		Mode:     policy.Enforce.String(),
		Services: []string{r.Service},
		Message:  "response to alert " + r.Alert,
	}
	_, _, err = am.desired.Apply(ctx, request, func(p *desired.Plan) error {
		if p.ModesBefore.Emergency() {
			text = r.Service + " keeps its mode while the emergency switch is on"
			return desired.ErrSkip
		}
		r.Was = p.ModesBefore.OwnOf(service)
		p.Automatic = true
		if breaks := unrelatedBreaks(a, am.hooks.Preview(p)); len(breaks) > 0 {
			text = fmt.Sprintf("%s stays in mode %s: enforce would deny %d connections that were seen, such as %s",
				r.Service, p.ModesBefore.Of(service), len(breaks), breaks[0])
			return desired.ErrSkip
		}
		if preview {
			text = r.Service + " would get mode enforce"
			return desired.ErrSkip
		}
		return nil
	})
	if errors.Is(err, desired.ErrSkip) {
		return text, false, nil
	}
	return r.Service + " is in mode enforce", err == nil, err
}

// unrelatedBreaks names the edges that a change would break and that the alert is not about.
func unrelatedBreaks(a *alert.Alert, preview api.Preview) (breaks []string) {
	for _, b := range preview.Breaks {
		sameTarget := func(e alert.Edge) bool { return b.Port == e.Port && (b.Server == e.Server || b.Server == e.Name) }
		related := b.Client == a.Client.Service && slices.ContainsFunc(a.Details.Edges, sameTarget)
		if !related {
			breaks = append(breaks, apirow.NameOfRow(&b.Edge))
		}
	}
	return breaks
}

// lowerMode restores the previous mode of a service, unless it was changed since.
func (am *Manager) lowerMode(ctx context.Context, r *activeResponse) (string, error) {
	service, err := identity.ParseService(r.Service)
	if err != nil {
		return "", err
	}
	err = am.desired.Update(ctx, desired.CauseMode, func(p *desired.Plan) error {
		if own := p.Modes.Underlying(service); own == nil || *own != policy.Enforce {
			return desired.ErrSkip
		}
		p.Message = "end of the response to alert " + r.Alert
		p.SetOwnMode(service, r.Was)
		return nil
	})
	if errors.Is(err, desired.ErrSkip) {
		return "the mode of " + r.Service + " was changed since, and stays", nil
	}
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s is in mode %s again", r.Service, am.desired.Snapshot().Modes.Of(service)), nil
}
