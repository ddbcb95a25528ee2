package observe

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Report is the current state of one node's workloads, which edges do not show.
type Report struct {
	Services   []ServiceReport
	References []declared.Reference
	Resolvers  []netip.Addr // only versions before v0.5.0 read them
	Gaps       []string     // why the node's edges may be incomplete
	Unread     string       // why declared dependencies may be missing
	Ledger     uint64       `json:",omitempty"` // the sum of the node's copy
	Missing    string       `json:"-"`          // why the node did not answer
}

// HasProblems reports whether the report is incomplete, so that [fanout.Recent] reuses it only briefly.
func (r Report) HasProblems() bool { return len(r.Gaps) > 0 || r.Unread != "" }

// ServiceReport describes the local workloads of a service.
type ServiceReport struct {
	Service   identity.Service
	Since     time.Time
	StartSeen bool
	Listening []identity.ContainerPort // sorted

	OnlyRestarted bool `json:",omitempty"` // each start that was seen is a restart, of a container whose first start was not
}

// A Survey is what the nodes and the Kubernetes API have answered. Nothing in it is inferred from workloads or edges, so it
// can be kept while those change. Its gaps are those at the time of the answers.
type Survey struct {
	Services   map[identity.Service]ServiceReport
	CronJobs   []identity.Workload // one for each
	Gaps       []string            // why edges of any service may be missing, sorted
	Absences   state.Absences      // the missing nodes that concern only some services
	Unreported bool                // a missing node may have run pods
	Unread     []string            // why declared dependencies may be missing

	references   []declared.Reference
	webhooks     []declared.Reference
	routeObjects []routes.Object
	ledgers      map[uint64]string // a node for each [Report.Ledger]
}

// Evidence is everything that the cluster has observed, as of one moment.
type Evidence struct {
	Survey
	View         *identity.View
	Edges        []flow.Edge // including decisions on edges without traffic
	Unseen       []declared.Dependency
	Routes       []routes.Route
	RouteParents map[identity.Service][]string // the IngressClasses and Gateways that each controller serves, sorted
}

// Manifests provides pod specifications. Results may be cached, and are partial if there is an error.
type Manifests interface {
	// LocalReferences returns the Services that the pods of this node name.
	LocalReferences(ctx context.Context) ([]declared.Reference, error)
	// CronJobs returns a workload for each CronJob, and the Services that they name.
	CronJobs(ctx context.Context) ([]identity.Workload, []declared.Reference, error)
	// Webhooks returns the Services that the API server is configured to call.
	Webhooks(ctx context.Context) ([]declared.Reference, error)
	// Routes returns the Ingresses and Gateway API objects.
	Routes(ctx context.Context) ([]routes.Object, error)
	// LacksNamespace reports whether the Kubernetes API is known not to have a namespace.
	LacksNamespace(name string) bool
}

// Report adds the open connections and latest counters of local workloads to the graph, queues the graph's changes
// for the cluster, and describes the workloads. It does not review, because that takes the edges of all nodes; the asking
// node does.
func (ob *Observer) Report(ctx context.Context) Report {
	view := ob.index.View()
	out := Report{Resolvers: view.KnownResolvers(), Gaps: ob.hooks.LearnOpen()}
	if err := ob.dataplane.ReadUsage(ctx); err != nil {
		out.Gaps = append(out.Gaps, err.Error())
	}
	ob.nameLocal()
	ob.shareNow()
	out.Gaps = append(out.Gaps, ob.CapacityGaps()...)
	ofPods, podsErr := ob.hooks.Manifests.LocalReferences(ctx)
	ofContainers, containersErr := ob.hooks.Declared(ctx)
	out.References = slices.Concat(ofPods, ofContainers)
	if err := cmp.Or(podsErr, containersErr); err != nil {
		out.Unread = err.Error()
	}
	out.Services = slices.Collect(maps.Values(ob.localServices(view)))
	out.Ledger = ob.ledger.Sum()
	return out
}

