package alerting

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// responsesEvery is the interval at which alerts are matched against response rules.
	responsesEvery = time.Second
	// respondWithin is the maximum age of an alert that triggers a response.
	respondWithin = time.Minute
	// maxActive limits the responses that are active at the same time.
	maxActive = 32
	// maxSeen is the number of remembered responses above which they are forgotten.
	maxSeen = 1024
)

// responses is the state of automatic responses. Only their goroutine uses it.
type responses struct {
	active []activeResponse
	seen   map[string]time.Time // when each response ended or was previewed, by key and by target
	stored string               // active, as it was last stored
}

// activeResponse is the stored form of an active response.
type activeResponse struct {
	Alert    string       `json:"alert"` // its ID
	Kind     alert.Kind   `json:"kind"`
	Do       string       `json:"do"`
	Service  string       `json:"service"`
	Workload string       `json:"workload,omitempty"` // its container's ID
	Name     string       `json:"name,omitempty"`     // its namespace/name, while it is in quarantine
	Began    time.Time    `json:"began"`
	Until    time.Time    `json:"until"`
	Was      *policy.Mode `json:"was,omitempty"` // see [Manager.lowerMode]

	stop context.CancelFunc // ends a running capture; nil for other responses
}

// key identifies the response to one alert.
func (r *activeResponse) key() string {
	return strings.Join([]string{r.Do, r.Alert, r.Service, r.Workload}, "\n")
}

// target identifies the response whatever its alert.
func (r *activeResponse) target() string {
	return strings.Join([]string{r.Do, r.Service, r.Workload}, "\n")
}

// expired reports whether the time of the response is over. Setting the clock back must not extend it.
func (r *activeResponse) expired(now time.Time) bool {
	remaining := r.Until.Sub(now)
	return remaining <= 0 || remaining > config.MaxResponse
}

// acknowledgedIn reports whether a is the alert of the response, and was acknowledged after the response began.
func (r *activeResponse) acknowledgedIn(a alert.Alert) bool {
	return hasID(&a, r.Alert) && a.Details.Acked.After(r.Began) // the alert may have become part of an incident
}

// RunResponses starts and ends automatic responses until ctx ends.
func (am *Manager) RunResponses(ctx context.Context) error {
	if len(am.cfg.Responses)+len(am.responses.active) == 0 {
		select {
		case <-ctx.Done():
			return nil
		case <-am.alerts.List.QuarantineRequested():
		}
	}
	for _, r := range am.cfg.Responses {
		for _, s := range r.Services {
			if _, err := identity.ParseService(s); err != nil {
				am.health.Warn("responses", fmt.Sprintf("responses.services of the configuration: %v; the entry is ignored", err))
			}
		}
	}
	return routine.Every(ctx, responsesEvery, func() {
		list := am.alerts.List.List()
		am.endResponses(ctx, list)
		for i := range list {
			am.followRequests(ctx, list[i])
			for j := range am.cfg.Responses {
				if am.cfg.Responses[j].Fits(&list[i]) {
					am.respond(ctx, &am.cfg.Responses[j], &list[i])
				}
			}
		}
		am.storeResponses()
	})
}

// endResponses ends responses that have expired or whose alert was acknowledged.
func (am *Manager) endResponses(ctx context.Context, list []alert.Alert) {
	now := am.now()
	for _, r := range slices.Clone(am.responses.active) {
		if _, lifted := am.liftedBy(&r); !lifted && !r.expired(now) && !slices.ContainsFunc(list, r.acknowledgedIn) {
			continue
		}
		text, err := am.endResponse(ctx, &r)
		if err != nil {
			am.log.Error("response not ended", "alert", r.Alert, "response", r.Do, "err", err) // the next round retries
			continue
		}
		am.responses.seen[r.key()] = now
		am.responses.seen[r.target()] = now
		am.record(r.Alert, r.Kind, alert.Response{Text: text, Workload: r.Name})
		am.responses.active = slices.DeleteFunc(am.responses.active, func(x activeResponse) bool { return x.key() == r.key() })
	}
}

// endResponse reverts a response and describes the result.
func (am *Manager) endResponse(ctx context.Context, r *activeResponse) (string, error) {
	switch r.Do {
	case config.DoEnforce:
		return am.lowerMode(ctx, r)
	case config.DoCapture:
		if r.stop != nil {
			r.stop()
		}
		return "the capture ended", nil
	}
	who, _ := am.liftedBy(r)
	am.setQuarantine(cmp.Or(who, store.DaemonAuthor), r.Workload, nil)
	return "the quarantine ended", nil
}

// respond applies a rule to an alert that may trigger it. [Manager.RunModeResponses] applies those that raise a mode.
func (am *Manager) respond(ctx context.Context, rule *config.Response, a *alert.Alert) {
	if rule.Do != config.DoEnforce && am.mayTrigger(a) {
		am.applyRule(ctx, rule, a)
	}
}

// mayTrigger reports whether an alert is recent, open and trusted.
func (am *Manager) mayTrigger(a *alert.Alert) bool {
	now := am.now()
	if now.Sub(a.Last) > respondWithin || !a.Details.Acked.IsZero() || a.Details.Muted.After(now) || a.OnlyQuarantined() {
		return false
	}
	return a.Node == am.cfg.Node || !am.desired.Signing.Verifies() // another member could forge an alert
}

