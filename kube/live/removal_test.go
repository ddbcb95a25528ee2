package live

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"path"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"k8s.io/client-go/rest"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// TestRemoved verifies that a removal needs two responses and the evidence of a deletion.
func TestRemoved(t *testing.T) {
	const (
		daemonSet = "kind: DaemonSet\nmetadata:\n  name: bulkhead\n  namespace: bulkhead-system\n"
		namespace = "kind: Namespace\nmetadata:\n  name: bulkhead-system\n"
		leaving   = "  deletionTimestamp: 2026-01-02T03:04:05Z\n"

		served, denied, unauthorized, broken = 0, http.StatusForbidden, http.StatusUnauthorized, http.StatusInternalServerError
	)
	type step func(*testing.T, *livetest.Server)
	apply := func(text string) step { return func(t *testing.T, s *livetest.Server) { s.Apply(t, text) } }
	remove := func(t *testing.T, s *livetest.Server) { s.Delete(t, daemonSet) }
	revoke := func(_ *testing.T, s *livetest.Server) { s.RefuseAll(denied) }
	for name, tt := range map[string]struct {
		before, during, between step  // before and during the watch, and between the first two queries
		statuses                []int // of the queries for the DaemonSet; the last is repeated
		want                    bool
	}{
		"restart or drain":                       {during: apply(daemonSet)},
		"deleted, waiting for its pods":          {during: apply(daemonSet + leaving), want: true},
		"deleted":                                {during: remove, want: true},
		"deleted, then the permissions":          {during: remove, statuses: []int{served, denied}, want: true},
		"deleted together with the permissions":  {during: remove, statuses: []int{denied, unauthorized}, want: true},
		"deleted between two connections":        {before: remove, statuses: []int{denied, unauthorized}, want: true},
		"deleted and created again":              {during: remove, between: apply(daemonSet)},
		"deleted with its namespace, pods first": {during: apply(namespace + leaving), want: true},
		"permissions revoked":                    {during: apply(daemonSet), statuses: []int{denied, denied}},
		"permissions revoked before the watch":   {before: revoke, statuses: []int{denied, unauthorized}},
		"deleted, and one response is lost":      {during: remove, statuses: []int{broken, served}, want: true},
		"deleted, and the server is slow":        {during: remove, statuses: []int{broken, denied}, want: true},
		"the server is down":                     {during: apply(daemonSet), statuses: []int{broken, broken}},
		"the server goes down":                   {during: remove, statuses: []int{served, broken}},
		"only the last try is answered":          {during: remove, statuses: []int{broken, broken, broken, broken, broken, served, broken, served}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var server livetest.Server
				run := func(s step) {
					if s != nil {
						s(t, &server)
					}
				}
				run(apply(namespace + "---\n" + daemonSet))
				run(tt.before)
				var queries atomic.Int32
				server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
					if q := r.URL.Query(); q.Has("watch") && q.Get("resourceVersion") < "2" {
						t.Errorf("the watch starts before the list, at version %q", q.Get("resourceVersion"))
					}
					if path.Base(r.URL.Path) != "bulkhead" {
						return false
					}
					n := queries.Add(1)
					if n == 2 {
						run(tt.between)
					}
					status := served
					if len(tt.statuses) > 0 {
						status = tt.statuses[min(int(n), len(tt.statuses))-1]
					}
					if status != served {
						livetest.Fail(w, status, http.StatusText(status))
					}
					return status != served
				})
				r := inMemoryRemoval(t, &server)
				go r.Run(t.Context())
				synctest.Wait()
				run(tt.during)
				synctest.Wait()
				if got, err := r.Removed(t.Context()); got != tt.want {
					t.Errorf("removed: %v, %v, want %v", got, err, tt.want)
				}
			})
		})
	}
}

// inMemoryRemoval connects a Removal of bulkhead-system/bulkhead to a server through pipes, so that its timeouts can
// follow the clock of package synctest.
func inMemoryRemoval(t *testing.T, server *livetest.Server) *Removal {
	l := &pipeListener{conns: make(chan net.Conn)}
	l.closed, l.close = context.WithCancel(context.Background())
	transport := &http.Transport{DialContext: l.dial}
	connection, err := restclient.Dial(&rest.Config{Host: server.Start(t, l), APIPath: "/", Transport: transport})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &Removal{client: restclient.New(connection, requestTimeout), namespace: "bulkhead-system", name: "bulkhead",
		log: slog.New(slog.DiscardHandler), followed: make(chan struct{})}
}

// pipeListener accepts the connections of its dial method.
type pipeListener struct {
	conns  chan net.Conn
	closed context.Context
	close  context.CancelFunc
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.close(); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }
