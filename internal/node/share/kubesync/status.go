package kubesync

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// Status returns the state of the connection, or nil without an API server.
func (k *API) Status() *api.Kubernetes {
	if k == nil {
		return nil
	}
	s := k.source.Status()
	out := &api.Kubernetes{
		Server:  s.Server,
		Reached: s.Reached,
		Since:   s.Since,
		Error:   s.Why,
		Synced:  s.Synced,
		Heard:   s.Heard,
		Missing: s.Missing,
		Objects: map[string]int{},
		Digest:  digest(k.desired.Snapshot()),
	}
	for p, h := range k.desired.Snapshot().Policies.ByRef {
		if h.From == store.SourceKubernetes {
			out.Objects[string(kindOf(p))]++
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	out.Objects[string(live.Pods)] = k.index.Count(identity.SourceKube)
	out.Applying = k.applying || k.cancelSettle != nil
	out.Lag = k.lag.Seconds()
	for _, o := range k.objects {
		out.Objects[string(o.Kind)]++
	}
	for _, key := range slices.Sorted(maps.Keys(k.problems)) {
		if len(out.Wrong) < desired.MaxReported {
			out.Wrong = append(out.Wrong, k.problems[key])
		}
	}
	return out
}

// digest returns a hash of the policies and modes that a state has from the API server.
func digest(s *desired.Snapshot) string {
	h := sha256.New()
	for _, ref := range s.Policies.Refs() {
		if p := s.Policies.ByRef[ref]; p.From == store.SourceKubernetes {
			fmt.Fprintln(h, len(p.Text), p.Text)
		}
	}
	for _, namespace := range s.Modes.LabeledNamespaces() {
		fmt.Fprintln(h, namespace, s.Modes.Labels[namespace]) // maps are printed in the order of their keys
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:12])
}

// writtenResources are the resources that the daemon writes. It watches those of live.Kinds.
var writtenResources = []string{
	"events",
	live.Policies.String() + "/status",
	"globalpolicies.bulkhead.dev/status",
	"addressgroups.bulkhead.dev/status",
}

func (k *API) readReached(out telemetry.Emit) {
	if k != nil {
		out(telemetry.Bool(k.source.Status().Reached))
	}
}

func (k *API) readAccess(out telemetry.Emit) {
	if k == nil {
		return
	}
	refused := map[string]bool{}
	for _, text := range k.source.Status().Missing {
		resource, _, _ := strings.Cut(text, ":")
		refused[resource] = true
	}
	for _, resource := range writtenResources {
		out(telemetry.Bool(!refused[resource]), resource)
	}
	for _, kind := range live.Kinds() {
		out(telemetry.Bool(!refused[kind.String()]), kind.String())
	}
}

// Warnings counts the warnings and the policies that are not active as written.
func (k *API) Warnings() (warnings, refused int) {
	if k == nil {
		return 0, 0
	}
	s := k.source.Status()
	warnings = len(s.Missing)
	if s.Asked && !s.Reached {
		warnings++
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return warnings + len(k.invalidModes), len(k.problems)
}

// Collectors returns the metrics of the component.
func (k *API) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		telemetry.Gauge("bulkhead_kubernetes_reached", "1 if the Kubernetes API responds; 0 if cached objects are in use.",
			k.readReached),
		telemetry.Gauge("bulkhead_kubernetes_access",
			"1 if the Kubernetes API lets bulkheadd use the resource; 0 if it refuses, for example because a permission is missing.",
			k.readAccess, "resource"),
	}
}
