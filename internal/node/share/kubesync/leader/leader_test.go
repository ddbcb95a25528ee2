package leader

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

type election struct {
	t      *testing.T
	server livetest.Server
	source *live.Source
	now    time.Time
}

func newElection(t *testing.T) *election {
	x := &election{t: t, now: time.Now()}
	var err error
	x.source, err = live.New(live.Config{Kubeconfig: livetest.Kubeconfig(t, x.server.Start(t, nil))}, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// candidate returns an Elector whose clock differs from the others' by skew.
func (x *election) candidate(name string, skew time.Duration) *Elector {
	return &Elector{Client: restclient.New(x.source.Client(), time.Minute), Namespace: "system", Name: "bulkhead", Identity: name,
		Now:    func() time.Time { return x.now.Add(skew) },
		Owners: func(context.Context) ([]metav1.OwnerReference, error) { return nil, nil }}
}

// after advances the clocks and lets a candidate try.
func (x *election) after(d time.Duration, e *Elector, wantLeading bool) {
	x.t.Helper()
	x.now = x.now.Add(d)
	if err := e.attempt(x.t.Context()); err != nil || e.Leading() != wantLeading {
		x.t.Fatalf("%s: leading = %v, error %v; want %v", e.Identity, e.Leading(), err, wantLeading)
	}
}

func TestTakeover(t *testing.T) {
	x := newElection(t)
	a, b := x.candidate("a", 0), x.candidate("b", time.Hour)
	x.after(0, a, true)
	for range 3 {
		x.after(term, a, true)
		x.after(0, b, false)
	}
	x.after(term-time.Second, b, false)
	if a.Leading() {
		t.Error("a still leads just before its term ends")
	}
	x.after(time.Second, b, true)
	x.after(0, a, false)
	x.after(0, x.candidate("b", 0), true) // a restart
}

func TestConcurrentCandidates(t *testing.T) {
	x := newElection(t)
	var all sync.WaitGroup
	var candidates []*Elector
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		e := x.candidate(name, 0)
		candidates = append(candidates, e)
		all.Go(func() {
			if err := e.attempt(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if leaders := slices.DeleteFunc(candidates, func(e *Elector) bool { return !e.Leading() }); len(leaders) != 1 {
		t.Errorf("%d leaders, want 1", len(leaders))
	}
}

func TestLeadershipEndsWithoutRenewal(t *testing.T) {
	x := newElection(t)
	a := x.candidate("a", 0)
	x.after(0, a, true)
	x.server.Refuse("Lease", http.StatusForbidden)
	if err := a.attempt(t.Context()); !apierrors.IsForbidden(err) || !a.Leading() {
		t.Errorf("after one failure: leading = %v, error %v", a.Leading(), err)
	}
	if x.now = x.now.Add(term); a.Leading() {
		t.Error("still leading after the term")
	}
}
