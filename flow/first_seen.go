package flow

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Member identifies a workload by namespace and name.
type Member struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

func (m Member) String() string { return m.Namespace + "/" + m.Name }

// Compare orders members by namespace and name.
func (m Member) Compare(o Member) int {
	return cmp.Or(cmp.Compare(m.Namespace, o.Namespace), cmp.Compare(m.Name, o.Name))
}

// Dialled is a virtual address that a client called, with the name of its Service.
type Dialled struct {
	Name string          `json:"name,omitempty"` // namespace/name of the Service
	Key  identity.VIPKey `json:"key"`
}

// String returns a text such as "10.96.0.7:80".
func (d Dialled) String() string {
	if d.Key.Addr.Is4() {
		return d.Key.Addr.String() + ":" + strconv.Itoa(int(d.Key.Port))
	}
	return "[" + d.Key.Addr.String() + "]:" + strconv.Itoa(int(d.Key.Port))
}

// Compare orders by name, address and port.
func (d Dialled) Compare(o Dialled) int {
	return cmp.Or(strings.Compare(d.Name, o.Name), d.Key.Addr.Compare(o.Key.Addr),
		cmp.Compare(d.Key.Protocol, o.Key.Protocol), cmp.Compare(d.Key.Port, o.Key.Port))
}

// Seen is a value with the time at which it was first seen.
type Seen[T any] struct {
	What T         `json:"what"`
	At   time.Time `json:"at"`
}

// Earliest keeps a limited number of values, those that were seen first, ordered by time. The result does not depend on
// the order of insertion.
type Earliest[T interface {
	comparable
	Compare(T) int
}] struct {
	Items []Seen[T] `json:"items,omitempty"`
	More  bool      `json:"more,omitempty"` // later values were dropped
}

// note records a sighting and reports whether the list changed. It allocates only when it adds a value.
func (l *Earliest[T]) note(value T, at time.Time, limit int) bool {
	for i := range l.Items {
		if item := &l.Items[i]; item.What == value {
			if !at.Before(item.At) {
				return false
			}
			item.At = at
			l.sort()
			return true
		}
	}
	if len(l.Items) >= limit {
		last := l.Items[len(l.Items)-1]
		hadMore := l.More
		l.More = true
		if compareSeen(Seen[T]{value, at}, last) >= 0 {
			return !hadMore // the value is dropped, so only More may have changed
		}
		l.Items = l.Items[:len(l.Items)-1] // the value replaces the latest one
	}
	l.Items = append(l.Items, Seen[T]{value, at})
	l.sort()
	return true
}

func (l *Earliest[T]) merge(o Earliest[T], limit int) {
	if l.Items == nil && len(o.Items) > 0 {
		l.Items = make([]Seen[T], 0, min(len(o.Items), limit))
	}
	for _, item := range o.Items {
		l.note(item.What, item.At, limit)
	}
	l.More = l.More || o.More
}

// sort is an insertion sort, because only one item is out of order. The compiler would also instantiate slices.SortFunc
// for each T in every package that uses an Edge.
func (l *Earliest[T]) sort() {
	for next := 1; next < len(l.Items); next++ {
		for i := next; i > 0 && compareSeen(l.Items[i], l.Items[i-1]) < 0; i-- {
			l.Items[i], l.Items[i-1] = l.Items[i-1], l.Items[i]
		}
	}
}

func compareSeen[T interface{ Compare(T) int }](a, b Seen[T]) int {
	return cmp.Or(a.At.Compare(b.At), a.What.Compare(b.What))
}
