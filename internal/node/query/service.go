// Package query serves the API calls that combine several components: status, explanations, traces, the graph,
// previews, and changes that are checked against a preview. It has no state of its own.
package query

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/attach"
	"github.com/bulkhead-firewall/bulkhead/internal/node/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/cluster"
	"github.com/bulkhead-firewall/bulkhead/internal/node/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/delivery"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/httpserve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/kubesync"
	"github.com/bulkhead-firewall/bulkhead/internal/node/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/protection"
	"github.com/bulkhead-firewall/bulkhead/internal/node/shadow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// Service serves API calls.
type Service struct {
	cfg        *config.Config
	now        func() time.Time
	store      *store.Store
	index      *identity.Index
	alerts     *alerting.Pipeline
	health     *health.Status
	delivery   *delivery.Sinks
	desired    *desired.State
	dataplane  *dataplane.Manager
	attach     *attach.Handler
	observer   *observe.Observer
	shadows    *shadow.Tracker
	alerting   *alerting.Manager
	kubernetes *kubesync.API
	cluster    *cluster.Member
	http       *httpserve.Server
	audit      *auditing.Log
	hub        *fanout.Hub
	protection *protection.Survey
	calls      calls
}

// Options are the dependencies of the [Service].
type Options struct {
	Config     *config.Config
	Now        func() time.Time
	Store      *store.Store
	Index      *identity.Index
	Alerts     *alerting.Pipeline
	Health     *health.Status
	Delivery   *delivery.Sinks
	Desired    *desired.State
	Dataplane  *dataplane.Manager
	Attach     *attach.Handler
	Observer   *observe.Observer
	Shadows    *shadow.Tracker
	Alerting   *alerting.Manager
	Kubernetes *kubesync.API
	Cluster    *cluster.Member
	HTTP       *httpserve.Server
	Audit      *auditing.Log
	Hub        *fanout.Hub
	Protection *protection.Survey
}

// New creates the Service.
func New(o Options) *Service {
	q := &Service{
		cfg: o.Config, now: o.Now, store: o.Store, index: o.Index, alerts: o.Alerts, health: o.Health,
		delivery: o.Delivery, desired: o.Desired, dataplane: o.Dataplane, attach: o.Attach, observer: o.Observer,
		shadows: o.Shadows, alerting: o.Alerting, kubernetes: o.Kubernetes, cluster: o.Cluster, http: o.HTTP,
		audit: o.Audit, hub: o.Hub, protection: o.Protection,
	}
	q.registerCalls()
	return q
}
