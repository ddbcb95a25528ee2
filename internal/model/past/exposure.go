package past

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Selection is the subject of an [Exposure].
type Selection struct {
	Since, Until       time.Time
	Service, Namespace string // as in [api.RecordQuery]; they only reduce the rows that nodes send

	Includes func(service string) bool
	Known    []string // services that are reported even if no node has a record of them
}

// Exposure is how some services were protected during a period.
type Exposure struct {
	Since    time.Time         `json:"since"`
	Until    time.Time         `json:"until"`
	Services []*Service        `json:"services"` // the longest open first
	Gaps     []api.Gap         `json:"gaps,omitempty"`
	Missing  []api.MissingNode `json:"missing,omitempty"`
}

// Service is the exposure of one service.
type Service struct {
	Service string    `json:"service"`
	Periods []Period  `json:"periods"`           // they cover the whole time, in order
	Changes []Change  `json:"changes,omitempty"` // that widened it
	Callers []*Caller `json:"callers,omitempty"` // that got in, by their first call

	ChangesIncomplete bool `json:"changesIncomplete,omitempty"` // whether further changes widened it is unknown

	callers map[callerKey]*Caller
}

// Time returns how long the service had a status.
func (s *Service) Time(status string) (sum time.Duration) {
	for _, p := range s.Periods {
		if p.Status == status {
			sum += p.To.Sub(p.From)
		}
	}
	return sum
}

// survey gathers an [Exposure].
type survey struct {
	Selection
	services map[string]*Service
	changes  changes
}

// ExposureOf reads the history of all nodes.
func ExposureOf(ctx context.Context, source Source, selection Selection) (Exposure, error) {
	s := &survey{Selection: selection, services: map[string]*Service{}}
	for _, name := range s.Known {
		s.service(name)
	}

	r := newReader(source)
	q := api.RecordQuery{Kind: api.RecordChanges, Since: s.Since, Until: s.Until, Service: s.Service, Namespace: s.Namespace}
	inChanges, err := r.read(ctx, q, s.changes.add)
	if err != nil {
		return Exposure{}, err
	}
	q.Kind = api.RecordProtection
	inProtection, err := r.read(ctx, q, s.addProtection)
	if err != nil {
		return Exposure{}, err
	}
	silent := r.coverage().Gaps()
	q.Direction = "ingress"
	inCalls := r.readCalls(ctx, q, s.addCalls)

	x := Exposure{Since: s.Since, Until: s.Until, Services: []*Service{}, Missing: r.coverage().Missing}
	x.Gaps = listed(slices.Concat(inChanges, inProtection, inCalls))
	for name, service := range s.services {
		service.Periods = timeline(append(service.Periods, s.doubts(service, inProtection, silent)...), s.Since, s.Until)
		service.Changes = s.changes.widening(name)
		service.ChangesIncomplete = len(silent) > 0 || slices.ContainsFunc(inChanges, func(g api.Gap) bool {
			return concerns(g, name) && g.Reason != api.GapDown // a daemon records what it finds on its return
		})
		service.finishCallers()
		x.Services = append(x.Services, service)
	}
	slices.SortFunc(x.Services, func(a, b *Service) int {
		return cmp.Or(cmp.Compare(b.Time(Open), a.Time(Open)), cmp.Compare(a.Service, b.Service))
	})
	return x, ctx.Err()
}

// service returns the entry of a service, or nil if it is not selected.
func (s *survey) service(name string) *Service {
	if s.services[name] == nil && s.Includes(name) {
		s.services[name] = &Service{Service: name, callers: map[callerKey]*Caller{}}
	}
	return s.services[name]
}

func (s *survey) addProtection(page api.Records) {
	for _, p := range page.Protection {
		service := s.service(p.Service)
		if service == nil {
			continue
		}
		service.Periods = extend(service.Periods, Period{p.Time, p.Last, stateOf(p)})
		if p.Workload == "" {
			s.changes.addSummary(p)
		}
	}
}

// doubts returns the periods in which a service may have had a workload that is not in the record.
func (s *survey) doubts(service *Service, gaps []api.Gap, silent []string) (out []Period) {
	for _, node := range silent {
		out = append(out, Period{s.Since, s.Until, State{Unknown, "no answer from " + node}})
	}
	for _, g := range gaps {
		if concerns(g, service.Service) {
			out = append(out, Period{g.Time, g.Last, stateIn(g)})
		}
	}
	return out
}

func stateIn(g api.Gap) State {
	return State{Unknown, fmt.Sprintf("a gap in the record of %s: %s", g.Node, g.Reason)}
}
