package flow

import (
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxListedRuns limits the services and labels that a question names.
const maxListedRuns = 3

// askRuns asks about the clients of a port whose names suggest that each is one run of a job. A rule that lists them
// would deny the next run, so the answer is required.
func (s *suggester) askRuns(svc identity.Service) (out []question) {
	jobOf := func(e *Edge) identity.Service {
		return identity.Service{Namespace: e.Client.Service.Namespace, Name: s.selectorsOf(e.Client.Service).job}
	}
	isRun := func(e *Edge) bool {
		isPeer := e.Client.Kind == identity.Pod && e.Client.Service != svc
		return isPeer && jobOf(e).Name != "" && !s.builtIn(e, policy.Ingress) && !slices.Contains(s.resolverPorts(svc), portOf(e))
	}

	for _, edges := range byPort(s.in[svc], isRun) {
		p := portOf(edges[0])
		var jobs serviceSet
		var clients []string
		for _, e := range edges {
			jobs = jobs.with(jobOf(e))
			clients = append(clients, s.display(e.Client.Service))
		}

		var labelled []need
		var labels []string
		for _, job := range slices.SortedFunc(maps.Keys(jobs), compareServices) {
			labels = append(labels, identity.ServiceNameLabel+"="+identity.LabelValue(job.Name))
			labelled = append(labelled, need{
				peer:     End{Kind: identity.Pod, Service: job},
				explicit: labelledRuns(job, svc.Namespace),
				ports:    []ports{p},
				reason:   wider("runs", "The later runs of a job, once they have this label."),
			})
		}
		out = append(out, question{
			kind:     "runs",
			port:     p,
			dir:      policy.Ingress,
			edges:    edges,
			required: true,
			text: fmt.Sprintf("Are the clients of %s of %s runs of one job, whose next run has another name? It is called by %s.",
				p, s.display(svc), count.List(slices.Compact(clients), maxListedRuns)),
			choices: []choice{
				{name: "label", effect: "also later runs, which you give the label " + count.List(labels, maxListedRuns), needs: labelled},
				{name: "observed", effect: "only these services; a run with another name is denied"},
			},
		})
	}
	return out
}

// labelledRuns returns the peer for the workloads that are labelled as runs of a job, for a policy in a namespace.
func labelledRuns(job identity.Service, namespace string) *policy.Peer {
	p := &policy.Peer{PodSelector: &metav1.LabelSelector{MatchLabels: identity.Labels{identity.ServiceNameLabel: identity.LabelValue(job.Name)}}}
	if job.Namespace != namespace {
		p.NamespaceSelector = &metav1.LabelSelector{MatchLabels: identity.Labels{"kubernetes.io/metadata.name": job.Namespace}}
	}
	return p
}

// runDoubt is like [identity.Selectors.Doubt] for the result of [directory.GuessedJob].
func runDoubt(job string) string {
	if job == "" {
		return ""
	}
	return directory.RunWarning("it", job)
}