// applyRule applies a rule to each local workload of an alert.
func (am *Manager) applyRule(ctx context.Context, rule *config.Response, a *alert.Alert) {
	now := am.now()
	service, err := identity.ParseService(a.Client.Service)
	if err != nil {
		return // the client is an outside host or the node
	}
	r := activeResponse{Alert: a.ID, Kind: a.Kind, Do: rule.Do, Service: service.String(), Began: now, Until: now.Add(rule.For)}
	for _, name := range a.Details.Workloads {
		if w := am.dataplane.Find(name); w != nil && am.dataplane.ServiceOf(w) == service {
			r.Workload = w.ID()
			am.beginResponse(ctx, rule, r, a, w)
		}
	}
}

// beginResponse starts a response that is not active yet, or only reports it in preview mode.
func (am *Manager) beginResponse(ctx context.Context, rule *config.Response, r activeResponse, a *alert.Alert, w dataplane.Workload) {
	if am.responses.repeats(&r, a, rule.Preview) {
		return
	}
	key := r.key()
	if len(am.responses.seen) > maxSeen {
		clear(am.responses.seen)
	}
	am.responses.seen[key] = r.Began.Add(config.MaxResponse) // keeps a response that does not start from being tried and reported again
	if len(am.responses.active) >= maxActive && !rule.Preview {
		am.recordResponse(r.Alert, r.Kind, fmt.Sprintf("no response: %d are active already", maxActive))
		return
	}
	var text string
	var started bool
	var err error
	switch r.Do {
	case config.DoQuarantine:
		text, started, err = am.quarantineWorkload(ctx, &r, w, rule.Preview)
	case config.DoCapture:
		text, started, err = am.capture(&r, w, rule.Preview)
	}
	if err != nil {
		text = fmt.Sprintf("response %s failed: %v", r.Do, err)
	}
	if rule.Preview {
		text = "preview: " + text
	}
	if started {
		am.responses.seen[key] = r.Until
		am.responses.active = append(am.responses.active, r)
		text += fmt.Sprintf(" until %s; %s ends it", r.Until.Local().Format("Jan _2 15:04:05"), command.AckAlert(r.Alert))
	}
	response := alert.Response{Text: text}
	if r.Name != "" {
		response.Workload, response.Until = r.Name, r.Until
	}
	am.record(r.Alert, r.Kind, response)
}

// repeats reports whether a response is active, was previewed already, or has ended since its alert last occurred.
func (rs *responses) repeats(r *activeResponse, a *alert.Alert, preview bool) bool {
	if slices.ContainsFunc(rs.active, func(x activeResponse) bool { return x.target() == r.target() }) {
		return true
	}
	if ended, seen := rs.seen[r.target()]; seen && !a.Last.After(ended) {
		return true // otherwise the denials that a response causes would start the next one
	}
	ended, seen := rs.seen[r.key()]
	return seen && (preview || !a.Last.After(ended))
}

func (am *Manager) recordResponse(id string, kind alert.Kind, text string) {
	am.record(id, kind, alert.Response{Text: text})
}

func (am *Manager) record(id string, kind alert.Kind, r alert.Response) {
	am.log.Info("response", "alert", id, "what", r.Text)
	r.Time = am.now()
	am.alerts.List.Respond(id, kind, r)
}

// quarantineWorkload puts a workload in quarantine.
func (am *Manager) quarantineWorkload(ctx context.Context, r *activeResponse, w dataplane.Workload, preview bool) (text string, started bool, err error) {
	name, node := am.nameOf(w), directory.WordsOf(am.index.View()).Node()
	if preview {
		return fmt.Sprintf("%s would reach nothing, and lose all clients but its %s", name, node), false, nil
	}
	set, err := quarantineSet(w.Record().Namespace, r.Alert, r.Until)
	if err != nil {
		return "", false, err
	}
	r.Name = w.String()
	am.setQuarantine(store.DaemonAuthor, w.ID(), set)
	if problem := am.awaitQuarantine(ctx, w); problem != "" {
		return fmt.Sprintf("the quarantine of %s is incomplete (%s), and is set", name, problem), true, nil
	}
	return fmt.Sprintf("%s is in quarantine: it reaches nothing, and has lost all clients but its %s", name, node), true, nil
}

// nameOf returns the name of a workload for the text of a response.
func (am *Manager) nameOf(w dataplane.Workload) string {
	return directory.WordsOf(am.index.View()).Choose(w.String(), w.Record().Name)
}

// quarantineSet returns the set of a quarantine for an alert.
func quarantineSet(namespace, alert string, until time.Time) (*policy.Set, error) {
	return state.QuarantineOrder{QuarantineTarget: state.QuarantineTarget{Namespace: namespace}, Alert: alert, Until: until}.Set()
}

// setQuarantine confines a workload to set, or releases it if set is nil.
func (am *Manager) setQuarantine(who, id string, set *policy.Set) {
	am.desired.QuarantineBy(who, id, set)
	am.dataplane.ReconcileAll("quarantine") // the guards of other workloads must now protect it
}
