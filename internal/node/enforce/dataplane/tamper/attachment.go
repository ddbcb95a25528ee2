package tamper

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// UnannouncedWait is how long an interface that the host created may exist before a CNI ADD announces it. A runtime
// creates the interface first and sends the ADD afterwards. The interface is guarded in the meantime.
const UnannouncedWait = 3 * time.Second

// engineWait is how long an event waits for a container engine that is slow to answer.
const engineWait = 30 * time.Second

// dockerTables are the tables in which Docker redirects 127.0.0.11 to its resolver, inside the container.
var dockerTables = []string{"ip nat", "ip6 nat", "ip docker-dns"}

// Attachment is a snapshot of the interfaces of a workload and of the runtime's changes to them. It decides which
// events are the runtime's.
type Attachment struct {
	Interfaces []store.Interface
	Announced  []store.Interface    // those of Interfaces that an ADD announced
	Places     map[string]Place     // by interface name
	Found      map[string]time.Time // when each unannounced interface was discovered
	Initial    []string             // the unannounced interfaces that existed from the start, as with Multus
	Links      []int                // the indexes in the namespace

	Attached  time.Time // the last ADD; zero if that was before this daemon started
	Rewired   time.Time // the last change of Interfaces by an ADD or DEL, or the last one that the engine reported
	Querying  bool      // the engine has yet to say which networks the workload has
	Leaving   bool      // a DEL is waiting, and the runtime may continue meanwhile
	Inspected bool      // Places and Links have been read
	Outdated  bool      // the last inspection found changes that Interfaces does not have yet
}

// Place is the current location of an interface.
type Place struct {
	Index  int    // in the namespace
	Name   string // in the namespace; the container can rename it
	Absent bool   // neither it nor its host end exists
}

// SameInterface reports whether two interfaces are equal in all that an ADD announces.
func SameInterface(a, b store.Interface) bool {
	return a.Name == b.Name && a.Host == b.Host && a.HostIndex == b.HostIndex && a.MAC == b.MAC && slices.Equal(a.Addrs, b.Addrs)
}

// explains reports whether an ADD or DEL accounts for an event.
func (at Attachment) explains(e firewall.Event) bool {
	if at.byRuntime(e) || at.reflects(e) {
		return true
	}
	newLink := e.Kind == firewall.EventLink && e.Came
	if !newLink && e.Kind != firewall.EventAddress {
		return false
	}
	for _, i := range at.Announced {
		if p := at.Places[i.Name]; !p.Absent && p.Index == e.Index && e.Index != 0 {
			return (newLink && p.Name == i.Name) || slices.Contains(i.Addrs, e.Addr)
		}
	}
	return false
}

// byRuntime reports whether an event is part of a network change by the runtime. New interfaces and addresses are
// still inspected.
func (at Attachment) byRuntime(e firewall.Event) bool {
	if !at.mayBeRuntime(e) {
		return false
	}
	nearRewiring := !at.Rewired.IsZero() && e.Time.Sub(at.Rewired).Abs() < UnannouncedWait
	return at.Leaving || nearRewiring
}

// mayBeRuntime reports whether byRuntime accepts events of this kind.
func (at Attachment) mayBeRuntime(e firewall.Event) bool {
	switch e.Kind {
	case firewall.EventRoute:
		return true
	case firewall.EventLink, firewall.EventAddress:
		return !e.Came
	case firewall.EventSysctl: // without CNI, no ADD waits for the settings of an interface
		return !e.Came && e.Index != 0 && at.withoutCNI()
	}
	return false
}

// reflects reports whether the interfaces already have the kernel-generated address or the MAC of an event.
func (at Attachment) reflects(e firewall.Event) bool {
	return slices.ContainsFunc(at.Announced, func(i store.Interface) bool {
		if at.Places[i.Name].Index != e.Index || e.Index == 0 {
			return false
		}
		switch e.Kind {
		case firewall.EventAddress:
			return slices.Contains(i.Formed, e.Addr)
		case firewall.EventLink:
			return e.MAC != "" && e.MAC == i.MAC && time.Since(at.Attached) < 2*UnannouncedWait
		}
		return false
	})
}

// undecided reports whether an ADD or the engine may still account for a change at the given time.
func (at Attachment) undecided(t time.Time) bool {
	if at.Querying {
		return time.Since(t) < engineWait
	}
	return time.Since(t) < UnannouncedWait
}

// gone reports whether an event is about an interface that has left the namespace.
func (at Attachment) gone(e firewall.Event) bool {
	return e.Index != 0 && !slices.Contains(at.Links, e.Index)
}

// createdByHost reports whether the host created an interface without an ADD.
func (at Attachment) createdByHost(index int) bool {
	return index != 0 && slices.ContainsFunc(at.Interfaces, func(i store.Interface) bool {
		return i.Found && at.Places[i.Name].Index == index
	})
}

// justCreatedByHost reports whether the host recently created an interface whose ADD may still arrive.
func (at Attachment) justCreatedByHost(index int) bool {
	return slices.ContainsFunc(at.Interfaces, func(i store.Interface) bool {
		return i.Found && at.Places[i.Name].Index == index && time.Since(at.Found[i.Name]) < UnannouncedWait
	})
}

// withoutCNI reports whether the engine of the container calls no CNI plugin. Such an engine changes interfaces without
// announcing it first.
func (at Attachment) withoutCNI() bool {
	return !slices.ContainsFunc(at.Interfaces, func(i store.Interface) bool { return i.Network != "" })
}

// mayBeEngine reports whether an event may come from such an engine connecting or disconnecting a network.
func (at Attachment) mayBeEngine(e firewall.Event) bool {
	if !at.withoutCNI() {
		return false
	}
	switch e.Kind {
	case firewall.EventLink, firewall.EventAddress, firewall.EventRoute:
		return !e.Came || at.justCreatedByHost(e.Index) || at.gone(e)
	case firewall.EventSysctl:
		return e.Index != 0
	case firewall.EventNftables:
		return slices.Contains(dockerTables, e.Table)
	}
	return false
}
