package live

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// readManager sets Manager and Managed from the managedFields of an object. It ignores writes of the status.
func (o *Object) readManager(managedFields json.RawMessage) {
	var entries []metav1.ManagedFieldsEntry
	_ = json.Unmarshal(managedFields, &entries) // without them, the author is unknown
	var names []string
	var latest time.Time
	for _, e := range entries {
		if e.Subresource != "" || e.Time == nil || e.Time.Time.Before(latest) {
			continue
		}
		if e.Time.After(latest) {
			names, latest = nil, e.Time.Time
		}
		names = append(names, e.Manager)
	}
	o.Manager, o.Managed = strings.Join(slices.Compact(names), " or "), latest
}

// readNamespace is like readTrimmed, and also reads the field manager.
func readNamespace(decode func(into any) error) (*item, error) {
	var raw json.RawMessage
	if err := decode(&raw); err != nil {
		return nil, err
	}
	out, err := readTrimmed(Namespaces, nil, func(into any) error { return json.Unmarshal(raw, into) })
	var fields struct{ Metadata objectFields }
	if err == nil && json.Unmarshal(raw, &fields) == nil {
		out.object.readManager(fields.Metadata["managedFields"])
	}
	return out, err
}
