package state

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Config has the modes that the configuration declares.
type Config struct {
	Default    policy.Mode
	Namespaces map[string]policy.Mode
	Kubernetes bool // modes are meant to be declared in Kubernetes, so warnings name those set by command

	// Bounds replaces all settings of some services, for a user who cannot read the settings.
	Bounds map[identity.Service]Bounds
}

// Catalog has the facts about services that modes depend on. [identity.Index] implements it.
type Catalog interface {
	Remembered(identity.Service) *identity.Remembered
	Services() []*identity.Remembered
	Twins(identity.Service) []identity.Service
	IsStray(*identity.Workload) bool
	View() *identity.View
}

// Labels has the modes that Namespace objects declare, by namespace and service name. The label of a namespace has the
// empty service name, and its limit is [kube.ModeLimit].
// Every node reads them from the API server, so they are not replicated.
type Labels map[string]map[string]policy.Mode

// Modes has the mode of each service. [Modes.Resolve] defines their precedence.
type Modes struct {
	Own        map[identity.Service]policy.Mode // set by command for a service or an application
	Default    policy.Mode                      // set by command for all services, or else configured
	DefaultSet bool                             // Default was set by command
	Labels     Labels
	Switch     *Switch // nil: off

	cfg      Config
	catalog  Catalog
	carriers *carriers // see [Modes.Under]

	responses map[identity.Service][]Response // derived from Own and Switch; see [Modes.indexed]
}

// NewModes returns the modes of a configuration. Without a catalog, no service belongs to an application.
func NewModes(cfg Config, catalog Catalog) *Modes {
	if catalog == nil {
		catalog = identity.NewIndex("")
	}
	return &Modes{Own: map[identity.Service]policy.Mode{}, Default: cfg.Default, cfg: cfg, catalog: catalog}
}

// Source is the setting that gives a service its mode.
type Source uint8

// The sources of a mode, from the lowest precedence to the highest.
const (
	FromConfig      Source = iota
	FromLabel              // of the namespace
	FromPolicy             // a policy that selects the service
	FromLimit              // the namespace limits the mode of such a policy
	FromAnnotation         // of the namespace, for the service or its application
	FromAll                // a command for all services
	FromApplication        // a command for the service's application, or for a service with the same labels
	FromService            // a command for the service
	FromResponse           // an automatic response to an alert
)

// Resolved is the mode of a service with its source.
type Resolved struct {
	Mode   policy.Mode
	Source Source
}

// Resolve returns the mode of a service from the source with the highest precedence.
func (m *Modes) Resolve(s identity.Service) Resolved { return m.resolve(s, nil) }

// resolve returns the mode of one workload of a service, or the strictest of them if w is nil.
func (m *Modes) resolve(s identity.Service, w *identity.Workload) Resolved {
	return m.withResponse(s, m.permanent(s, w))
}

// permanent is like resolve, without automatic responses.
func (m *Modes) permanent(s identity.Service, w *identity.Workload) Resolved {
	if mode, set := m.Own[s]; set {
		return Resolved{mode, FromService}
	}
	if mode, set := m.commandedByOtherName(s, w); set {
		return Resolved{mode, FromService}
	}
	if mode, set := m.Own[m.Follows(s)]; set {
		return Resolved{mode, FromApplication}
	}
	return m.withTwinCommands(s, m.inherited(s, w))
}

// inherited returns the mode of a service if no command names it or its application.
func (m *Modes) inherited(s identity.Service, w *identity.Workload) Resolved {
	if m.DefaultSet {
		return Resolved{m.Default, FromAll}
	}
	return m.declared(s, w)
}

