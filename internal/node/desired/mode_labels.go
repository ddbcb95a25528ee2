package desired

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// modeLabels has the modes that Namespace objects declare, by namespace and service name. The label of a namespace
// has the empty service name. Every node reads them from the API server, so they are not replicated.
type modeLabels map[string]map[string]policy.Mode

// LabeledNamespaces lists the namespaces that declare a mode.
func (m *Modes) LabeledNamespaces() []string { return slices.Sorted(maps.Keys(m.labels)) }

// configured returns the mode that the configuration gives to a namespace.
func (m *Modes) configured(namespace string) policy.Mode {
	if mode, set := m.cfg.NamespaceModes[namespace]; set {
		return mode
	}
	return m.cfg.DefaultMode
}

// Declared returns the mode of a service without the modes set by command: that of its annotation, of the label of
// its namespace, or of the configuration. The annotation of an application applies only where it is stricter.
func (m *Modes) Declared(s identity.Service) policy.Mode {
	declared := m.labels[s.Namespace]
	if mode, set := declared[s.Name]; set {
		return mode
	}
	mode, labeled := declared[""]
	if !labeled {
		mode = m.configured(s.Namespace)
	}
	if len(declared) == 0 || labeled && len(declared) == 1 {
		return mode
	}
	if r := m.index.Remembered(s); r != nil {
		if stricter, set := declared[r.Application().Name]; set {
			return max(mode, stricter)
		}
	}
	return mode
}

// SetModeLabels replaces the modes that a Namespace declares with values from [kube.ModeLabels]. An invalid value
// leaves the previous one active, and is described in the error.
func (st *State) SetModeLabels(p *Plan, namespace string, values map[string]string) error {
	before, next := p.Modes.labels[namespace], map[string]policy.Mode{}
	var problems []string
	for _, service := range slices.Sorted(maps.Keys(values)) {
		mode, err := policy.ParseMode(values[service])
		if floor := p.Modes.configured(namespace); err == nil && mode < floor && st.Signing.refuses() {
			err = fmt.Errorf("mode %s is weaker than the configured mode %s and cannot be signed (cluster.unsigned: refuse)", mode, floor)
		}
		previous, had := before[service]
		switch {
		case err == nil:
			next[service] = mode
		case had:
			next[service] = previous
			problems = append(problems, fmt.Sprintf("%s: %v; mode %s stays active", kube.ModeLabelName(service), err, previous))
		default:
			problems = append(problems, fmt.Sprintf("%s: %v; it is ignored", kube.ModeLabelName(service), err))
		}
	}
	if !maps.Equal(before, next) {
		p.putModeLabels(namespace, next)
	}
	if len(problems) == 0 {
		return nil
	}
	return errors.New("Namespace " + namespace + ": " + strings.Join(problems[:min(len(problems), MaxReported)], "; "))
}

func (p *Plan) putModeLabels(namespace string, modes map[string]policy.Mode) {
	if len(p.Relabeled) == 0 { // one copy for all namespaces of the plan
		p.Modes = p.Modes.clone()
		p.Modes.labels = modeLabels{}
		maps.Copy(p.Modes.labels, p.ModesBefore.labels)
	}
	p.Relabeled = append(p.Relabeled, namespace)
	if p.Modes.labels[namespace] = modes; len(modes) == 0 {
		delete(p.Modes.labels, namespace)
	}
}

// diffModeLabels adds the effective changes of labels and annotations to the result.
func (p *Plan) diffModeLabels() {
	for _, namespace := range slices.Compact(slices.Sorted(slices.Values(p.Relabeled))) {
		before, after := p.ModesBefore.labels[namespace], p.Modes.labels[namespace]
		names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			s, subject := identity.Service{Namespace: namespace, Name: name}, namespace+"/"+name
			if name == "" {
				subject = "namespace " + namespace
			}
			if was, is := p.ModesBefore.Of(s), p.Modes.Of(s); was != is {
				p.Result.Modes = append(p.Result.Modes, fmt.Sprintf("%s: %s → %s", subject, was, is))
			}
		}
	}
}

// storeModeLabels keeps the valid modes for a start without the API server. The cached Namespaces are not enough,
// because they lack the value that an invalid one has replaced.
func (st *State) storeModeLabels(labels modeLabels) {
	raw, err := json.Marshal(labels)
	if err == nil {
		err = store.PutValue(st.store, store.ModeLabels, raw)
	}
	text := ""
	if err != nil {
		text = fmt.Sprintf("the mode labels are active but not stored, so a restart during an API outage would use older ones: %v", err)
	}
	st.health.Warn("mode labels", text)
}
