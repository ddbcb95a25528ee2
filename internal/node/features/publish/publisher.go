package publish

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/cluster"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
)

const (
	// minInterval is the time between rounds. It grows if computing a round takes more than 1/idleFactor of it.
	minInterval = 5 * time.Second
	maxInterval = 10 * time.Minute
	idleFactor  = 20
	// reloadEvery is the interval at which all objects are read, to repair those that were changed or deleted.
	reloadEvery = time.Hour
	// retryAfter is the delay after a failed write or list.
	retryAfter = 30 * time.Second

	// A survey makes every node inspect its workloads. It runs every surveyEvery, or sooner if the cluster has changed or
	// the last survey had gaps. The minimum interval is surveyPerNode times the number of nodes, but at least surveyGap.
	surveyEvery   = 10 * time.Minute
	surveyPerNode = time.Second
	surveyGap     = 15 * time.Second
)

// Options are the dependencies of the [Publisher].
type Options struct {
	env.Env
	Pipeline   *alerting.Pipeline
	Desired    *desired.State
	Observer   *observe.Observer
	Kubernetes *kubesync.API
	Inventory  *kubesync.Inventory
	Cluster    *cluster.Member
}

// Publisher keeps the ServiceGraph objects up to date. Only the goroutine of Run uses its fields.
type Publisher struct {
	Options
	leading func() bool
	pause   time.Duration // between writes

	owners  []metav1.OwnerReference // of the heartbeat
	objects map[objectKey]*object   // in the API server; nil until they are loaded
	loaded  time.Time

	survey   *observe.Evidence // without view and edges
	surveyed time.Time
	extent   extent // before that survey
}

// extent is the size of the cluster and a hash of its routes. A change of it makes a survey due sooner.
type extent struct {
	edges, services, absentNodes int
	routes                       [sha256.Size]byte
}

// New creates the Publisher.
func New(o Options) *Publisher {
	return &Publisher{Options: o, leading: o.Kubernetes.Leading, pause: writeEvery}
}

// Run publishes whenever this daemon is the leader, until ctx ends.
func (p *Publisher) Run(ctx context.Context) error {
	if p.Kubernetes == nil {
		return nil
	}
	wait := time.Second
	for routine.Sleep(ctx, wait) {
		var err error
		wait = minInterval
		if !p.leading() {
			p.objects = nil
			p.survey = nil
		} else if p.Kubernetes.Synced() { // otherwise the objects of unknown namespaces would be deleted
			wait, err = p.round(ctx)
		}
		p.Health.WarnIf("service graphs", err != nil && ctx.Err() == nil, "service graphs are not published to namespaces: %v", err)
	}
	return nil
}

// round writes the changed objects and the heartbeat. It returns the time until the next round.
func (p *Publisher) round(ctx context.Context) (time.Duration, error) {
	if p.objects == nil || p.Now().Sub(p.loaded) >= reloadEvery {
		if err := p.load(ctx); err != nil {
			return retryAfter, err
		}
	}
	absent := len(p.Cluster.AbsentNodes())
	p.updateSurvey(ctx, absent)

	heartbeat := servicegraph.Heartbeat{At: p.Now(), Incomplete: absent+len(p.survey.Gaps) > 0}
	s := p.newSnapshot(p.evidence())
	changes := p.changes(s)
	interval := min(max(minInterval, idleFactor*p.Now().Sub(heartbeat.At)), maxInterval)
	p.write(ctx, s, changes, interval)

	var writeErr error // the first one
	for _, c := range changes {
		if c.done {
			continue
		}
		if o := p.objects[c.key]; o != nil {
			writeErr = cmp.Or(writeErr, o.err)
		}
		if c.urgent {
			heartbeat.AddPending(c.key.namespace)
		}
	}
	heartbeat.ValidFor = time.Minute + 3*interval
	elapsed := max(p.Now().Sub(heartbeat.At), 0)
	heartbeatErr := p.writeHeartbeat(ctx, &heartbeat)
	return interval - elapsed, cmp.Or(heartbeatErr, writeErr)
}

// updateSurvey queries all nodes for the facts that gossip does not carry, if that is due.
func (p *Publisher) updateSurvey(ctx context.Context, absent int) {
	age := p.Now().Sub(p.surveyed)
	minAge := max(surveyGap, time.Duration(p.Kubernetes.NodeCount())*surveyPerNode)
	if p.survey != nil && age < minAge {
		return
	}

	// Routes are not watched, so they are polled. A team sees those that could not be read as unknown.
	routes, _ := p.Inventory.Routes(ctx)
	current := extent{
		edges:       len(p.Observer.Edges()),
		services:    len(p.Index.Services()),
		absentNodes: absent,
		routes:      sha256.Sum256(encode(routes)),
	}
	if p.survey != nil && age < surveyEvery && current == p.extent && len(p.survey.Gaps) == 0 {
		return
	}

	p.survey = p.Observer.Evidence(ctx)
	p.survey.View = nil
	p.survey.Edges = nil
	p.surveyed = p.Now()
	p.extent = current
}

// evidence combines the last survey with the current edges and workloads.
func (p *Publisher) evidence() *observe.Evidence {
	ev := *p.survey
	ev.View = p.Index.View()
	ev.Edges = slices.DeleteFunc(p.Observer.AllEdges().Edges(), func(e flow.Edge) bool {
		return e.Unanswered() && e.Decision.At.IsZero()
	})
	return &ev
}