// declared returns the mode of a service without the modes set by command. The annotation of an application applies
// only where it is stricter.
func (m *Modes) declared(s identity.Service, w *identity.Workload) Resolved {
	if bounds, known := m.cfg.Bounds[s]; known {
		out := m.raised(Resolved{bounds.Min, FromConfig}, s, w)
		out.Mode = min(out.Mode, bounds.Max)
		return out
	}

	labels := m.Labels[s.Namespace]
	if mode, set := labels[s.Name]; set && s.Name != "" {
		return Resolved{mode, FromAnnotation}
	}
	if mode, set := m.annotatedByOtherName(s, w); set {
		return Resolved{mode, FromAnnotation}
	}
	out := Resolved{m.Configured(s.Namespace), FromConfig}
	mode, labeled := labels[""]
	if labeled {
		out = Resolved{mode, FromLabel}
	}
	out = m.raised(out, s, w)

	onlyLabel := labeled && len(labels) == 1
	if len(labels) == 0 || onlyLabel { // no service has an annotation
		return out
	}
	if r := m.catalog.Remembered(s); r != nil {
		if mode, set := labels[r.Application().Name]; set && mode > out.Mode {
			out = Resolved{mode, FromAnnotation}
		}
	}
	return m.withTwinAnnotations(s, out)
}

// Of returns the mode of a service.
func (m *Modes) Of(s identity.Service) policy.Mode { return m.Resolve(s).Mode }

// Declared returns the mode that Kubernetes, a policy or the configuration declares for a service.
func (m *Modes) Declared(s identity.Service) policy.Mode { return m.declared(s, nil).Mode }

// Configured returns the mode that the configuration gives to a namespace.
func (m *Modes) Configured(namespace string) policy.Mode {
	if mode, set := m.cfg.Namespaces[namespace]; set {
		return mode
	}
	return m.cfg.Default
}

// LabeledNamespaces lists the namespaces that declare a mode.
func (m *Modes) LabeledNamespaces() []string { return slices.Sorted(maps.Keys(m.Labels)) }

// defaultOf returns the mode of the services of a namespace that have no exception.
func (m *Modes) defaultOf(namespace string) policy.Mode {
	return m.inherited(identity.Service{Namespace: namespace}, nil).Mode
}

// OwnOf returns the mode that a command has set for a service, or nil.
func (m *Modes) OwnOf(s identity.Service) *policy.Mode {
	if mode, set := m.Own[s]; set {
		return &mode
	}
	return nil
}

// isNamed reports whether a command or an annotation sets the mode of a service itself.
func (m *Modes) isNamed(s identity.Service) bool {
	_, byCommand := m.Own[s]
	_, annotated := m.Labels[s.Namespace][s.Name]
	_, byOtherCommand := m.commandedByOtherName(s, nil)
	_, byOtherAnnotation := m.annotatedByOtherName(s, nil)
	return byCommand || annotated || byOtherCommand || byOtherAnnotation
}

// enforcesIn reports whether any service of a namespace can be in mode enforce.
func (m *Modes) enforcesIn(namespace string) bool {
	for s, mode := range m.Own {
		if mode == policy.Enforce && s.Namespace == namespace {
			return true
		}
	}
	if !m.DefaultSet && m.limit(namespace) == policy.Enforce && m.carriers.mayEnforce(namespace) {
		return true
	}
	for name, mode := range m.Labels[namespace] {
		if name != kube.ModeLimit && mode == policy.Enforce && !m.DefaultSet {
			return true
		}
	}
	return m.defaultOf(namespace) == policy.Enforce
}

// Named lists the services that a command or an annotation names, whether or not they run. A labeled namespace is
// listed as a service without a name.
func (m *Modes) Named() []identity.Service {
	out := slices.Collect(maps.Keys(m.Own))
	for namespace, modes := range m.Labels {
		for name := range modes {
			if name != kube.ModeLimit {
				out = append(out, identity.Service{Namespace: namespace, Name: name})
			}
		}
	}
	return out
}

// ModeOf returns the mode of a peer. A bare pod does not get the exception of a controller's service by
// copying its labels.
func (m *Modes) ModeOf(p identity.Peer) policy.Mode {
	end := flow.EndOf(p)
	if end.Kind != identity.Pod {
		return policy.Learn
	}
	mode := m.resolve(end.Service, p.Workload).Mode
	if p.Kind == identity.Pod && p.Workload != nil && m.catalog.IsStray(p.Workload) {
		return max(mode, m.inherited(identity.Service{Namespace: p.Workload.Namespace}, p.Workload).Mode)
	}
	return mode
}

// ModeOfEnd returns the mode of an end of an edge. Ends that are not workloads enforce nothing.
func (m *Modes) ModeOfEnd(e flow.End) policy.Mode {
	if e.Kind != identity.Pod {
		return policy.Learn
	}
	return m.Of(e.Service)
}
