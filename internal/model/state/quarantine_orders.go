package state

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// MaxQuarantines limits the quarantines that commands have set, and those of each Namespace.
const MaxQuarantines = 1024

// The sources of a quarantine, as in [api.Quarantine].
const (
	QuarantineByCommand   = "command"
	QuarantineByNamespace = "namespace"
	QuarantineByResponse  = "response"
)

// QuarantineTarget is a service or a workload. It is a name and not an ID, so that a quarantine covers new replicas and
// restarted containers from their first packet.
type QuarantineTarget struct {
	Kind      string `json:"kind"` // api.QuarantineOfService or api.QuarantineOfWorkload
	Namespace string `json:"-"`
	Name      string `json:"name"`
}

// ParseQuarantineTarget returns the target with a kind and a stored NAMESPACE/NAME.
func ParseQuarantineTarget(kind, name string) (QuarantineTarget, error) {
	if kind != api.QuarantineOfService && kind != api.QuarantineOfWorkload {
		return QuarantineTarget{}, fmt.Errorf("kind %q of a quarantine: want service or workload", kind)
	}
	s, err := identity.ParseService(name)
	if err == nil {
		_, err = QuarantineSet(s.Namespace, "")
	}
	return QuarantineTarget{kind, s.Namespace, s.Name}, err
}

// WorkloadTarget returns the target that is one workload.
func WorkloadTarget(w *identity.Workload) QuarantineTarget {
	return QuarantineTarget{api.QuarantineOfWorkload, w.Namespace, w.Name}
}

func serviceTarget(w *identity.Workload) QuarantineTarget {
	return QuarantineTarget{api.QuarantineOfService, w.Service.Namespace, w.Service.Name}
}

// String returns the stored NAMESPACE/NAME.
func (t QuarantineTarget) String() string { return t.Namespace + "/" + t.Name }

// Covers reports whether a workload is the target, or belongs to it.
func (t QuarantineTarget) Covers(w *identity.Workload) bool {
	return t == WorkloadTarget(w) || t == serviceTarget(w)
}

// Includes reports whether an order is for the target, or for one of its workloads, which may have ended.
func (t QuarantineTarget) Includes(o QuarantineOrder) bool {
	return t == o.QuarantineTarget || t.Kind == api.QuarantineOfService && t.String() == o.Service
}

// QuarantineOrder is a user's order to set or lift a quarantine. Its JSON form is an entry of a Namespace's annotation.
type QuarantineOrder struct {
	QuarantineTarget
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"` // zero: until it is lifted
	Who   string    `json:"who,omitempty"`
	Lift  bool      `json:"lift,omitempty"`

	// Service is the NAMESPACE/NAME to which a single workload belonged, because nothing else shows that after its end.
	Service string `json:"service,omitempty"`

	Alert       string `json:"-"` // whose acknowledgement ends it
	InNamespace bool   `json:"-"` // it comes from an annotation
}

// QuarantineOrderOf returns the order of a document.
func QuarantineOrderOf(d *sign.Document) (QuarantineOrder, error) {
	doc, err := d.Order()
	if err != nil {
		return QuarantineOrder{}, err
	}
	if doc == nil || doc.Kind != sign.KindQuarantine {
		return QuarantineOrder{}, fmt.Errorf("want a document of kind %s", sign.KindQuarantine)
	}
	o := QuarantineOrder{Alert: doc.Alert, Lift: doc.Lift}
	if o.QuarantineTarget, err = ParseQuarantineTarget(doc.Of, doc.Namespace+"/"+doc.Name); err == nil && doc.Until != "" {
		o.Until, err = time.Parse(time.RFC3339, doc.Until)
	}
	return o, err
}

// Document returns the order in the form that is signed and replicated.
func (o QuarantineOrder) Document() sign.Order {
	doc := sign.Order{Kind: sign.KindQuarantine, Of: o.Kind, Namespace: o.Namespace, Name: o.Name, Alert: o.Alert, Lift: o.Lift}
	if !o.Until.IsZero() {
		doc.Until = o.Until.UTC().Format(time.RFC3339Nano)
	}
	return doc
}

// Key identifies the orders that replace each other. One for an alert has its own, so that the acknowledgement does not
// end a quarantine that was set by name.
func (o QuarantineOrder) Key() string { return o.Alert + "/" + o.Kind + "/" + o.String() }

// AppliesAt reports whether the order cuts its target off at a time.
func (o QuarantineOrder) AppliesAt(now time.Time) bool {
	return !o.Lift && (o.Until.IsZero() || now.Before(o.Until))
}

// Reason returns the text for alerts and explanations.
func (o QuarantineOrder) Reason() string { return "it " + o.Predicate() }

// Set returns the set that confines the workloads of the order.
func (o QuarantineOrder) Set() (*policy.Set, error) {
	return quarantineSet(o.Namespace, o.Reason(), o.Predicate())
}

