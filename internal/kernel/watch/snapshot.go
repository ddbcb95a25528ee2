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
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// The limits of a Snapshot. Changes beyond them are reported, possibly more than once, but not remembered.
const (
	maxLinks     = 1024
	maxAddresses = 4096
	maxRoutes    = 4096
	maxQdiscs    = 1024
)

// Kind is the kind of a [Change].
type Kind string

// The kinds of changes.
const (
	Nftables Kind = "nftables" // another program changed the ruleset
	Link     Kind = "link"     // an interface was added or removed, or its name, MAC, master or XDP program changed
	Address  Kind = "address"  // an address was added
	Route    Kind = "route"    // a route or routing rule was added
	Traffic  Kind = "traffic"  // a qdisc or traffic control filter was added
	Sysctl   Kind = "sysctl"   // a network sysctl changed
	Blind    Kind = "blind"    // messages were lost, so anything may have changed
)

// Change is a change in a namespace that Bulkhead did not make. Unprintable characters are replaced in the names of
// tables, interfaces and processes, which the container chooses.
type Change struct {
	Time    time.Time
	Kind    Kind
	What    string     // a sentence without a full stop: "table ip evil was added"
	Detail  Detail     // what happened, except for nftables and lost events
	Table   string     // for nftables: family and name of the first affected table, "inet evil"
	Tables  string     // for nftables: all affected tables, one on each line; empty if there are too many
	Chain   string     // for nftables: the first affected chain
	Process string     // for nftables: the name of the thread, which it can choose
	PID     int        // for nftables: the ID of that thread in the initial PID namespace
	Flushed bool       // for nftables: the canary table was deleted, as by a flush of the ruleset
	Index   int        // for links and addresses: the interface index
	Came    bool       // for links: the interface is new in the namespace
	Addr    netip.Addr // for addresses: the address that was added
	MAC     string     // for links: the new MAC address, if it changed
	// Port is the netlink port of the request, by default the sender's PID in its namespace. It is 0 for nftables, for
	// the kernel, or if unknown.
	Port uint32
}

// tries limits the attempts of a dump that is interrupted by concurrent changes.
const tries = 5

// Snapshot has the known interfaces, addresses, routes, traffic control and sysctls of a namespace, so that only
// changes are reported.
type Snapshot struct {
	links     map[int32]linkState
	addresses map[linkAddress]struct{}
	routes    map[routeKey]struct{}
	rules     map[string]struct{}
	qdiscs    map[qdisc]struct{}
	sysctls   sysctls
	programs  map[programHook][]uint32

	noPrograms bool // this kernel has neither tcx nor netkit

	initialized bool // the first snapshot is complete; no change is reported until then

	dumpSocket int    // rtnetlink socket in the namespace, for dumps; -1 until it is open
	seq        uint32 // sequence number of the latest request
}

func NewSnapshot() *Snapshot {
	return &Snapshot{
		links:      map[int32]linkState{},
		addresses:  map[linkAddress]struct{}{},
		routes:     map[routeKey]struct{}{},
		rules:      map[string]struct{}{},
		qdiscs:     map[qdisc]struct{}{},
		sysctls:    newSysctls(),
		dumpSocket: -1,
	}
}

