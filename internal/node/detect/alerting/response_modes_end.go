package alerting

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// takeOverAfter is how long the other nodes leave the end of a response to the node that began it. That node may be gone,
// but usually it saves all others the same change.
const takeOverAfter = 3 * time.Second

// endModes ends the responses of any node that have expired, or whose alert was acknowledged. That only takes a
// restriction away, so it waits for no judge.
func (am *Manager) endModes(ctx context.Context) {
	active := am.desired.Snapshot().Modes.Responses()
	if len(active) == 0 {
		return
	}
	list := am.alerts.List.List()
	for _, r := range active {
		if !am.isOver(r, acknowledged(r, list)) {
			continue
		}
		err := am.desired.Update(ctx, desired.CauseMode, func(p *desired.Plan) error {
			p.Modes = p.Modes.WithoutResponses(func(o state.Response) bool { return o == r })
			if p.Modes == p.ModesBefore {
				return desired.ErrSkip // a user or another node was faster
			}
			p.Message = "end of the response to alert " + r.Alert
			return nil
		})
		switch {
		case errors.Is(err, desired.ErrSkip):
		case err != nil:
			am.log.Error("response not ended", "alert", r.Alert, "response", config.DoEnforce, "err", err) // the next round retries
		default:
			am.recordEnd(r, list)
		}
	}
}

// isOver reports whether this node should end a response. acked is the result of [acknowledged].
func (am *Manager) isOver(r state.Response, acked time.Time) bool {
	now := am.now()
	if r.Node != am.cfg.Node {
		now = now.Add(-takeOverAfter)
	}
	clockWasSetBack := r.Until.Sub(now) > config.MaxResponse+time.Minute // the minute is for the clocks of other nodes
	return !now.Before(r.Until) || clockWasSetBack || !acked.IsZero() && (r.Node == am.cfg.Node || now.After(acked))
}

// acknowledged returns when the alert of a response was acknowledged, if that was after the response began.
func acknowledged(r state.Response, list []alert.Alert) time.Time {
	for i := range list {
		if a := &list[i]; isAlertOf(r, a) && a.Details.Acked.After(r.Began) {
			return a.Details.Acked
		}
	}
	return time.Time{}
}

func isAlertOf(r state.Response, a *alert.Alert) bool {
	return a.ID == r.Alert || a.Details.ClientID == r.Alert // the alert may have become part of an incident
}

// recordEnd notes the end of a response in its alert, if that is still known.
func (am *Manager) recordEnd(r state.Response, list []alert.Alert) {
	responded := func(a alert.Alert) bool { return isAlertOf(r, &a) && len(a.Details.Responses) > 0 }
	var kind alert.Kind
	if i := slices.IndexFunc(list, responded); i >= 0 {
		kind = list[i].Kind
	}
	name := directory.WordsOf(am.index.View()).Service(r.Service)
	text := fmt.Sprintf("%s is in mode %s again", name, am.desired.Snapshot().Modes.Of(r.Service))
	if am.desired.Snapshot().Modes.Of(r.Service) == policy.Enforce {
		text = fmt.Sprint("the response has ended, and ", name, " stays in mode enforce")
	}
	am.recordResponse(r.Alert, kind, text)
}

// lowerMode ends a response that an earlier release began. That replaced the mode of the service, and stored the previous one.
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
