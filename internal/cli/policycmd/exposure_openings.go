package policycmd

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// confirmTime is the longest time between a change and the open period that it is shown with.
const confirmTime = 5 * time.Second

// PastExposureResult is the result of "exposure --since".
type PastExposureResult struct {
	past.Exposure
	Services []pastService `json:"services"`       // adds the findings to the recorded facts
	Node     string        `json:"node,omitempty"` // of the daemon, if each node numbers the changes itself
}

// pastService is the recorded exposure of a service, with the findings in it.
type pastService struct {
	past.Service

	TimesOpen       int     `json:"timesOpen"` // adjacent periods count once
	OpenSeconds     float64 `json:"openSeconds"`
	EnforcedSeconds float64 `json:"enforcedSeconds"`
	UnknownSeconds  float64 `json:"unknownSeconds"`

	Openings []opening `json:"openings,omitempty"`

	// Strangers are the exposed clients, except those whose rule is known to be an ordinary one.
	Strangers []*past.Caller `json:"strangers,omitempty"`
	// StrangersNeededOpening is set if each of them would otherwise have been blocked.
	StrangersNeededOpening bool `json:"strangersNeededOpening,omitempty"`

	Clients []string `json:"clients,omitempty"` // if the command names the service: all that got in, whatever admitted them
}

// opening is a period in which a service was open, a change that allowed more, or a change with the period that it began.
type opening struct {
	From     time.Time    `json:"from"`
	To       time.Time    `json:"to,omitzero"`      // zero for a change without a period
	Reason   string       `json:"reason,omitempty"` // why the service was open
	Change   *past.Change `json:"change,omitempty"`
	Admitted []admission  `json:"admitted,omitempty"`
}

// admission is a stranger that got in through an opening.
type admission struct {
	past.Caller
	AlsoAtOtherTimes bool `json:"alsoAtOtherTimes,omitempty"` // its count is not that of this opening alone
}

func pastResultOf(x past.Exposure) PastExposureResult {
	r := PastExposureResult{Exposure: x}
	for _, s := range x.Services {
		row := pastService{
			Service:         *s,
			OpenSeconds:     s.Time(past.Open).Seconds(),
			EnforcedSeconds: s.Time(past.Enforced).Seconds(),
			UnknownSeconds:  s.Time(past.Unknown).Seconds(),
			Openings:        openingsOf(s),
			Strangers:       strangersOf(s),
		}
		for i, p := range s.Periods {
			if p.Status == past.Open && (i == 0 || s.Periods[i-1].Status != past.Open) {
				row.TimesOpen++
			}
		}

		mayHaveRule := func(c *past.Caller) bool { return !needsOpening(c) || hasRuleAtOtherTimes(s, c) }
		row.StrangersNeededOpening = len(row.Strangers) > 0 && !slices.ContainsFunc(row.Strangers, mayHaveRule)
		for i := range row.Openings {
			row.Openings[i].addAdmitted(row.Strangers)
		}
		r.Services = append(r.Services, row)
	}
	return r
}

// addClients names all clients that got into each service.
func (r *PastExposureResult) addClients() {
	for i := range r.Services {
		s := &r.Services[i]
		for _, c := range s.Callers {
			s.Clients = append(s.Clients, cmp.Or(c.Client, "others"))
		}
		s.Clients = ordered.Union(s.Clients)
	}
}

// openingsOf returns the openings of a service in order.
func openingsOf(s *past.Service) (out []opening) {
	for _, p := range s.Periods {
		if p.Status == past.Open {
			out = append(out, opening{From: p.From, To: p.To, Reason: p.Reason})
		}
	}
	for i := range s.Changes {
		c := &s.Changes[i]
		admits := slices.ContainsFunc(c.Widened, func(w api.Widening) bool { return w.Direction != "egress" })
		began := func(o opening) bool { return o.Change == nil && o.From.Sub(c.Time).Abs() <= confirmTime }
		if k := slices.IndexFunc(out, began); admits && k >= 0 {
			out[k].Change = c
		} else {
			out = append(out, opening{From: c.Time, Change: c})
		}
	}
	slices.SortStableFunc(out, func(a, b opening) int { return a.From.Compare(b.From) })
	return out
}

// addAdmitted adds the strangers of which some calls belong to the opening.
func (o *opening) addAdmitted(strangers []*past.Caller) {
	for _, c := range strangers {
		switch {
		case !c.Change.IsZero():
			if o.Change != nil && o.Change.Time.Equal(c.Change) {
				o.Admitted = append(o.Admitted, admission{Caller: *c})
			}
		case !c.First.After(o.To) && !c.Last.Before(o.From):
			exceeds := c.First.Before(o.From.Add(-confirmTime)) || c.Last.After(o.To.Add(confirmTime))
			o.Admitted = append(o.Admitted, admission{*c, exceeds})
		}
	}
}

// needsOpening reports whether a client would have been blocked without an opening.
func needsOpening(c *past.Caller) bool {
	return c.Verdict == api.VerdictAlert || c.Rule == "" || !c.Change.IsZero()
}

// hasRuleAtOtherTimes reports whether no policy was recorded for some calls of a client, although a rule admitted its other
// calls to that port. Nothing shows that the client needed the opening then.
func hasRuleAtOtherTimes(s *past.Service, c *past.Caller) bool {
	isAdmitted := func(o *past.Caller) bool {
		return o.Client == c.Client && o.Protocol == c.Protocol && o.Port == c.Port && !needsOpening(o)
	}
	return c.Rule == "" && c.Verdict != api.VerdictAlert && slices.ContainsFunc(s.Callers, isAdmitted)
}

// strangersOf returns the exposed clients, except those whose rule is known to be an ordinary one.
func strangersOf(s *past.Service) []*past.Caller {
	return slices.DeleteFunc(slices.Clone(s.Callers), func(c *past.Caller) bool {
		whileEnforced := slices.ContainsFunc(s.Periods, func(p past.Period) bool {
			return p.Status == past.Enforced && c.First.Before(p.To) && c.Last.After(p.From)
		})
		return !c.Exposed || !needsOpening(c) && (c.Mode == "alert" || c.Mode == "enforce" && whileEnforced)
	})
}
