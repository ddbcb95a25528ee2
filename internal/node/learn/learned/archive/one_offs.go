package archive

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// oneRun is the longest time between the first and the last connection of a service that ran only once.
const oneRun = 6 * time.Hour

// generatedPart matches the words of a name that contain a digit or no vowel.
var generatedPart = regexp.MustCompile(`[[:alnum:]]*[0-9][[:alnum:]]*|\b[b-df-hj-np-tv-z]{5,}\b`)

// OneOffs finds uniquely named jobs, such as those of CI: services that ran once, have ended, and share the
// pattern of their name with at least keptRuns later ones. A yearly job is not included, because no other service shares
// its pattern. A CronJob is never included. A remembered service without edges counts as having run once.
func OneOffs(edges []flow.Edge, remembered []*identity.Remembered, v *identity.View, keptRuns int) map[identity.Service]bool {
	spans := activeSpans(edges)
	for _, r := range remembered {
		_, connected := spans[r.Service()]
		switch {
		case isScheduled(r):
			delete(spans, r.Service())
		case !connected:
			spans[r.Service()] = span{first: r.Last.Unix(), last: r.Last.Unix()}
		}
	}
	for _, w := range v.Workloads {
		delete(spans, w.Service)
	}
	families := map[string][]identity.Service{}
	for svc, s := range spans {
		if s.last-s.first <= int64(oneRun/time.Second) {
			pattern := generatedPart.ReplaceAllString(svc.String(), "*")
			families[pattern] = append(families[pattern], svc)
		}
	}
	newestFirst := func(a, b identity.Service) int {
		return cmp.Or(cmp.Compare(spans[b].last, spans[a].last), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	}
	out := map[identity.Service]bool{}
	for _, runs := range families {
		slices.SortFunc(runs, newestFirst)
		for _, svc := range runs[min(len(runs), keptRuns):] {
			out[svc] = true
		}
	}
	return out
}

// span has the times of the first and the last connection of a service, in Unix seconds.
type span struct{ first, last int64 }

func activeSpans(edges []flow.Edge) map[identity.Service]span {
	spans := map[identity.Service]span{}
	for i := range edges {
		e := &edges[i]
		for _, end := range []flow.End{e.Client, e.Server} {
			if end.Kind == identity.Pod {
				s := cmp.Or(spans[end.Service], span{first: math.MaxInt64, last: math.MinInt64})
				spans[end.Service] = span{first: min(s.first, e.First.Unix()), last: max(s.last, e.Last.Unix())}
			}
		}
	}
	return spans
}

// isScheduled reports whether a service has the labels of one run of a CronJob, whose Jobs are named by the minute.
// A Job named "<CronJob>-manual" counts too, because the review advises users to start a CronJob under that name.
func isScheduled(r *identity.Remembered) bool {
	job := cmp.Or(r.Labels["batch.kubernetes.io/job-name"], r.Labels["job-name"])
	suffix, found := strings.CutPrefix(job, r.Name+"-")
	isMinute := len(suffix) >= 8 && strings.Trim(suffix, "0123456789") == ""
	return found && (isMinute || suffix == "manual")
}

// Superseded returns a function that matches the edges of removed nodes for which an existing node has the same
// edge. Under an autoscaler they would otherwise accumulate with every node.
func Superseded(edges []flow.Edge, v *identity.View) func(*flow.Edge) bool {
	isRemovedNode := func(end flow.End) bool {
		name, isNode := end.NodeName()
		return isNode && len(v.AddrsByNode()[name]) == 0
	}
	removed := func(e *flow.Edge) bool { return isRemovedNode(e.Client) || isRemovedNode(e.Server) }
	current := map[flow.Key]bool{}
	for i := range edges {
		if e := &edges[i]; e.AnyNode() != e.Key && e.Allowed() && !removed(e) {
			current[e.AnyNode()] = true
		}
	}
	return func(e *flow.Edge) bool { return removed(e) && current[e.AnyNode()] }
}