// localServices describes the workloads of this node, by service.
func (ob *Observer) localServices(view *identity.View) map[identity.Service]ServiceReport {
	services := map[identity.Service]ServiceReport{}
	for _, w := range ob.dataplane.Workloads() {
		workload := view.Workload(w.ID())
		record := w.Record()
		if workload == nil {
			continue
		}
		r := ServiceReport{Service: workload.Service, Since: record.Since, StartSeen: !workload.Adopted}
		r.OnlyRestarted = r.StartSeen && record.OnlyRestarted
		ports, _ := w.Listening() // LearnOpen has reported a namespace that cannot be read
		for _, p := range ports {
			r.Listening = append(r.Listening, identity.ContainerPort{Protocol: p.Protocol, Port: p.Number})
		}
		r.addTo(services)
	}
	return services
}

// addTo merges the report into the entry of its service.
func (r ServiceReport) addTo(services map[identity.Service]ServiceReport) {
	if o, found := services[r.Service]; found {
		r.Since = ordered.Earlier(r.Since, o.Since)
		sawFirstStart := r.StartSeen && !r.OnlyRestarted || o.StartSeen && !o.OnlyRestarted
		r.StartSeen = r.StartSeen || o.StartSeen
		r.OnlyRestarted = r.StartSeen && !sawFirstStart
		r.Listening = slices.Concat(r.Listening, o.Listening)
		slices.SortFunc(r.Listening, func(a, b identity.ContainerPort) int {
			return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
		})
		r.Listening = slices.Compact(r.Listening)
	}
	services[r.Service] = r
}

// Evidence queries every node. It can take seconds if one does not respond, so the caller must hold no lock.
func (ob *Observer) Evidence(ctx context.Context) *Evidence {
	s := ob.survey(ctx)
	ob.ReviewNow()
	graph := ob.AllEdges()
	combined := graph != ob.Graph // Report has already listed the gaps of the local graph
	if combined && (graph.Saturated() || len(graph.Full()) > 0) {
		s.Gaps = append(s.Gaps, "the cluster has more calls than one node can combine"+learned.ForgetHint)
	}

	ev := ob.complete(s, graph)
	ob.rememberAccepted(ev.Edges, ev.CronJobs)
	return ev
}

// EvidenceAfter combines an earlier survey with the current workloads and edges. It queries no node.
func (ob *Observer) EvidenceAfter(s Survey) *Evidence { return ob.complete(s, ob.AllEdges()) }

func (ob *Observer) survey(ctx context.Context) Survey {
	reports := map[string]Report{ob.cfg.Node: ob.Report(ctx)}
	maps.Copy(reports, ob.hooks.Cluster.Survey(ctx))
	addNonMembers(reports, ob.index.View(), ob.hub.Roster())
	out := Survey{Services: map[identity.Service]ServiceReport{}, ledgers: map[uint64]string{}}

	var err error
	if out.CronJobs, out.references, err = ob.hooks.Manifests.CronJobs(ctx); err != nil {
		out.Unread = append(out.Unread, "CronJobs were not checked: "+err.Error())
	}
	if out.webhooks, err = ob.hooks.Manifests.Webhooks(ctx); err != nil {
		out.Unread = append(out.Unread, "webhooks were not checked: "+err.Error())
	}
	if out.routeObjects, err = ob.hooks.Manifests.Routes(ctx); err != nil {
		out.Unread = append(out.Unread, "routes were not checked: "+err.Error())
	}

	nodes := slices.Sorted(maps.Keys(reports))
	answered := func(node string) bool { return reports[node].Missing == "" }
	concerned := ob.ServicesOn(slices.DeleteFunc(slices.Clone(nodes), answered))
	listed := map[declared.Reference]bool{} // each node that runs a service reports its references
	for _, node := range nodes {
		r := reports[node]
		out.add(node, &r, concerned[node])
		if node != ob.cfg.Node {
			out.ledgers[r.Ledger] = node
		}
		for _, ref := range r.References {
			if !listed[ref] {
				listed[ref] = true
				out.references = append(out.references, ref)
			}
		}
	}
	out.Gaps = state.Abridged(out.Gaps)
	out.Unread = state.Abridged(out.Unread)
	return out
}