// Predicate returns the part of a sentence about the order that follows its subject.
func (o QuarantineOrder) Predicate() string {
	text := "is in quarantine"
	if !o.Until.IsZero() {
		text += " until " + o.Until.Local().Format("Jan _2 15:04 MST")
	}
	if o.Alert != "" {
		text += fmt.Sprintf(" for alert %s; %s ends that", o.Alert, command.AckAlert(o.Alert))
	}
	return text
}

// RemainsInNamespace explains that a lift does not release a workload, because its Namespace has a quarantine of name.
func RemainsInNamespace(name string) string {
	return fmt.Sprintf("its Namespace has a quarantine of %s; to lift it: kubectl %s", name, command.Release(name))
}

// Shown returns the name of the target for a sentence or a command.
func (t QuarantineTarget) Shown(view *identity.View) string {
	if t.Kind == api.QuarantineOfService {
		return directory.WordsOf(view).Name(t.String())
	}
	if w := view.Find(t.Namespace, t.Name); w != nil {
		return directory.WorkloadName(w)
	}
	return t.String()
}

// Sentence describes the set of a quarantine, with the name of the target as its subject.
func (t QuarantineTarget) Sentence(view *identity.View, set *policy.Set) string {
	if predicate := QuarantinePredicate(set); predicate != "" {
		return t.Shown(view) + " " + predicate
	}
	return t.Shown(view) + ": " + QuarantineReason(set) // a node of an earlier release reports only the reason
}

// Row returns the order for the API, without its workloads.
func (o QuarantineOrder) Row() api.Quarantine {
	row := api.Quarantine{Kind: o.Kind, Name: o.String(), Source: QuarantineByCommand, Alert: o.Alert, Since: o.Since, Until: o.Until}
	row.Service = o.Service
	if o.InNamespace {
		row.Source = QuarantineByNamespace
	}
	return row
}

// Ordered has the orders that apply. It is immutable, and nil if there are none.
type Ordered struct {
	list []QuarantineOrder
	sets map[QuarantineTarget]*policy.Set
}

// Next returns the value for other orders, or q itself if they are the same.
func (q *Ordered) Next(list []QuarantineOrder) *Ordered {
	// The first order of a target gives it the reason: one that was set by name, and of those the longest.
	list = slices.SortedFunc(slices.Values(list), func(a, b QuarantineOrder) int {
		return cmp.Or(cmp.Compare(a.String(), b.String()), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Alert, b.Alert),
			b.end().Compare(a.end()), a.Since.Compare(b.Since))
	})
	if len(list) == 0 {
		return nil
	}
	if slices.Equal(list, q.List()) {
		return q
	}

	next := &Ordered{list, map[QuarantineTarget]*policy.Set{}}
	for _, o := range list {
		if next.sets[o.QuarantineTarget] != nil {
			continue
		}
		set := q.Sets()[o.QuarantineTarget]
		if set == nil || QuarantineReason(set) != o.Reason() {
			set, _ = o.Set() // ParseQuarantineTarget has validated the namespace
		}
		next.sets[o.QuarantineTarget] = set
	}
	return next
}

// end is like Until, but later than any other time if the order has none.
func (o QuarantineOrder) end() time.Time {
	return cmp.Or(o.Until, time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC))
}

// List returns the orders, sorted by name. The caller must not change them.
func (q *Ordered) List() []QuarantineOrder {
	if q == nil {
		return nil
	}
	return q.list
}

// Sets returns the set of each target. The caller must not change the map.
func (q *Ordered) Sets() map[QuarantineTarget]*policy.Set {
	if q == nil {
		return nil
	}
	return q.sets
}

// Sum returns a hash of the targets, which is never 0.
func (q *Ordered) Sum() uint64 {
	sum := uint64(1)
	for target := range q.Sets() {
		h := fnv.New64a()
		fmt.Fprint(h, target.Kind, target)
		sum += h.Sum64() << 1
	}
	return sum
}

// Covers reports whether an order cuts a workload off.
func (q *Ordered) Covers(w *identity.Workload) bool { return q.setOf(w) != nil }

// setOf returns the set of a workload, which may be nil. No rules can cut off one that shares the network of its node.
func (q *Ordered) setOf(w *identity.Workload) *policy.Set {
	if q == nil || w == nil || w.HostNetwork {
		return nil
	}
	return cmp.Or(q.sets[serviceTarget(w)], q.sets[WorkloadTarget(w)])
}

// QuarantineReason returns the reason of a quarantine's set, or "" for nil.
func QuarantineReason(set *policy.Set) string {
	if set == nil {
		return ""
	}
	return set.Policies()[0].Spec.Reason
}

// QuarantinePredicate returns the reason of a quarantine's set without its subject, or "" if that is not known.
func QuarantinePredicate(set *policy.Set) string {
	list := set.Policies()
	return list[len(list)-1].Annotations[predicateKey]
}
