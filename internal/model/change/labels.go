package change

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// SetLabels replaces the modes that a Namespace declares with values from [kube.ModeLabels]. An invalid value leaves
// the previous one active, and is described in the error.
func (p *Plan) SetLabels(namespace string, values map[string]string, o *Options) error {
	before := p.Modes.Labels[namespace]
	next := map[string]policy.Mode{}
	var problems []string
	for _, service := range slices.Sorted(maps.Keys(values)) {
		mode, err := policy.ParseMode(values[service])
		if err == nil && service == kube.ModeLimit && o.SignedModes {
			err = errors.New("it would weaken signed policies and cannot be signed (cluster.unsigned: refuse)")
		}
		if floor := p.Modes.Configured(namespace); err == nil && mode < floor && o.SignedModes {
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
		p.Modes = p.Modes.WithLabels(namespace, next)
		p.Relabeled = append(p.Relabeled, namespace)
	}
	if len(problems) == 0 {
		return nil
	}
	problems = problems[:min(len(problems), state.MaxReported)]
	return errors.New("Namespace " + namespace + ": " + strings.Join(problems, "; "))
}

// ProposeLabels is [Plan.SetLabels] for a preview. It adds warnings about values that would have no effect.
func (p *Plan) ProposeLabels(namespace string, values map[string]string, o *Options) {
	if err := p.SetLabels(namespace, values, o); err != nil {
		p.warnf("%v", err)
	}
	if slices.Contains(p.Relabeled, namespace) {
		p.Result.Warnings = append(p.Result.Warnings, p.Modes.OverridesIn(namespace)...)
	}
}

// proposeLabels adds the labels and annotations of a request to those that their Namespaces have.
func (p *Plan) proposeLabels(labels []api.ModeLabel, o *Options) error {
	proposed := map[string]map[string]string{}
	for _, l := range labels {
		_, err := policy.ParseMode(l.Mode)
		validMode := err == nil || l.Mode == ""
		if l.Namespace == "" || !validMode {
			return badRequest("mode label %q of namespace %q: want a namespace, and learn, alert, enforce or nothing", l.Mode, l.Namespace)
		}
		if proposed[l.Namespace] == nil {
			proposed[l.Namespace] = labelValues(p.Modes, l.Namespace)
		}
		if l.Mode == "" { // an empty mode removes the label
			delete(proposed[l.Namespace], l.Service)
		} else {
			proposed[l.Namespace][l.Service] = l.Mode
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(proposed)) {
		p.ProposeLabels(namespace, proposed[namespace], o)
	}
	return nil
}

// labelValues returns the modes that a Namespace declares, in the form of [kube.ModeLabels].
func labelValues(m *state.Modes, namespace string) map[string]string {
	out := map[string]string{}
	for service, mode := range m.Labels[namespace] {
		out[service] = mode.String()
	}
	return out
}
