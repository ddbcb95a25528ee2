package desired

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// SetModeLabels replaces the modes that a Namespace declares with values from [kube.ModeLabels]. An invalid value
// leaves the previous one active, and is described in the error.
func (st *State) SetModeLabels(p *Plan, namespace string, values map[string]string) error {
	before, next := p.Modes.Labels[namespace], map[string]policy.Mode{}
	var problems []string
	for _, service := range slices.Sorted(maps.Keys(values)) {
		mode, err := policy.ParseMode(values[service])
		if floor := p.Modes.Configured(namespace); err == nil && mode < floor && st.Signing.refuses() {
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
		p.Modes, p.Relabeled = p.Modes.WithLabels(namespace, next), append(p.Relabeled, namespace)
	}
	if len(problems) == 0 {
		return nil
	}
	return errors.New("Namespace " + namespace + ": " + strings.Join(problems[:min(len(problems), MaxReported)], "; "))
}

// storeModeLabels keeps the valid modes for a start without the API server. The cached Namespaces are not enough,
// because they lack the value that an invalid one has replaced.
func (st *State) storeModeLabels(labels state.Labels) {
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
