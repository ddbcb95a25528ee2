package cli

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

const (
	// suspectAfter is how long a response may take before the daemon is tested with a trivial request.
	suspectAfter = 2 * time.Second
	// slowAfter is how long that request may take before the user is told about the wait.
	slowAfter = 3 * time.Second
	// frozenAfter is how long a second one may take. A busy machine or API server answers sooner, and needs no remedy.
	frozenAfter = 25 * time.Second
	// stillFrozenAfter replaces those waits once the daemon was found frozen, because a command makes several requests.
	stillFrozenAfter = time.Second

	// maxRead and maxWrite limit a request to a daemon that keeps answering trivial ones. A write may wait ten minutes for
	// other nodes.
	maxRead  = 5 * time.Minute
	maxWrite = 20 * time.Minute
)

func socketTransport(socket string) http.RoundTripper {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &http.Transport{DialContext: dial, DisableCompression: true}
}

// watchedTransport ends a request that waits for a frozen daemon. A daemon that is only busy with the request still
// answers a trivial one. A stream and a command that runs until it is stopped are meant to wait, so they only get a warning.
type watchedTransport struct {
	env    *Env
	next   http.RoundTripper
	remedy terminal.Text
}

// daemonState is what the requests of one invocation have found out about the daemon.
type daemonState struct {
	slowWarning, frozenWarning sync.Once
	frozen                     atomic.Bool
}

// watched adds the deadlines and warnings to a transport. program is how the user runs this tool.
func (env *Env) watched(next http.RoundTripper, program string) http.RoundTripper {
	repair := terminal.Textf("Check its log, and restart it: %s", terminal.Verbatim("systemctl restart bulkheadd"))
	if env.Kube != nil {
		repair = terminal.Textf("Check the API server, and restart the pod of a stuck daemon or drain its node; see: %s",
			terminal.Verbatim("kubectl get pod -A -o wide -l app.kubernetes.io/name=bulkhead"))
	}
	remedy := terminal.Textf("Its rules stay active. %s; only if calls are blocked or containers cannot start, "+
		"allow all traffic with the emergency switch: %s", repair, terminal.Verbatim(program+" mode --all learn"))
	return watchedTransport{env, next, remedy}
}

func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.env.Watch || t.env.untilStopped || r.URL.Query().Has("follow") {
		defer t.watch(func() {
			t.env.daemon.frozenWarning.Do(func() { t.warn("the daemon does not answer; still waiting. %s", t.remedy) })
		})()
		return t.next.RoundTrip(r)
	}

	if t.env.daemon.frozen.Load() && !t.answersWithin(context.Background(), stillFrozenAfter) {
		return nil, t.noAnswer("")
	}
	t.env.daemon.frozen.Store(false)

	limit, unknown := maxRead, ""
	if r.Method != http.MethodGet {
		limit, unknown = maxWrite, " If the command makes a change, that may still take effect."
	}
	ctx, giveUp := context.WithCancelCause(r.Context())
	deadline := time.AfterFunc(limit, func() { giveUp(t.noAnswer(unknown)) })
	stopWatching := t.watch(func() {
		t.env.daemon.frozen.Store(true)
		giveUp(t.noAnswer(unknown))
	})
	body := &watchedBody{ctx: ctx, done: func() {
		deadline.Stop()
		stopWatching()
		giveUp(nil)
	}}

	resp, err := t.next.RoundTrip(r.WithContext(ctx))
	if err != nil {
		defer body.done()
		return nil, body.explain(err)
	}
	body.ReadCloser, resp.Body = resp.Body, body
	return resp, nil
}

func (t watchedTransport) noAnswer(note string) error {
	return api.Errorf(api.NotReady, "the daemon does not answer.%s %s", note, t.remedy.String())
}

func (t watchedTransport) warn(format string, args ...any) {
	t.env.View(t.env.Err).Warning("bulkhead: warning: ", format, args...)
}

// watch tests the daemon until stop is called, and calls frozen at most once.
func (t watchedTransport) watch(frozen func()) (stop func()) {
	var watcher sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background()) // without the request's scope, which may include other nodes
	watcher.Go(func() {
		for Sleep(ctx, suspectAfter) {
			if t.answersWithin(ctx, slowAfter) {
				continue
			}
			t.env.daemon.slowWarning.Do(func() { t.warn("the daemon has not answered yet; still waiting") })
			if !t.answersWithin(ctx, frozenAfter) {
				frozen()
				return
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// watchedBody keeps a request watched until its response is closed, because a daemon can also freeze while it writes.
type watchedBody struct {
	io.ReadCloser
	ctx  context.Context // of the request
	done func()
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		err = b.explain(err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.done()
	return b.ReadCloser.Close()
}

// explain replaces the error of a request that was given up by the reason.
func (b *watchedBody) explain(err error) error {
	if cause := context.Cause(b.ctx); api.HasCode(cause, api.NotReady) {
		return cause
	}
	return err
}

func (t watchedTransport) answersWithin(ctx context.Context, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	_, _ = api.NewClientWithTransport("", t.next).Generation(ctx, 0) // an error is an answer too
	return !errors.Is(ctx.Err(), context.DeadlineExceeded)
}

// CloseIdleConnections serves [api.Client.Close].
func (t watchedTransport) CloseIdleConnections() {
	(&http.Client{Transport: t.next}).CloseIdleConnections()
}
