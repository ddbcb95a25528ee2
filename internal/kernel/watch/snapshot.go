// Package watch detects changes in a network namespace: [Snapshot] tracks interfaces, addresses, routes, traffic
// control and sysctls, and [Transactions] tracks nftables.
package watch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// What a Snapshot remembers of a namespace, at most. Beyond that a change is told, perhaps more than
// once, but not remembered.
const (
	maxLinks     = 1024
	maxAddresses = 4096
	maxRoutes    = 4096
	maxQdiscs    = 1024
)

// What kind of thing changed.
const (
	Link    = "link"
	Address = "address"
	Route   = "route"
	Traffic = "traffic"
	Sysctl  = "sysctl"

	Nftables = "nftables"
)

// Change is something that changed in a namespace. Text that the container chose has its unprintable characters replaced.
type Change struct {
	Kind  string
	What  string     // a sentence without a full stop: "interface br0 (bridge) was added"
	Index int        // of the interface
	Came  bool       // for links: it is new in the namespace
	Addr  netip.Addr // for addresses
	MAC   string     // for links: the new one, where it was changed

	// For nftables:
	Table   string // family and name of the first table concerned, "inet evil"
	Tables  string // all tables concerned, one on each line; empty if there are too many
	Chain   string // the first chain concerned
	Process string // the name of the thread that did it, as it calls itself
	PID     int    // of that thread, as the machine's first PID namespace numbers it
	Flushed bool   // the canary table went; a flush of the ruleset does that
}

// tries bounds how often a list is asked for that changed meanwhile.
const tries = 5

// Snapshot is what is known of a namespace's interfaces, addresses, routes, traffic control and
// sysctls, so that only what is new is told.
type Snapshot struct {
	links     map[int32]linkState
	addresses map[linkAddress]struct{}
	routes    map[routeKey]struct{}
	rules     map[string]struct{}
	qdiscs    map[qdisc]struct{}
	sysctls   sysctls
	programs  map[programHook][]uint32

	noPrograms bool // this kernel has none that are not told of

	drawn bool // once; until then nothing is news

	lists int    // rtnetlink socket in the namespace, for lists; -1: not open yet
	asked uint32 // number of the latest request
}

func NewSnapshot() *Snapshot {
	return &Snapshot{links: map[int32]linkState{}, addresses: map[linkAddress]struct{}{}, routes: map[routeKey]struct{}{},
		rules: map[string]struct{}{}, qdiscs: map[qdisc]struct{}{}, sysctls: newSysctls(), lists: -1}
}

// snapshotLists are the lists that make a snapshot, as they are asked for. Their order is that in which one relies on
// another.
var snapshotLists = []struct {
	kind uint16
	body []byte
}{
	{unix.RTM_GETLINK, netlink.Links},
	{unix.RTM_GETADDR, family(unix.AF_UNSPEC, unix.SizeofIfAddrmsg)},
	{unix.RTM_GETROUTE, family(unix.AF_INET, unix.SizeofRtMsg)},
	{unix.RTM_GETROUTE, family(unix.AF_INET6, unix.SizeofRtMsg)},
	{unix.RTM_GETRULE, family(unix.AF_INET, unix.SizeofRtMsg)},
	{unix.RTM_GETRULE, family(unix.AF_INET6, unix.SizeofRtMsg)},
	{unix.RTM_GETQDISC, family(unix.AF_UNSPEC, sizeofTcMsg)},
	{unix.RTM_GETNETCONF, family(unix.AF_INET, 4)},
	{unix.RTM_GETNETCONF, family(unix.AF_INET6, 4)},
}

// family is a header that asks for one.
func family(f byte, size int) []byte {
	header := make([]byte, size)
	header[0] = f
	return header
}

// Look asks the kernel for what is there now and returns what is new since the last time.
func (p *Snapshot) Look(ns *os.File) ([]Change, error) { return p.ask(ns, len(snapshotLists)) }

// Glance does the same for what the kernel tells nobody of: most sysctls, and some programs on interfaces.
func (p *Snapshot) Glance(ns *os.File) ([]Change, error) { return p.ask(ns, 1) }

// ask asks for the first n of snapshotLists.
func (p *Snapshot) ask(ns *os.File, n int) (events []Change, err error) {
	if p.lists < 0 {
		err = netns.EnterFile(ns, func() (err error) {
			if p.lists, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE); err == nil {
				p.sysctls.open()
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("list interfaces: %w", err)
		}
	}
	events = p.sysctls.lookAll()
	for _, d := range snapshotLists[:n] {
		for try := 1; ; try++ {
			p.asked++
			err = netlink.List(p.lists, d.kind, d.body, p.asked, func(m netlink.Message) {
				events = append(events, p.noteListed(m)...)
			})
			if !errors.Is(err, unix.EINTR) || try == tries {
				break
			}
		}
		if err != nil && !errors.Is(err, unix.EOPNOTSUPP) && !errors.Is(err, unix.EAFNOSUPPORT) {
			return events, fmt.Errorf("list interfaces, addresses and routes: %w", err)
		}
	}
	more, err := p.programsIn(ns)
	if err != nil {
		return events, err
	}
	events = append(events, more...)
	if !p.drawn {
		p.drawn, events = true, nil
	}
	return events, nil
}

// noteListed is Note for a message of a list: an interface that is listed as it was, with nothing noted of it since, is
// not read again.
func (p *Snapshot) noteListed(m netlink.Message) []Change {
	if m.Kind != unix.RTM_NEWLINK || len(m.Body) < unix.SizeofIfInfomsg {
		return p.Note(m.Kind, m.Body)
	}
	index, listed := int32(binary.NativeEndian.Uint32(m.Body[4:])), maphash.Bytes(listSeed, m.Body)
	if p.links[index].listed == listed {
		return nil
	}
	out := p.Note(m.Kind, m.Body)
	if link, known := p.links[index]; known {
		link.listed = listed
		p.links[index] = link
	}
	return out
}

var listSeed = maphash.MakeSeed()

func (p *Snapshot) Close() {
	if p.lists >= 0 {
		_ = unix.Close(p.lists)
		p.lists = -1
	}
	p.sysctls.close()
}

// Note reads one notification and gives what is worth an event: mostly nothing.
func (p *Snapshot) Note(kind uint16, body []byte) []Change {
	one := func(e Change, tell bool) []Change {
		if !tell {
			return nil
		}
		return []Change{e}
	}
	switch kind {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		if len(body) >= unix.SizeofIfInfomsg && body[0] == unix.AF_UNSPEC { // not a bridge's view of its port
			return p.link(kind == unix.RTM_DELLINK, body)
		}
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		if len(body) >= unix.SizeofIfAddrmsg {
			return one(p.address(kind == unix.RTM_DELADDR, body))
		}
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		if len(body) >= unix.SizeofRtMsg {
			return one(p.route(kind == unix.RTM_DELROUTE, body))
		}
	case unix.RTM_NEWRULE, unix.RTM_DELRULE:
		if len(body) >= unix.SizeofRtMsg {
			return one(p.rule(kind == unix.RTM_DELRULE, body))
		}
	case unix.RTM_NEWQDISC, unix.RTM_DELQDISC, unix.RTM_NEWTFILTER:
		if len(body) >= sizeofTcMsg {
			return one(p.traffic(kind, body))
		}
	case unix.RTM_NEWNETCONF:
		if len(body) >= 4 {
			return p.sysctls.netconf(body, p.links)
		}
	}
	return nil
}
