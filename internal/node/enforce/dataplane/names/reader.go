package names

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
)

// reader reads the DNS responses of one namespace.
type reader struct {
	*firewall.Answers
	cfg   firewall.AnswersConfig
	allow func(flow.Answer) error
	end   context.CancelFunc
	done  chan struct{}

	unseen, failed, overruns uint64 // the counts in Stats that were already reported
}

// listen prepares to read the DNS responses under the rules of spec. It calls prepare when those can be queued, and then
// learns the responses that were only logged before.
func (t *Tracker) listen(ctx context.Context, ns *firewall.Namespace, spec firewall.Spec, prepare func() error) error {
	t.open(ctx, ns, spec)
	r := t.reader
	if r == nil || !r.cfg.Hear || spec.HearsOnly() {
		return prepare()
	}

	r.pause()
	if err := dnsgate.StartQueue(r.Answers); err != nil {
		t.stopReader()
		t.open(ctx, ns, spec) // reports the error if it lasts
		return prepare()
	}
	r.cfg.Hear = false
	err := prepare()
	dnsgate.CatchUp(r.Answers, r.allow)
	t.run(ctx, r)
	return err
}

// leaveQueue unbinds the queue if the active rules, those of spec, only log responses.
func (t *Tracker) leaveQueue(ctx context.Context, ns *firewall.Namespace, spec firewall.Spec) {
	r := t.reader
	if r == nil || r.cfg.Hear || !spec.HearsOnly() {
		return
	}

	r.pause()
	if err := dnsgate.StopQueue(r.Answers, r.allow); err != nil {
		t.stopReader()
		t.open(ctx, ns, spec) // reports the error if it lasts
		return
	}
	r.cfg.Hear = true
	t.run(ctx, r)
}

// open starts, replaces or stops the reader. A failure is only a warning and is retried at the next change.
func (t *Tracker) open(ctx context.Context, ns *firewall.Namespace, spec firewall.Spec) {
	cfg := firewall.AnswersConfig{
		Namespace:     t.scope.Record().NetNS,
		Interfaces:    spec.Interfaces,
		Closed:        spec.AnswersClosed,
		Hear:          spec.HearsOnly(),
		HostResolvers: spec.HostResolvers,
		Of:            ns,
	}
	if t.reader != nil && (!spec.Hears() || !sameSource(t.reader.cfg, cfg)) {
		t.stopReader()
	}
	if t.reader != nil {
		return // it reads the right source already
	}
	if !spec.Hears() {
		t.scope.Warn("answers", "") // clears the warning
		return
	}
	a, err := firewall.OpenAnswers(cfg)
	warning := ""
	if err != nil && len(cfg.HostResolvers) > 0 { // retry without them, to learn at least from the workload's own queries
		warning = fmt.Sprintf("%s: names that Docker resolves on the host are not learned: %v", t.scope, err)
		direct := cfg
		direct.HostResolvers = nil
		a, err = firewall.OpenAnswers(direct)
	}
	if err != nil {
		t.scope.Warn("answers",
			fmt.Sprintf("%s: no names are learned, and the addresses allowed by name are not updated: %v", t.scope, err))
		return
	}
	t.scope.Warn("answers", warning)
	a.Asked = t.Query
	a.OnResponse = t.OnResponse
	if h := t.Holder; h != nil {
		if !cfg.Closed {
			h = h.WithStallMessage(ruleset.MaxAnswerWait, dnsgate.AcceptAll())
		}
		a.WriteOnExit = h.WriteOnExit
	}
	t.reader = &reader{Answers: a, cfg: cfg, allow: func(answer flow.Answer) error {
		err := t.Allow(ns, answer)
		t.scope.NetlinkErrors.Count(telemetry.NetlinkNames, err)
		return err
	}}
	t.answers.Store(a)
	t.run(ctx, t.reader)
}

// run applies DNS responses on a new goroutine until the reader is paused or ctx ends.
func (t *Tracker) run(ctx context.Context, r *reader) {
	ctx, r.end = context.WithCancel(ctx)
	r.done = make(chan struct{})
	r.OnTrusted = func(response []byte) { t.learnAliases(ctx, response) }
	go func() {
		defer close(r.done)
		if err := r.Run(ctx, r.allow); err != nil {
			t.scope.Log().Error("DNS response reader stopped", "err", err)
		}
	}()
}

// pause ends the goroutine of the reader. Its sockets stay open.
func (r *reader) pause() {
	r.end()
	<-r.done
}

// sameSource compares the fields that a reader cannot change. It runs for every change of the rules.
func sameSource(a, b firewall.AnswersConfig) bool {
	return a.Namespace == b.Namespace && a.Closed == b.Closed && a.Of == b.Of &&
		slices.EqualFunc(a.Interfaces, b.Interfaces, firewall.Interface.Equal) && slices.Equal(a.HostResolvers, b.HostResolvers)
}

// stopReader stops reading responses.
func (t *Tracker) stopReader() {
	if t.reader == nil {
		return
	}
	t.reader.pause()
	t.answers.Store(nil)
	if err := t.reader.Close(); err != nil {
		t.scope.Log().Warn("DNS answers not closed", "err", err)
	}
	t.reader = nil
}
