package publish

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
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
	LookedUp   func(context.Context) map[string][]string // the outside names that each service has looked up
}

// Publisher keeps the ServiceGraph objects up to date. Only the goroutine of Run uses its fields.
type Publisher struct {
	Options
	leading func() bool
	pause   time.Duration // between writes

	owners  []metav1.OwnerReference // of the heartbeat
	objects map[objectKey]*object   // in the API server; nil until they are loaded
	loaded  time.Time
	last    comparison

	survey   *observe.Survey
	surveyed time.Time
	extent   extent           // before that survey
	running  map[covered]bool // likewise
	counted  edgeCount
	lookedUp map[string][]string
}

// edgeCount is the number of edges in one version of the edges and of the workloads.
type edgeCount struct {
	version string
	view    *identity.View
	edges   int
}

// extent is the size of the cluster and a hash of its routes and webhooks. A change of it makes a survey due sooner.
type extent struct {
	edges, services, absentNodes int
	objects                      [sha256.Size]byte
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
			p.last = comparison{}
			p.counted = edgeCount{}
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
	absent := p.Cluster.AbsentNodes()
	surveyed := p.surveyed
	p.updateSurvey(ctx, len(absent))
	// Between surveys, the ledger brings the new names of other nodes.
	p.lookedUp = p.LookedUp(fanout.Asking(ctx, func(string) bool { return p.surveyed.After(surveyed) }))

	heartbeat := p.newHeartbeat(absent)
	var writeErr error
	if in := p.inputs(); !p.last.holds(in, heartbeat.At) {
		writeErr = p.compareAndWrite(ctx, in, &heartbeat)
	}
	heartbeat.ValidFor = time.Minute + 3*p.last.interval
	elapsed := max(p.Now().Sub(heartbeat.At), 0)
	heartbeatErr := p.writeHeartbeat(ctx, &heartbeat)
	return p.last.interval - elapsed, cmp.Or(heartbeatErr, writeErr)
}

// newHeartbeat returns a heartbeat with the gaps of the last survey, and those of the nodes that are absent now.
func (p *Publisher) newHeartbeat(absent []string) servicegraph.Heartbeat {
	for _, a := range p.survey.Absences {
		absent = append(absent, a.Node)
	}
	servicesOn := p.Observer.ServicesOn(absent)
	concernsAll := slices.ContainsFunc(absent, func(node string) bool { return servicesOn[node] == nil })

	heartbeat := servicegraph.Heartbeat{At: p.Now(), Incomplete: concernsAll || len(p.survey.Gaps) > 0}
	for _, services := range servicesOn {
		for s := range services {
			heartbeat.AddIncomplete(s.Namespace)
		}
	}
	return heartbeat
}

// compareAndWrite writes the changed objects, and adds the namespaces that still wait to the heartbeat. It returns the
// first error.
func (p *Publisher) compareAndWrite(ctx context.Context, in inputs, heartbeat *servicegraph.Heartbeat) (writeErr error) {
	s := p.newSnapshot(p.Observer.EvidenceAfter(*p.survey))
	changes, deferred := p.changes(s)
	interval := min(max(minInterval, idleFactor*p.Now().Sub(heartbeat.At)), maxInterval)
	p.last = comparison{inputs: in, at: heartbeat.At, interval: interval, finished: true, deferred: deferred}
	p.write(ctx, s, changes, interval)

	for _, c := range changes {
		if c.done {
			continue
		}
		p.last.finished = false
		if o := p.objects[c.key]; o != nil {
			writeErr = cmp.Or(writeErr, o.err)
		}
		if c.urgent {
			heartbeat.AddPending(c.key.namespace)
		}
	}
	return writeErr
}

// updateSurvey queries all nodes for the facts that gossip does not carry, if that is due.
func (p *Publisher) updateSurvey(ctx context.Context, absent int) {
	age := p.Now().Sub(p.surveyed)
	minAge := max(surveyGap, time.Duration(p.Kubernetes.NodeCount())*surveyPerNode)
	if p.survey != nil && age < minAge {
		return
	}

	// Routes and webhooks are not watched, so they are polled. A team sees routes that could not be read as unknown.
	routes, _ := p.Inventory.Routes(ctx)
	webhooks, _ := p.Inventory.Webhooks(ctx)
	current := extent{
		edges:       p.countEdges(),
		services:    len(p.Index.Services()),
		absentNodes: absent,
		objects:     digestOf([]any{routes, webhooks}).sum,
	}

	running := p.coveredServices(p.Index.View())
	changed := current != p.extent
	for s := range running { // only a running workload tells what it declares and listens on
		changed = changed || !p.running[s]
	}
	if p.survey != nil && age < surveyEvery && !changed && len(p.survey.Gaps)+len(p.survey.Absences) == 0 {
		return
	}

	p.survey = new(p.Observer.Evidence(ctx).Survey) // a copy, which does not keep the edges
	p.surveyed = p.Now()
	p.extent = current
	p.running = running
}

// covered is a service whose pods a survey has seen. A Deployment and its migration may be one service, and declare different things.
type covered struct {
	identity.Service
	isJob bool
}

// coveredServices returns the services that run now, and the jobs that ran during an earlier survey. Jobs come and go all the
// time, so only one run of each makes a survey due.
func (p *Publisher) coveredServices(v *identity.View) map[covered]bool {
	out := map[covered]bool{}
	for s := range p.running {
		if s.isJob && v.Remembered(s.Service) != nil {
			out[s] = true
		}
	}
	for _, w := range v.Workloads {
		if r := v.Remembered(w.Service); runs(w) {
			out[covered{w.Service, r != nil && r.Runs}] = true
		}
	}
	return out
}

// countEdges returns the number of edges. It copies them only if they or the workloads have changed.
func (p *Publisher) countEdges() int {
	version, view := p.Observer.EdgesVersion(), p.Index.View()
	if version != p.counted.version || view != p.counted.view {
		p.counted = edgeCount{version, view, len(p.Observer.Edges())}
	}
	return p.counted.edges
}
