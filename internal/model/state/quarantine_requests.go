package state

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// QuarantineOrdersOf returns the orders of a request for some services and workloads.
func QuarantineOrdersOf(r api.QuarantineRequest, now time.Time) (out []QuarantineOrder, err error) {
	o := QuarantineOrder{Since: now, Alert: r.Alert, Lift: r.Lift}
	if r.For != "" {
		d, err := time.ParseDuration(r.For)
		if err != nil || d <= 0 || r.Lift {
			return nil, api.Errorf(api.BadRequest, "quarantine for %q: want a positive duration, and none for a lift", r.For)
		}
		o.Until = now.Add(d)
	}

	for _, group := range []struct {
		kind  string
		names []string
	}{{api.QuarantineOfService, r.Services}, {api.QuarantineOfWorkload, r.Workloads}} {
		for _, name := range group.names {
			if o.QuarantineTarget, err = ParseQuarantineTarget(group.kind, name); err != nil {
				return nil, api.Errorf(api.BadRequest, "quarantine of %q: %v", name, err)
			}
			out = append(out, o)
		}
	}
	if len(out) == 0 || len(out) > MaxQuarantines {
		return nil, api.Errorf(api.BadRequest, "quarantine: want 1 to %d services and workloads, an alert, or a signed document", MaxQuarantines)
	}
	return out, nil
}

// ParseQuarantines returns the orders in the value of a Namespace's [kube.QuarantineAnnotation], which may be empty.
func ParseQuarantines(namespace, value string) (list []QuarantineOrder, err error) {
	if value == "" {
		return nil, nil
	}
	err = json.Unmarshal([]byte(value), &list)
	if len(list) > MaxQuarantines {
		err = fmt.Errorf("%d entries, limit %d", len(list), MaxQuarantines)
	}
	for i := 0; i < len(list) && err == nil; i++ {
		o := &list[i]
		o.QuarantineTarget, err = ParseQuarantineTarget(o.Kind, namespace+"/"+o.Name)
		o.InNamespace = true
	}
	if err != nil {
		return nil, fmt.Errorf("annotation %s of namespace %s: %w", kube.QuarantineAnnotation, namespace, err)
	}
	return list, nil
}
