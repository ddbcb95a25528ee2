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
	// frozenAfter is how long that request may take.
	frozenAfter = 3 * time.Second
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
	next http.RoundTripper
	warn func()
}

// watched adds the warning to a transport. program is how the user runs this tool.
func (env *Env) watched(next http.RoundTripper, program string) http.RoundTripper {
	warn := func() {
		env.Stderr().Warning("bulkhead: warning: ", "the daemon does not answer; still waiting. To allow all traffic and let containers start, "+
			"use the emergency switch: %s", terminal.Verbatim(program+" mode --all learn"))
	}
	return watchedTransport{next, func() { env.frozenWarning.Do(warn) }}
}

func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	answered, stop := context.WithCancel(context.Background()) // without the request's scope, which may include other nodes
	defer stop()
	watcher.Go(func() {
		for Sleep(answered, suspectAfter) {
			if t.isFrozen(answered) {
				t.warn()
				return
			}
		}
	})
	return t.next.RoundTrip(r)
}

func (t watchedTransport) isFrozen(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, frozenAfter)
	defer cancel()
	_, _ = api.NewClientWithTransport("", t.next).Generation(ctx, 0) // an error is an answer too
	return errors.Is(ctx.Err(), context.DeadlineExceeded)
}

// CloseIdleConnections serves [api.Client.Close].
func (t watchedTransport) CloseIdleConnections() {
	(&http.Client{Transport: t.next}).CloseIdleConnections()
}
