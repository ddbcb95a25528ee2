package publish_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func (c *cluster) expectSurvey(want bool) {
	c.t.Helper()
	c.advance(time.Minute)
	c.publish()
	if got := c.Publisher.Surveyed().Equal(c.clock()); got != want {
		c.t.Errorf("surveyed: got %v, want %v", got, want)
	}
}

// Only a running pod tells which Services it names.
func TestSurveyFollowsAServiceThatReturns(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.Index.Withdraw("shop/web", identity.SourceCNI)
	c.expectSurvey(true)
	c.expectSurvey(false)
	c.pod("shop/web")
	c.expectSurvey(true)
	c.expectSurvey(false)

	// Of the runs of a job, only the first makes a survey due.
	c.pod("shop/report", "batch.kubernetes.io/job-name=report-1")
	c.expectSurvey(true)
	c.Index.Withdraw("shop/report", identity.SourceCNI)
	c.expectSurvey(false)
	c.pod("shop/report", "batch.kubernetes.io/job-name=report-2")
	c.expectSurvey(false)
}

// No node reports what a pod declares while the pod waits for a node.
func TestSurveyFollowsAJobThatWasPending(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.Index.Upsert(identity.Workload{ID: "pending", Namespace: "shop", Name: "report-1", Service: identity.Service{Namespace: "shop", Name: "report"},
		Labels: identity.Labels{"app": "report", "batch.kubernetes.io/job-name": "report"}, Source: identity.SourceKube})
	c.expectSurvey(true)
	c.Index.Withdraw("pending", identity.SourceKube)
	c.pod("shop/report", "batch.kubernetes.io/job-name=report")
	c.expectSurvey(true)
}

// A Deployment and its migration may be one service.
func TestSurveyFollowsAServiceWithAJob(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.Index.Withdraw("shop/web", identity.SourceCNI)
	c.expectSurvey(true)
	c.pod("shop/web")
	c.Index.View()
	c.Index.Upsert(identity.Workload{ID: "migrate", Namespace: "shop", Name: "web-migrate-1", Service: identity.Service{Namespace: "shop", Name: "web"},
		Labels: identity.Labels{"app": "web", "batch.kubernetes.io/job-name": "web-migrate"}, Source: identity.SourceKube})
	c.Index.View()
	c.Index.Withdraw("migrate", identity.SourceKube)
	c.expectSurvey(true)
}

func TestSurveyFollowsADeploymentAfterItsMigration(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.pod("shop/report", "batch.kubernetes.io/job-name=report-migrate")
	c.expectSurvey(true)
	c.Index.Withdraw("shop/report", identity.SourceCNI)
	c.expectSurvey(false)
	c.pod("shop/report", "pod-template-hash=5d8f7c9b6")
	c.expectSurvey(true)
}
