package state

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A policy can raise the mode of the workloads that it selects, so that enforcing needs no change to a Namespace, which
// others own. It never lowers one, so the right to write policies gives no way to escape an administrator's rules.

// Under returns the modes as some policies raise them. [State.With] calls it.
func (m *Modes) Under(policies *Policies) *Modes {
	if m == nil || policies == nil || m.carriers == policies.carriers {
		return m
	}
	next := *m
	next.carriers = policies.carriers
	return &next
}

// UnderSet is like [Modes.Under], but has to index the policies first.
func (m *Modes) UnderSet(set *policy.Set) *Modes {
	return m.Under(&Policies{carriers: newCarriers(set)})
}

// raised returns the stricter of a mode and that which policies give to w, or to the service if w is nil.
func (m *Modes) raised(base Resolved, s identity.Service, w *identity.Workload) Resolved {
	if m.carriers == nil || base.Mode == policy.Enforce {
		return base
	}
	var c *carrier
	if w != nil {
		c = m.carriers.strictest(w)
	} else {
		c = m.carriers.ofService(m.catalog.View(), s)
	}

	switch limit := m.limit(s.Namespace); {
	case c == nil || c.mode <= base.Mode:
		return base
	case c.mode > limit:
		return Resolved{max(base.Mode, limit), FromLimit}
	}
	return Resolved{c.mode, FromPolicy}
}

// limit returns the strictest mode that policies may set in a namespace.
func (m *Modes) limit(namespace string) policy.Mode {
	if mode, set := m.Labels[namespace][kube.ModeLimit]; set {
		return mode
	}
	return policy.Enforce
}

// Max returns the mode that a service has if a policy for it carries enforce.
func (m *Modes) Max(s identity.Service) policy.Mode {
	if bounds, known := m.cfg.Bounds[s]; known {
		return bounds.Max
	}
	if m.DefaultSet || m.isNamed(s) || m.OwnOf(m.Follows(s)) != nil {
		return m.permanent(s, nil).Mode
	}
	return max(m.permanent(s, nil).Mode, m.limit(s.Namespace))
}

// Bounds are the modes between which policies can move a service.
type Bounds struct{ Min, Max policy.Mode }

var sourceNames = [...]string{
	FromConfig:      api.ModeFromConfig,
	FromLabel:       api.ModeFromLabel,
	FromPolicy:      api.ModeFromPolicy,
	FromLimit:       api.ModeFromLimit,
	FromAnnotation:  api.ModeFromAnnotation,
	FromAll:         api.ModeFromAll,
	FromApplication: api.ModeFromApplication,
	FromService:     api.ModeFromService,
	FromResponse:    api.ModeFromResponse,
}

// Origin describes for the API where the mode of a service comes from.
func (m *Modes) Origin(s identity.Service) api.ModeOrigin {
	source := m.Resolve(s).Source
	out := api.ModeOrigin{Source: sourceNames[source], MaxMode: m.Max(s).String()}
	if source == FromAll && m.Emergency() {
		out.Source = api.ModeFromSwitch
	}
	if source == FromResponse {
		r := m.lastResponse(s)
		out.Response = &api.ModeResponse{Alert: r.Alert, Until: r.Until}
		if own := m.OwnOf(s); own != nil {
			out.Response.OwnMode = own.String()
		}
	}
	if source == FromPolicy || source == FromLimit {
		if c := m.carriers.ofService(m.catalog.View(), s); c != nil { // the view may have changed
			out.Policy = c.key.String()
		}
	}
	return out
}
