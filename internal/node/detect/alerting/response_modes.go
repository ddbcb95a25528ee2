package alerting

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// modeResponses is the memory of the goroutine that begins the response enforce. The active ones are part of the modes.
type modeResponses struct {
	active   []state.Response               // as of the last round
	declined map[modeTrigger]time.Time      // when a response did not begin; it is not tried and reported again
	quiet    map[identity.Service]time.Time // only later activity begins another response
}

type modeTrigger struct {
	alert   string
	service identity.Service
}

// RunModeResponses begins and ends the response enforce until ctx ends. Beginning one waits for other nodes, so it shares
// its goroutine with nothing urgent.
func (am *Manager) RunModeResponses(ctx context.Context) error {
	memory := am.newModeResponses() // first, so that it sees the end of a response that expired while no daemon ran
	begin := func(ctx context.Context) error {
		if !slices.ContainsFunc(am.cfg.Responses, func(r config.Response) bool { return r.Do == config.DoEnforce }) {
			<-ctx.Done()
			return nil
		}
		return routine.Every(ctx, responsesEvery, func() { am.beginModes(ctx, memory, am.alerts.List.List()) })
	}
	end := func(ctx context.Context) error {
		return routine.Every(ctx, responsesEvery, func() { am.endModes(ctx) })
	}
	return routine.Group(ctx, begin, end)
}

func (am *Manager) newModeResponses() *modeResponses {
	return &modeResponses{
		active:   am.desired.Snapshot().Modes.Responses(),
		declined: map[modeTrigger]time.Time{},
		quiet:    map[identity.Service]time.Time{},
	}
}

// beginModes applies the rules that raise a mode to the alerts of the services that run on this node.
func (am *Manager) beginModes(ctx context.Context, memory *modeResponses, list []alert.Alert) {
	memory.follow(am.desired.Snapshot().Modes.Responses(), list, am.now())
	for i := range list {
		a := &list[i]
		service, err := identity.ParseService(a.Client.Service)
		if err != nil || !am.mayTrigger(a) { // only a service has a mode
			continue
		}
		runsHere := func(w *identity.Workload) bool { return w.Local && w.Service == service }
		for j := range am.cfg.Responses {
			rule := &am.cfg.Responses[j]
			if rule.Do == config.DoEnforce && rule.Fits(a) && memory.admits(service, a) &&
				slices.ContainsFunc(am.index.View().In(service.Namespace), runsHere) {
				am.beginMode(ctx, memory, rule, service, a)
			}
		}
	}
}

// follow notes the responses that have ended, on whichever node, and forgets what no longer matters.
func (m *modeResponses) follow(active []state.Response, list []alert.Alert, now time.Time) {
	for _, r := range m.active {
		if slices.Contains(active, r) {
			continue
		}
		// The denials that a response has caused must not begin the next one. Nor may one overrule the user who ended it.
		m.quiet[r.Service] = now
		if acknowledged(r, list).IsZero() {
			m.quiet[r.Service] = ordered.Later(now, r.Until)
		}
	}
	m.active = active

	maps.DeleteFunc(m.quiet, func(_ identity.Service, t time.Time) bool { return now.Sub(t) > respondWithin })
	maps.DeleteFunc(m.declined, func(_ modeTrigger, t time.Time) bool { return now.Sub(t) > config.MaxResponse })
	if len(m.declined) > maxSeen {
		clear(m.declined)
	}
}

// admits reports whether an alert is news for the response of a service.
func (m *modeResponses) admits(service identity.Service, a *alert.Alert) bool {
	_, declined := m.declined[modeTrigger{a.ID, service}]
	isActive := slices.ContainsFunc(m.active, func(r state.Response) bool { return r.Service == service })
	return !declined && !isActive && a.Last.After(m.quiet[service])
}

