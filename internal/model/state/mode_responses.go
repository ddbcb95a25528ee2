package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An automatic response raises the mode of a service without changing any setting, so its end cannot lower a mode that a
// user has set, in whichever order nodes receive the two.
//
// Like a membership, it is an entry of Modes.Own under a derived name. It is therefore stored, replicated and rolled back
// with the modes, and older versions pass it on. The name has all that any node needs to end it.
const (
	responseMark   = memberOf + "the response to alert "
	responseFormat = "%s by %q from %s until %s"
)

// Response is an automatic response that keeps a service in mode enforce.
type Response struct {
	Service      identity.Service
	Alert        string // its ID
	Node         string // that began it
	Began, Until time.Time

	key identity.Service // in Modes.Own
}

// ResponseOf returns the response that a key of Modes.Own records, if it records one.
func ResponseOf(key identity.Service) (r Response, ok bool) {
	name, rest, marked := strings.Cut(key.Name, responseMark)
	if !marked {
		return r, false
	}
	r.Service, r.key = identity.Service{Namespace: key.Namespace, Name: name}, key

	// A response whose times cannot be read has expired, so it is removed.
	var began, until string
	_, _ = fmt.Sscanf(rest, responseFormat, &r.Alert, &r.Node, &began, &until)
	r.Began, _ = time.Parse(time.RFC3339Nano, began)
	r.Until, _ = time.Parse(time.RFC3339Nano, until)
	return r, true
}

// Responses lists the responses that have not been ended, including those that the emergency switch covers.
func (m *Modes) Responses() (out []Response) {
	for _, list := range m.responses {
		out = append(out, list...)
	}
	return out
}

// WithResponse returns a copy in which a response has begun.
func (m *Modes) WithResponse(r Response) *Modes {
	stamp := func(t time.Time) string { return t.UTC().Truncate(time.Millisecond).Format(time.RFC3339Nano) }
	key, enforce := r.Service, policy.Enforce
	key.Name += responseMark + fmt.Sprintf(responseFormat, r.Alert, r.Node, stamp(r.Began), stamp(r.Until))
	return m.Rewrite(map[identity.Service]*policy.Mode{key: &enforce})
}

// WithoutResponses returns the modes after the end of some responses. It returns the receiver if ends selects none.
func (m *Modes) WithoutResponses(ends func(Response) bool) *Modes {
	removed := map[identity.Service]*policy.Mode{}
	for _, r := range m.Responses() {
		if ends(r) {
			removed[r.key] = nil
		}
	}
	if len(removed) == 0 {
		return m
	}
	return m.Rewrite(removed)
}

// Overruled returns the modes without the responses that end when a user sets the mode of some services or applications.
func (m *Modes) Overruled(names []identity.Service) *Modes {
	return m.WithoutResponses(func(r Response) bool {
		return slices.Contains(names, r.Service) || slices.Contains(m.onlyApplications(names), m.applicationOf(r.Service))
	})
}

// withResponse raises the permanent mode of a service that has a response. The emergency switch covers even a later one,
// because its node cannot have known of the switch.
func (m *Modes) withResponse(s identity.Service, permanent Resolved) Resolved {
	if len(m.responses[s]) == 0 || permanent.Mode == policy.Enforce || m.Emergency() {
		return permanent
	}
	return Resolved{policy.Enforce, FromResponse}
}

// lastResponse returns the response that ends last, of a service that has one.
func (m *Modes) lastResponse(s identity.Service) Response {
	return slices.MaxFunc(m.responses[s], func(a, b Response) int { return a.Until.Compare(b.Until) })
}

// indexed derives the field responses of a clone whose settings are final, and returns the clone.
func (m *Modes) indexed() *Modes {
	m.responses = nil
	add := func(key identity.Service) {
		r, ok := ResponseOf(key)
		if !ok {
			return
		}
		if m.responses == nil {
			m.responses = map[identity.Service][]Response{}
		}
		m.responses[r.Service] = append(m.responses[r.Service], r)
	}
	for key := range m.Own {
		add(key)
	}
	if m.Switch != nil {
		for key := range m.Switch.Covered {
			if m.covers(key) {
				add(key)
			}
		}
	}
	return m
}
