package cli

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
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
)

func socketTransport(socket string) http.RoundTripper {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &http.Transport{DialContext: dial, DisableCompression: true}
}

// watchedTransport warns when a request waits for a frozen daemon. A daemon that is only busy with the request still
// answers a trivial one. The request continues in any case, because the daemon may resume.
type watchedTransport struct {
	next                 http.RoundTripper
	warnSlow, warnFrozen func()
}

// watched adds the warnings to a transport. Each is printed once. program is how the user runs this tool.
func (env *Env) watched(next http.RoundTripper, program string) http.RoundTripper {
	repair := terminal.Textf("Check its log, and restart it: %s", terminal.Verbatim("systemctl restart bulkheadd"))
	if env.Kube != nil {
		repair = terminal.Textf("Check the API server, and restart the pod of a stuck daemon or drain its node; see: %s",
			terminal.Verbatim("kubectl get pod -A -o wide -l app.kubernetes.io/name=bulkhead"))
	}
	slow := func() {
		env.View(env.Err).Warning("bulkhead: warning: ", "the daemon has not answered yet; still waiting")
	}
	frozen := func() {
		env.View(env.Err).Warning("bulkhead: warning: ", "the daemon does not answer; still waiting. Its rules stay active. "+
			"%s; only if calls are blocked or containers cannot start, "+
			"allow all traffic with the emergency switch: %s", repair, terminal.Verbatim(program+" mode --all learn"))
	}
	return watchedTransport{next, func() { env.slowWarning.Do(slow) }, func() { env.frozenWarning.Do(frozen) }}
}

func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	answered, stop := context.WithCancel(context.Background()) // without the request's scope, which may include other nodes
	defer stop()
	watcher.Go(func() {
		for Sleep(answered, suspectAfter) {
			if t.answersWithin(answered, slowAfter) {
				continue
			}
			t.warnSlow()
			if !t.answersWithin(answered, frozenAfter) {
				t.warnFrozen()
				return
			}
		}
	})
	return t.next.RoundTrip(r)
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
