package removednodes

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// maxRuns and maxGaps limit a summary. The oldest details are replaced by periods that are unknown.
	maxRuns = 1024
	maxGaps = 64
	// reread is how far a new period can reach back, when it turns out that the kernel may have had weaker rules.
	reread = 5 * time.Minute
)

// summary is the protection of the services of a node, without its workloads.
type summary struct {
	From   time.Time `json:"from"` // earlier periods have expired
	Until  time.Time `json:"until"`
	States []state   `json:"states,omitempty"`
	Runs   []run     `json:"runs,omitempty"`
	Gaps   []api.Gap `json:"gaps,omitempty"` // in the protection of all services
}

// state has the values of an [api.ProtectionPeriod].
type state struct {
	api.Protection
	Mode      string `json:"mode,omitempty"`
	Ingress   bool   `json:"ingress,omitempty"`
	Egress    bool   `json:"egress,omitempty"`
	AnyClient bool   `json:"anyClient,omitempty"`
}

// run is a time in which some workload of a service had a state. Its times are Unix milliseconds.
type run struct {
	Service string `json:"s"`
	State   int    `json:"i"` // the index in summary.States
	First   int64  `json:"f"`
	Last    int64  `json:"l"`
}

func unconfirmed(reason string) state {
	return state{Protection: api.Protection{Status: api.ProtectionUnconfirmed, Reason: reason}}
}

// extended returns a summary that also has the node's history up to now, and nothing before from.
func (s summary) extended(ctx context.Context, source History, from, now time.Time) (summary, error) {
	q := api.RecordQuery{Kind: api.RecordProtection, Since: ordered.Later(from, ordered.Earlier(s.Until, now).Add(-reread)), Until: now}
	s = summary{from, now, slices.Clone(s.States), slices.Clone(s.Runs), slices.Clone(s.Gaps)}
	for more := true; more; more = !q.Page.IsZero() {
		page, err := source.Read(ctx, q)
		if err != nil {
			return s, err
		}
		for _, p := range page.Protection {
			s.add(p.Service, state{p.Protection, p.Mode, p.Ingress, p.Egress, p.AnyClient}, p.Time, ordered.Earlier(p.Last, now))
		}
		for _, g := range page.Gaps {
			g.Count = 0
			if g.Service == "" {
				s.Gaps = append(s.Gaps, g)
			} else {
				s.add(g.Service, unconfirmed("a gap in the record of a removed node: "+g.Reason), g.Time, g.Last)
			}
		}
		s.compact()
		q.Page = page.Next
	}
	return s, nil
}

func (s *summary) add(service string, st state, first, last time.Time) {
	st.Reason = strings.ToValidUTF8(st.Reason[:min(len(st.Reason), maxText/2)], "")
	s.Runs = append(s.Runs, run{service, indexOf(&s.States, st), first.UnixMilli(), last.UnixMilli()})
}

// indexOf returns the index of a state, and adds it if necessary.
func indexOf(states *[]state, st state) int {
	if i := slices.Index(*states, st); i >= 0 {
		return i
	}
	*states = append(*states, st)
	return len(*states) - 1
}

// compact joins the runs that continue each other, and applies the limits.
func (s *summary) compact() {
	slices.SortFunc(s.Runs, func(a, b run) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.State, b.State), cmp.Compare(a.First, b.First))
	})
	var runs []run
	for _, r := range s.Runs {
		switch n := len(runs) - 1; {
		case r.Last < s.From.UnixMilli():
		case n >= 0 && runs[n].Service == r.Service && runs[n].State == r.State && r.First <= runs[n].Last:
			runs[n].Last = max(runs[n].Last, r.Last)
		default:
			runs = append(runs, r)
		}
	}
	s.Runs = runs
	for len(s.Runs) > maxRuns {
		s.shorten()
	}

	var used []state
	for i, r := range s.Runs {
		s.Runs[i].State = indexOf(&used, s.States[r.State])
	}
	s.States = used

	s.Gaps = history.MergeGaps(slices.DeleteFunc(s.Gaps, func(g api.Gap) bool { return g.Last.Before(s.From) }))
	for len(s.Gaps) > maxGaps {
		s.Gaps[1] = history.JoinGaps(s.Gaps[1], s.Gaps[0])
		s.Gaps[1].Reason, s.Gaps[1].Affects = api.GapRemoved, ""
		s.Gaps = s.Gaps[1:]
	}
}

// shorten replaces the older runs of the service that has most, such as a frequent job. If all have few, it replaces the
// older runs of all services.
func (s *summary) shorten() {
	counts, service := map[string]int{}, ""
	for _, r := range s.Runs {
		if counts[r.Service]++; counts[r.Service] > max(counts[service], 3) {
			service = r.Service
		}
	}
	remaining := cmp.Or(counts[service], len(s.Runs)) / 2

	slices.SortFunc(s.Runs, func(a, b run) int { return cmp.Compare(a.Last, b.Last) })
	first, last := s.Until.UnixMilli(), int64(0)
	s.Runs = slices.DeleteFunc(s.Runs, func(r run) bool {
		if remaining == 0 || service != "" && r.Service != service {
			return false
		}
		remaining--
		first, last = min(first, r.First), r.Last
		return true
	})
	if service == "" {
		s.Gaps = append(s.Gaps, api.Gap{Time: timeOf(first), Last: timeOf(last), Reason: api.GapRemoved})
	} else {
		s.add(service, unconfirmed("a removed node had too many periods to hand over"), timeOf(first), timeOf(last))
	}
}

func timeOf(milli int64) time.Time { return time.UnixMilli(milli).UTC() }
