package alerting

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// kindFilter selects the alerts of one kind from a stream of notifications. A notification can combine several kinds under
// that of the most severe, so the filter takes the parts from the list. It is not safe for concurrent use.
type kindFilter struct {
	kind alert.Kind           // empty for all
	list func() []alert.Alert // the retained alerts of the kind
	sent map[partKey]uint64   // the count with which each of them was last returned
}

type partKey struct {
	id    string
	first int64
}

// parts returns a notification if it has the kind, and otherwise those of its parts that have it and have changed.
func (f *kindFilter) parts(notification alert.Alert) (out []alert.Alert) {
	if f.kind == "" || notification.Kind == f.kind {
		return []alert.Alert{notification}
	}
	if notification.Details == nil || notification.Count < 2 {
		return nil
	}

	included := func(e alert.Edge) bool {
		return slices.ContainsFunc(notification.Details.Edges, func(o alert.Edge) bool {
			return o.Server == e.Server && o.Protocol == e.Protocol && o.Port == e.Port
		})
	}
	sent := map[partKey]uint64{} // without the alerts that are no longer retained
	for _, a := range f.list() {
		key := partKey{a.ID, a.First.UnixNano()}
		sent[key] = f.sent[key]
		if a.ID == notification.ID && a.Count != sent[key] && slices.ContainsFunc(a.Details.Edges, included) {
			sent[key] = a.Count
			out = append(out, a)
		}
	}
	f.sent = sent
	return out
}
