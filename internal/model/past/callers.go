package past

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// maxCallers limits the callers of one service. Further ones are summed without their client and port.
	maxCallers = 10_000
	// maxWorkloads limits the workloads that are named for a caller, and for an end of an edge.
	maxWorkloads = 8
)

// Caller sums the calls of a client that a service admitted for one reason.
type Caller struct {
	Client   string    `json:"client"` // empty for a sum over clients
	Protocol string    `json:"protocol"`
	Port     uint16    `json:"port"`
	Verdict  string    `json:"verdict"` // allow, or alert if only the mode let it pass
	Mode     string    `json:"mode"`
	Rule     string    `json:"rule,omitempty"`
	Change   time.Time `json:"change,omitzero"` // the time of the change that admitted it, if that is in the period

	Workloads []string  `json:"workloads,omitempty"` // the first few of the client
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"`
	Count     uint64    `json:"count"` // new connections; 0 if one stayed open
	Estimated bool      `json:"estimated,omitempty"`

	// Exposed is set if the calls came while the service was open, or through a change that widened it.
	Exposed bool `json:"exposed"`
}

type callerKey struct {
	client, protocol, verdict, mode, rule string
	port                                  uint16
	change                                time.Time
}

func (s *survey) addCalls(page api.Records) {
	for _, f := range page.Calls {
		service := s.service(f.Server)
		if service == nil || f.Verdict == api.VerdictDeny {
			continue
		}
		if f.Time.Before(s.Since) { // its count may include earlier calls
			f.Time, f.Estimated = s.Since, true
		}
		f.Last = ordered.Earlier(f.Last, s.Until)

		key := callerKey{f.Client, f.Protocol, f.Verdict, f.Mode, f.Rule, f.Port, s.changes.admitting(f)}
		if service.callers[key] == nil && len(service.callers) >= maxCallers {
			key.client, key.port = "", 0
		}

		c := service.callers[key]
		if c == nil {
			c = &Caller{Client: key.client, Protocol: f.Protocol, Port: key.port, Verdict: f.Verdict, Mode: f.Mode, Rule: f.Rule,
				Change: key.change, First: f.Time}
			service.callers[key], service.Callers = c, append(service.Callers, c)
		}
		c.First, c.Last = ordered.Earlier(c.First, f.Time), ordered.Later(c.Last, f.Last)
		c.Count += f.Count
		c.Estimated = c.Estimated || f.Estimated
		c.Workloads = withName(c.Workloads, f.ClientWorkload)
	}
}

// finishCallers marks and sorts the callers. It needs the periods.
func (s *Service) finishCallers() {
	for _, c := range s.Callers {
		wasOpen := func(p Period) bool {
			return p.Status == Open && (within(c.First, p.From, p.To) || within(c.Last, p.From, p.To))
		}
		c.Exposed = c.Mode != "enforce" || !c.Change.IsZero() || slices.ContainsFunc(s.Periods, wasOpen)
	}
	slices.SortStableFunc(s.Callers, func(a, b *Caller) int { return cmp.Or(a.First.Compare(b.First), cmp.Compare(a.Client, b.Client)) })
}

func withName(list []string, name string) []string {
	if name == "" || len(list) >= maxWorkloads || slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}
