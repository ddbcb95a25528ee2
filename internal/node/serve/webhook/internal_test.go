package webhook

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	admissionv1 "k8s.io/api/admission/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

func TestBusyWorkersDoNotDelayTheResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), responseTimeout)
		defer cancel()
		r := &admissionv1.AdmissionRequest{}
		r.Resource.Resource, r.Object.Raw = "policies", []byte(`{"metadata": {"name": "db"}}`)
		w := &Webhook{previews: make(chan preview)}
		if got := w.review(ctx, r); len(got) != 1 || !strings.Contains(got[0], "could not preview this change in time") {
			t.Errorf("warnings %q", got)
		}
	})
}

// cluster counts the work of surveys. The node "hung" never responds.
type cluster struct {
	known func() *impact.Evidence
	hung  bool // sweeps do not end

	mu              sync.Mutex
	polls           []string
	sweeps, surveys int
}

func (c *cluster) Poll(ctx context.Context, nodes []string, done func(string)) {
	c.mu.Lock()
	c.polls = append(c.polls, strings.Join(slices.Sorted(slices.Values(nodes)), "+"))
	c.mu.Unlock()
	rpc.Each(nodes, func(_ int, node string) {
		if node == "hung" {
			<-ctx.Done()
		}
		done(node)
	})
}

func (c *cluster) Sweep(ctx context.Context, _ map[string]bool) {
	c.sweeps++
	if c.hung {
		<-ctx.Done()
	}
}

func (c *cluster) Known(context.Context) *impact.Evidence {
	c.surveys++
	if c.known != nil {
		return c.known()
	}
	return &impact.Evidence{}
}

func (c *cluster) start(t *testing.T) *surveys {
	s := newSurveys(c)
	go s.run(t.Context())
	return s
}

func set(nodes ...string) map[string]bool {
	out := map[string]bool{}
	for _, node := range nodes {
		out[node] = true
	}
	return out
}

func TestPreviewsShareASlowSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := make(chan *impact.Evidence)
		c := &cluster{known: func() *impact.Evidence { return <-answer }}
		s := c.start(t)
		begin := time.Now()
		for range 3 {
			if _, current := s.recent(t.Context(), set("n1"), nil); current || time.Since(begin) != combineWait { // the clock is simulated
				t.Fatalf("waited %v for a survey that does not end", time.Since(begin))
			}
		}
		late := &impact.Evidence{}
		answer <- late
		synctest.Wait()
		if got, current := s.recent(t.Context(), set("n1"), nil); got != late || !current {
			t.Error("a recent survey was not reused")
		}
		time.Sleep(2 * surveyReuse)
		if got, current := s.recent(t.Context(), set("n1"), nil); got != late || current {
			t.Error("the previous survey was not used while the next one is late")
		}
		answer <- &impact.Evidence{}
		synctest.Wait()
		if got, _ := s.recent(t.Context(), set("n1"), nil); got == nil || got == late {
			t.Error("an old survey was not repeated")
		}
	})
}

func TestBurstAsksEachAffectedNodeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		s := c.start(t)
		for range 2 {
			for _, nodes := range []map[string]bool{set("a"), set("a", "b", "c"), set("a"), nil, set("c")} {
				if _, current := s.recent(t.Context(), nodes, nodes); !current {
					t.Errorf("the survey for %v is late", nodes)
				}
			}
			time.Sleep(pollReuse + time.Millisecond)
		}
		if want := []string{"a", "b+c", "a", "b+c"}; !slices.Equal(c.polls, want) || c.surveys != 4 {
			t.Errorf("asked %q for %d surveys, want %q for 4", c.polls, c.surveys, want)
		}
	})
}

func TestObjectsOfANamespaceShareOneSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var nodes []string
		for i := range 50 {
			nodes = append(nodes, fmt.Sprint("n", i))
		}
		c := &cluster{}
		s := c.start(t)
		for _, node := range nodes {
			if _, current := s.recent(t.Context(), set(node), set(nodes...)); !current {
				t.Errorf("the survey for %s is late", node)
			}
			time.Sleep(20 * time.Millisecond)
		}
		if len(c.polls) != 1 || c.sweeps != 1 || c.surveys != 1 {
			t.Errorf("%d polls, %d sweeps and %d surveys, want one of each", len(c.polls), c.sweeps, c.surveys)
		}
	})
}

func TestHungNodeHoldsBackOnlyItsPreviews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{hung: true}
		s := c.start(t)
		for _, node := range []string{"a", "hung", "a", "b", "hung", "c"} {
			if _, current := s.recent(t.Context(), set(node), set(node, "hung")); current != (node != "hung") {
				t.Errorf("the survey for node %s: current is %v", node, current)
			}
		}
		synctest.Wait() // for the sweep, which no preview has seen end
		if want := []string{"a+hung", "b", "c"}; !slices.Equal(c.polls, want) || c.sweeps != 1 {
			t.Errorf("asked %q with %d sweeps, want %q with 1", c.polls, c.sweeps, want)
		}
	})
}

func TestRenewal(t *testing.T) {
	now := time.Now()
	data, err := generateCredentials("a.svc", now)
	if err != nil {
		t.Fatal(err)
	}
	c, err := readCredentials(data)
	if err != nil {
		t.Fatal(err)
	}
	if !c.usable("a.svc", now) || c.usable("b.svc", now) || c.usable("a.svc", now.Add(validity-renewBefore/2)) {
		t.Error("want a certificate that is used only for its host, and renewed before it expires")
	}
	delete(data, tokenKey)
	if _, err := readCredentials(data); err == nil {
		t.Error("credentials without a token were accepted")
	}
}
