package webhook

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	admissionv1 "k8s.io/api/admission/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	_ "github.com/bulkhead-firewall/bulkhead/internal/testkit/bubbles"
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

func TestPreviewsShareASlowSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := make(chan *impact.Evidence)
		collect := func(context.Context, map[string]bool) *impact.Evidence { return <-answer }
		s := surveys{collect: collect, requests: make(chan *survey, 1)}
		go s.run(t.Context())
		begin := time.Now()
		for range 3 {
			if _, current := s.recent(t.Context(), map[string]bool{"n1": true}); current || time.Since(begin) != surveyWait { // the clock is simulated
				t.Fatalf("waited %v for a node that does not respond", time.Since(begin))
			}
		}
		late := &impact.Evidence{}
		answer <- late
		synctest.Wait()
		if got, current := s.recent(t.Context(), map[string]bool{"n1": true}); got != late || !current {
			t.Error("a recent survey was not reused")
		}
		time.Sleep(2 * surveyReuse)
		if got, current := s.recent(t.Context(), map[string]bool{"n1": true}); got != late || current {
			t.Error("the previous survey was not used while the next one is late")
		}
		answer <- &impact.Evidence{}
		synctest.Wait()
		if got, _ := s.recent(t.Context(), map[string]bool{"n1": true}); got == nil || got == late {
			t.Error("an old survey was not repeated")
		}
	})
}

func TestBurstAsksEachAffectedNodeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked []string
		collect := func(_ context.Context, fresh map[string]bool) *impact.Evidence {
			asked = append(asked, strings.Join(slices.Sorted(maps.Keys(fresh)), "+"))
			return &impact.Evidence{}
		}
		s := surveys{collect: collect, requests: make(chan *survey, 1)}
		go s.run(t.Context())

		for range 2 {
			for _, nodes := range []map[string]bool{{"a": true}, {"a": true, "b": true, "c": true}, {"a": true}, nil, {"c": true}} {
				if _, current := s.recent(t.Context(), nodes); !current {
					t.Errorf("the survey for %v is late", nodes)
				}
			}
			time.Sleep(surveyReuse + time.Millisecond)
		}
		if want := []string{"a", "b+c", "a", "b+c"}; !slices.Equal(asked, want) {
			t.Errorf("asked %q, want %q", asked, want)
		}
	})
}

func TestHungNodeDelaysOnlyItsPreviews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		collect := func(ctx context.Context, fresh map[string]bool) *impact.Evidence {
			if fresh["hung"] {
				<-ctx.Done()
			}
			return &impact.Evidence{}
		}
		s := surveys{collect: collect, requests: make(chan *survey, 1)}
		go s.run(t.Context())

		for _, node := range []string{"a", "hung", "a"} {
			if _, current := s.recent(t.Context(), map[string]bool{node: true}); current != (node == "a") {
				t.Errorf("the survey for node %s: current is %v", node, current)
			}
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
