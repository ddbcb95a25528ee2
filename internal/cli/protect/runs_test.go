package protect_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

const (
	runsQuestion  = "runs:shop/db:TCP/5432"
	runsLabel     = identity.ServiceNameLabel + "=job-test"
	endedQuestion = "ended:shop/job-17-test"
	areRuns       = " --answer " + endedQuestion + "=runs"
)

// startRun starts a workload that only its name identifies, and returns its call of the database.
func (s *scene) startRun(service string, labels identity.Labels) call {
	s.start(service, func(w *identity.Workload) { w.Labels = labels })
	return call{service, "shop/db", 5432}
}

func newShopWithRuns(t *testing.T) *scene {
	s := newShop(t)
	for _, service := range []string{"shop/job-17-test", "shop/job-18-test"} {
		s.dial(s.startRun(service, nil))
		s.Index.Withdraw(service, identity.SourceCNI)
	}
	return s
}

func TestRunsByNameNeedAnAnswer(t *testing.T) {
	s := newShopWithRuns(t)
	s.protect("", "--yes", runsQuestion, endedQuestion, runsLabel, "!"+finished)
	s.protect("", "--yes --answer "+runsQuestion+"=label"+areRuns, "Done.")
	s.protect("", "--yes", "single runs", "2 of 2 services are enforced", finished)

	s.expect(true, apiCall, s.startRun("shop/job-test", identity.Labels{identity.ServiceNameLabel: "job-test"}))
	s.expect(false, s.startRun("shop/job-19-test", nil))
}

func TestLateAnswerAboutRunsIsRecorded(t *testing.T) {
	s := newShopWithRuns(t)
	s.protect("", "--yes --answer "+runsQuestion+"=label", "Done.")
	s.protect("", "--yes", "2 of 4 services are enforced", endedQuestion, "!"+finished)

	s.protect("", "--yes"+areRuns, finished)
	s.protect("", "--yes", "single runs", "2 of 2 services are enforced", finished)
}

func TestRunningNamesakeWaitsForTheAnswer(t *testing.T) {
	s := newShopWithRuns(t)
	running := s.startRun("shop/job-19-test", nil)
	s.dial(running)
	const args = "--yes --accept traffic,start"
	s.protect("", args+" --answer "+runsQuestion+"=label", "Done.")
	s.protect("", args, endedQuestion, "!"+finished)
	s.protect("", args+areRuns, finished)
	if d := s.decide(running); d.Egress.Isolated {
		t.Errorf("got %+v, want no policy for a name that will not return", d.Egress)
	}
}

// A number in a name may be a year or a customer.
func TestStoppedNamesakesAreProtected(t *testing.T) {
	const args = "--yes --accept traffic,start"
	s := newShopWithRuns(t)
	s.protect("", args+" --answer "+runsQuestion+"=observed --answer "+endedQuestion+"=services", "Done.")
	s.protect("", args, "4 of 4 services are enforced", finished)

	s.expect(true, s.startRun("shop/job-17-test", nil))
	if d := s.decide(call{"shop/job-17-test", "shop/api", 80}); !d.Egress.Isolated {
		t.Errorf("got %+v, want the calls of the restarted service restricted", d.Egress)
	}
}

func TestOutputsAboutARunNameTheLabel(t *testing.T) {
	s := newShopWithRuns(t)
	s.protect("", "--yes --answer "+runsQuestion+"=observed"+areRuns)
	s.protect("", "--yes"+areRuns, finished)
	nodetest.Run(t, s.Alerting.Run)
	next := s.startRun("shop/job-19-test", nil)
	if s.dial(next) {
		t.Fatal("the next run passed, want a denial")
	}

	x, err := s.Query.Explain(t.Context(), api.ExplainRequest{Client: next.client, Server: next.server, Protocol: "TCP", Port: next.port})
	s.check(err)
	outputs := map[string]string{"explain": strings.Join(x.Notes, "\n")}
	for _, line := range []string{"review", "policy generate", "allow shop/job-19-test shop/db 5432 --dry-run"} {
		outputs[line], err = s.execute("", strings.Fields(line))
		s.check(err)
	}
	for name, out := range outputs {
		if !strings.Contains(out, runsLabel) {
			t.Errorf("%s: want %s in:\n%s", name, runsLabel, out)
		}
	}

	wait.For(t, "the advice of the alert", func() error {
		s.clock.Add(1) // an alert waits for further events
		alerts, err := s.client.Alerts(t.Context(), "denied", 0)
		if text := fmt.Sprintf("%s", alerts); strings.Count(text, runsLabel) != 1 {
			return fmt.Errorf("got %s, %v", text, err)
		}
		return nil
	})
}
