// Package monitor defines how the dataplane runs the components that observe a workload: the flow log, tamper
// detection, DNS names, usage and probes. Each owns its state and implements [Monitor]; a [Scope] is its only access to
// the daemon.
package monitor

import (
	"fmt"
	"log/slog"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PollEvery is the interval of [Counters] polls. It fits several times into the lifetime of a set element
// (firewall.SeenTimeout), because an element's unread count is lost when it expires.
const PollEvery = hostnet.PollInterval

// Monitor observes one workload. All calls come from the goroutine of that workload, and those with a namespace only
// while it is open.
type Monitor interface {
	// Applied is called after the rules have changed. No ADD waits for it.
	Applied(*firewall.Namespace)
	// Poll does the work that is due.
	Poll(*firewall.Namespace, Due)
	// Stop takes the last readings before the namespace is closed. If remove is set, the rules are removed next, and
	// the monitor removes its own tables.
	Stop(remove bool)
	// Close releases descriptors. It follows the removal of all tables, because closing a netfilter socket waits for
	// the kernel to free those deleted before.
	Close() error
}

// Due is a set of reasons for a poll.
type Due uint8

const (
	Woken    Due = 1 << iota // a monitor asked for it
	Second                   // at most once a second, and only while the workload needs attention
	Counters                 // every PollEvery
	Sweep                    // the rules are due for verification
)

// Workload is the read-only view that a monitor has of its workload. It is safe for concurrent use.
type Workload interface {
	ID() string
	String() string
	Log() *slog.Logger
	Record() store.Workload
	Spec() firewall.Spec // of the active rules
	Adopted() bool       // a previous daemon had the workload
}

// Scope is one workload on its node.
type Scope struct {
	*env.Env
	Workload
	Host *hostnet.Monitor

	warned *sync.Map // the keys of the warnings that were set
}

// NewScope returns the scope of a workload.
func NewScope(e *env.Env, w Workload, host *hostnet.Monitor) Scope {
	return Scope{Env: e, Workload: w, Host: host, warned: new(sync.Map)}
}

// Log returns a logger that names the workload.
func (s Scope) Log() *slog.Logger { return s.Workload.Log() }

// Identity returns the workload as the index has it, or nil if it has ended.
func (s Scope) Identity() *identity.Workload { return s.Index.View().Workload(s.ID()) }

// Warn sets a status warning about the workload, or clears it if text is empty.
func (s Scope) Warn(topic, text string) { s.SetWarning(topic, api.Warning{Text: text}) }

// SetWarning is like Warn, for a warning that has a kind.
func (s Scope) SetWarning(topic string, w api.Warning) {
	key := topic + " " + s.ID()
	if w.Text != "" {
		s.warned.Store(key, nil)
	}
	s.Health.SetWarning(key, w)
}

// WarnIf is [health.Status.WarnIf] for a warning about the workload.
func (s Scope) WarnIf(topic string, condition bool, format string, args ...any) {
	text := ""
	if condition {
		text = fmt.Sprintf(format, args...)
	}
	s.Warn(topic, text)
}

// ClearWarnings clears all warnings of a workload that has ended, whichever monitor set them.
func (s Scope) ClearWarnings() {
	for key := range s.warned.Range {
		s.Health.Warn(key.(string), "")
	}
}

// AlertTampering raises an alert about a change in the workload.
func (s Scope) AlertTampering(t alert.Tampering) {
	t.Workload = s.Identity()
	s.Alerts.Send(t.Alert(s.Config.Node))
}

// AlertLimit raises an alert about a limit that the workload has reached because of client.
func (s Scope) AlertLimit(client alert.Party, severity alert.Severity, verdict policy.Verdict, reason, advice string) {
	now := s.Now()
	s.Alerts.Send(alert.Alert{
		Kind:     alert.Bound,
		Severity: severity,
		Time:     now,
		First:    now,
		Last:     now,
		Count:    1,
		Node:     s.Config.Node,
		Client:   client,
		Server:   alert.Party{Workload: s.String()},
		Reason:   reason,
		Verdict:  verdict,
		Advice:   advice,
	})
}