// snapshotDumps are the dump requests of a snapshot. Later ones rely on the results of earlier ones.
var snapshotDumps = []struct {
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

// family returns a request header for an address family.
func family(f byte, size int) []byte {
	header := make([]byte, size)
	header[0] = f
	return header
}

// Look reads the whole state from the kernel and returns the changes since the last reading.
func (p *Snapshot) Look(ns *os.File) ([]Change, error) { return p.dump(ns, len(snapshotDumps)) }

// Glance is like Look, but reads only the state that raises no events: most sysctls, and BPF programs on interfaces.
func (p *Snapshot) Glance(ns *os.File) ([]Change, error) {
	return p.dump(ns, 1) // only the interfaces, whose messages have their sysctls
}

// dump sends the first n requests of snapshotDumps, and returns the changes that they reveal.
func (p *Snapshot) dump(ns *os.File, n int) (events []Change, err error) {
	if p.dumpSocket < 0 {
		err = netns.EnterFile(ns, func() (err error) {
			p.dumpSocket, err = netlink.Open(unix.NETLINK_ROUTE)
			if err == nil {
				p.sysctls.open()
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("list interfaces: %w", err)
		}
	}
	events = p.sysctls.readAll()
	for _, d := range snapshotDumps[:n] {
		changes, err := p.list(d.kind, d.body)
		events = append(events, changes...)
		unsupported := errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT)
		if err != nil && !unsupported {
			return events, fmt.Errorf("list interfaces, addresses and routes: %w", err)
		}
	}
	attached, err := p.programsIn(ns)
	if err != nil {
		return events, err
	}
	events = append(events, attached...)
	if !p.initialized {
		p.initialized = true
		events = nil
	}
	return events, nil
}

// list sends one dump request and returns the changes that it reveals, also after an error. It repeats a dump that a
// concurrent change interrupted.
func (p *Snapshot) list(kind uint16, body []byte) (changes []Change, err error) {
	for try := 1; ; try++ {
		p.seq++
		err = netlink.List(p.dumpSocket, kind, body, p.seq, func(m netlink.Message) {
			changes = append(changes, p.noteDumped(m)...)
		})
		if !errors.Is(err, unix.EINTR) || try == tries {
			return changes, err
		}
	}
}

// noteDumped is like Note, for a message of a dump. It skips an interface whose message is unchanged and that has had
// no event since.
func (p *Snapshot) noteDumped(m netlink.Message) []Change {
	if m.Kind != unix.RTM_NEWLINK || len(m.Body) < unix.SizeofIfInfomsg {
		return p.Note(m.Kind, m.Body)
	}
	index := int32(binary.NativeEndian.Uint32(m.Body[4:]))
	dumpHash := maphash.Bytes(dumpSeed, m.Body)
	if p.links[index].dumpHash == dumpHash {
		return nil
	}
	out := p.Note(m.Kind, m.Body)
	if link, known := p.links[index]; known {
		link.dumpHash = dumpHash
		p.links[index] = link
	}
	return out
}

var dumpSeed = maphash.MakeSeed()

func (p *Snapshot) Close() {
	if p.dumpSocket >= 0 {
		_ = unix.Close(p.dumpSocket)
		p.dumpSocket = -1
	}
	p.sysctls.close()
}

// Note processes one rtnetlink message and returns the changes to report, usually none.
func (p *Snapshot) Note(kind uint16, body []byte) []Change {
	asList := func(e Change, report bool) []Change {
		if !report {
			return nil
		}
		return []Change{e}
	}
	switch kind {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		if len(body) >= unix.SizeofIfInfomsg && body[0] == unix.AF_UNSPEC { // skips the AF_BRIDGE messages about bridge ports
			return p.link(kind == unix.RTM_DELLINK, body)
		}
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		if len(body) >= unix.SizeofIfAddrmsg {
			return asList(p.address(kind == unix.RTM_DELADDR, body))
		}
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		if len(body) >= unix.SizeofRtMsg {
			return asList(p.route(kind == unix.RTM_DELROUTE, body))
		}
	case unix.RTM_NEWRULE, unix.RTM_DELRULE:
		if len(body) >= unix.SizeofRtMsg {
			return asList(p.rule(kind == unix.RTM_DELRULE, body))
		}
	case unix.RTM_NEWQDISC, unix.RTM_DELQDISC, unix.RTM_NEWTFILTER:
		if len(body) >= sizeofTcMsg {
			return asList(p.traffic(kind, body))
		}
	case unix.RTM_NEWNETCONF:
		if len(body) >= 4 {
			return p.sysctls.netconf(body, p.links)
		}
	}
	return nil
}