// complete adds the edges and the current workloads to a survey, and the dependencies that follow from all three.
func (ob *Observer) complete(s Survey, graph *flow.Graph) *Evidence {
	out := &Evidence{Survey: s, View: ob.index.View()}
	out.Edges = slices.DeleteFunc(graph.Edges(), func(e flow.Edge) bool { return e.Unanswered() && e.Decision.At.IsZero() })
	out.Edges = ob.withoutDeleted(out.Edges)

	listening := func(service identity.Service) []identity.ContainerPort { return s.Services[service].Listening }
	out.Unseen = declared.Unseen(out.Edges, out.View, declared.WithListening(s.references, out.Edges, listening), s.CronJobs)
	out.Unseen = declared.AddAPIServer(out.Unseen, out.Edges, out.View, s.webhooks)
	table := routes.New(s.routeObjects, out.View, out.Edges)
	out.Routes = table.Routes()
	out.Unseen = declared.AddRoutes(out.Unseen, out.Edges, out.Routes)
	out.RouteParents = table.Parents()
	return out
}

// addNonMembers adds a gap for each Kubernetes node that runs pods and has no report. A removed node is no gap: if its
// pods still run, their connections to other pods are seen at the other end.
func addNonMembers(reports map[string]Report, view *identity.View, roster *fanout.Roster) {
	for _, w := range view.Workloads {
		_, reported := reports[w.Node]
		_, exists := view.Nodes[w.Node]
		lacksReport := exists && !reported && roster.OfListed(w.Node) != fanout.NodeRemoved
		onPodNetwork := w.Source == identity.SourceKube && !w.HostNetwork && len(w.Addrs) > 0
		if lacksReport && onPodNetwork {
			reports[w.Node] = Report{Missing: "the connections of its pods are unknown: " + roster.WhyNoMember(w.Node) + "; " + roster.EndOfWait(w.Node)}
		}
	}
}

// rememberAccepted records the labels of CronJobs that have an accepted dependency, so that rules can select them
// before their first run.
func (ob *Observer) rememberAccepted(edges []flow.Edge, jobs []identity.Workload) {
	accepted := map[identity.Service]bool{}
	for i := range edges {
		if edges[i].Decision.Accepted {
			accepted[edges[i].Client.Service] = true
		}
	}
	for _, w := range jobs {
		if accepted[w.Service] {
			ob.index.Hear(identity.Remembered{
				Namespace:      w.Namespace,
				Name:           w.Service.Name,
				Labels:         w.Labels,
				Last:           ob.now(),
				ServiceAccount: w.ServiceAccount,
			})
		}
	}
}

// add merges the report of a node into the survey. concerned has the services of a missing node, if they are known.
func (s *Survey) add(node string, r *Report, concerned map[identity.Service]bool) {
	if gap := "node " + node + ": " + r.Missing; concerned != nil {
		s.Absences = append(s.Absences, state.Absence{Node: node, Gap: gap, Services: concerned})
	} else if r.Missing != "" {
		s.Gaps = append(s.Gaps, gap)
	}
	if isIdle := concerned != nil && len(concerned) == 0; r.Missing != "" && !isIdle {
		s.Unreported = true
	}
	for _, service := range r.Services {
		service.addTo(s.Services)
	}
	for _, gap := range r.Gaps {
		s.Gaps = append(s.Gaps, "node "+node+": "+gap)
	}
	if r.Unread != "" {
		s.Unread = append(s.Unread, "the pods of node "+node+" were not checked for declared dependencies: "+r.Unread)
	}
}
