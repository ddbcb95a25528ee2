// Package query serves the API calls that combine several components: status, explanations, traces, the graph,
// previews, and changes that are checked against a preview. It has no state of its own.
//
// A preview keeps no plan, because the editor requests one while the user types. Its token is a hash of the change and
// of the edges that it breaks. Applying recomputes the change, in about 0.1 ms for each policy, and fails if the hash
// differs.
package query

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/delivery"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/outage"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/protection"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/historystore"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/shadow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/removednodes"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/httpserve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/cluster"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
)

// Service serves API calls.
type Service struct {
	Options
	calls   calls
	records *fanout.Call[api.RecordQuery, api.Records]
}

// Options are the dependencies of the [Service].
type Options struct {
	env.Env
	Pipeline     *alerting.Pipeline
	Delivery     *delivery.Sinks
	Desired      *desired.State
	Dataplane    *dataplane.Manager
	Attach       *attach.Handler
	Host         *hostnet.Monitor
	Observer     *observe.Observer
	History      *record.Recorder
	RemovedNodes *removednodes.Tracker
	Shadows      *shadow.Tracker
	Alerting     *alerting.Manager
	Outage       *outage.Monitor
	Kubernetes   *kubesync.API
	Inventory    *kubesync.Inventory
	Cluster      *cluster.Member
	HTTP         *httpserve.Server
	Protection   *protection.Survey

	HistoryStore *historystore.Store // nil without one
}

// New creates the Service.
func New(o Options) *Service {
	q := &Service{Options: o}
	q.registerCalls()
	q.registerRecords()
	return q
}