// beginMode applies one rule, and records the result in the alert.
func (am *Manager) beginMode(ctx context.Context, memory *modeResponses, rule *config.Response, service identity.Service, a *alert.Alert) {
	text, err := am.raiseMode(ctx, rule, service, a)
	if ctx.Err() != nil {
		return // the other nodes were not heard, which says nothing about them
	}
	if err != nil {
		text = fmt.Sprintf("response %s failed: %v", rule.Do, err)
	}
	if rule.Preview {
		text = "preview: " + text
	}
	am.recordResponse(a.ID, a.Kind, text)

	active := am.desired.Snapshot().Modes.Responses()
	if i := slices.IndexFunc(active, func(r state.Response) bool { return r.Service == service }); i >= 0 {
		memory.active = append(memory.active, active[i])
	} else {
		memory.declined[modeTrigger{a.ID, service}] = am.now()
	}
}

// raiseMode enforces a service for a while, unless that has a consequence that the alert is not about. It describes the result.
func (am *Manager) raiseMode(ctx context.Context, rule *config.Response, service identity.Service, a *alert.Alert) (string, error) {
	r := state.Response{Service: service, Alert: a.ID, Node: am.cfg.Node}
	var skipped string
	edit := func(p *desired.Plan) error {
		skipped = reasonToSkip(p.Modes, service)
		if skipped != "" {
			return desired.ErrSkip
		}
		r.Began = am.now()
		r.Until = r.Began.Add(rule.For)
		p.Message = "response to alert " + a.ID
		p.Modes = p.Modes.WithResponse(r)
		return nil
	}
	intent := impact.Intent{
		Kinds:   impact.ForModes,
		IsOwn:   func(name string) bool { return name == service.String() },
		Accepts: func(c api.Consequence) bool { return isSubjectOf(a, c) },
	}

	const maxListed = 3
	words := directory.WordsOf(am.index.View())
	name := words.Service(service)
	switch held, err := am.hooks.ApplyJudged(ctx, desired.OwnChange{Cause: desired.CauseMode, Edit: edit, Intent: intent, DryRun: rule.Preview}); {
	case errors.Is(err, desired.ErrSkip):
		return skipped, nil
	case err != nil:
		return "", err
	case len(held) > 0:
		return fmt.Sprintf("%s stays in mode %s: enforce would %s", name, am.desired.Snapshot().Modes.Of(service),
			impact.Enumerate(held, words.End, maxListed)), nil
	case rule.Preview:
		return fmt.Sprint(name, " would get mode enforce"), nil
	}
	return fmt.Sprintf("%s is in mode enforce until %s; %s ends it", name, r.Until.Local().Format("Jan _2 15:04:05"), command.AckAlert(a.ID)), nil
}

// reasonToSkip returns why a service needs no response or can get none, or "".
func reasonToSkip(m *state.Modes, service identity.Service) string {
	switch {
	case m.Of(service) == policy.Enforce:
		return fmt.Sprint(service, " is in mode enforce already")
	case m.Emergency():
		return fmt.Sprint(service, " keeps its mode while the emergency switch is on")
	case len(m.Responses()) >= maxActive:
		return fmt.Sprintf("no response: %d are active already", maxActive)
	}
	return ""
}

// isSubjectOf reports whether a consequence stops a call or a lookup that an alert is about.
func isSubjectOf(a *alert.Alert, c api.Consequence) bool {
	if c.Call == nil || c.Call.Client != a.Client.Service {
		return false
	}
	if c.Kind == api.ConsequenceBreaksLookup {
		inDomain := a.Kind == alert.DNSTunnel && strings.HasSuffix(c.Call.Server, "."+a.Server.Name)
		return inDomain || c.Call.Server == a.Server.Name
	}
	sameTarget := func(e alert.Edge) bool {
		return c.Call.Port == e.Port && (c.Call.Server == e.Server || c.Call.Server == e.Name)
	}
	return c.Kind == api.ConsequenceBreaks && slices.ContainsFunc(a.Details.Edges, sameTarget)
}
