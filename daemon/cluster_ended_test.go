package daemon

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// TestClusterEndedJob: a node that joins after a job has ended selects the job's pods in its policies as the node does
// on which the job ran.
func TestClusterEndedJob(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a := l.start(0)
	db, job := l.nodes[0].routed("db-1"), l.nodes[0].routed("report-1")
	db.serve(5432)
	a.add(db, job)
	l.nodes[0].must(job.reaches(db.v4, 5432))
	eventually(t, "the edge", func() error {
		return a.sees("shop/report shop/db TCP/5432")
	})
	a.cni(job.request("DEL"))
	eventually(t, "the job's labels are told", func() error {
		if !strings.Contains(a.out.String(), "services without a workload sent") {
			return errors.New("its log does not say so")
		}
		return nil
	})
	b := l.start(1)
	eventually(t, "the second node writes what the first one does", func() error {
		want, err := a.client.Generate(ctx, "shop", "shop/db", "native")
		a.n.must(err)
		got, err := b.client.Generate(ctx, "shop", "shop/db", "native")
		if err != nil || !strings.Contains(got, "app: report") || got != want {
			return fmt.Errorf("%v\n%s\nwant\n%s", err, got, want)
		}
		return nil
	})
}

// TestClusterRestartKnowsOthers: what a pod of another node did while no daemon ran here is its own, also where its
// address had another owner before.
func TestClusterRestartKnowsOthers(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	web, db := l.nodes[0].routed("web-1"), l.nodes[1].routed("db-1")
	db.serve(5432)
	a.add(web)
	b.add(db)
	calls := func(what string) {
		t.Helper()
		eventually(t, what, func() error {
			return errors.Join(web.reaches(db.v4, 5432), b.sees("shop/web shop/db TCP/5432"))
		})
	}
	calls("a call is seen")
	knows := func(what string, want int) {
		t.Helper()
		eventually(t, what, func() error {
			list, err := b.client.Workloads(ctx)
			if err == nil && len(list) != want {
				err = fmt.Errorf("%d workloads", len(list))
			}
			return err
		})
	}
	a.cni(web.request("DEL"))
	knows("the other node hears that the pod ended", 1)
	a.add(web)
	knows("the other node hears that the pod started again", 2) // it stops right after the call, so it cannot name it later
	calls("a call after the pod's restart")
	b.stop()
	for range 5 {
		l.nodes[0].must(web.reaches(db.v4, 5432))
	}
	b = l.start(1)
	eventually(t, "the calls of that time are counted", func() error {
		if e := b.edges()["shop/web shop/db TCP/5432"]; e.Count < 7 {
			return fmt.Errorf("%+v", b.edges())
		}
		return nil
	})
}
