package alert

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// FrameKind is the reason why a frame is considered spoofed.
type FrameKind string

// Kinds of spoofed frames. An operator can allow the source address of a ForwardedFrame or a
// SharedFrame.
const (
	ForwardedFrame FrameKind = "forwarded" // it has another host's source address
	SharedFrame    FrameKind = "shared"    // the workload uses an additional address as its own
	OtherFrame     FrameKind = "other"     // a foreign MAC, a VLAN tag, another EtherType or a router's message
)

// Frame aggregates the frames of a spoof alert that have the same source and destination.
type Frame struct {
	Kind        FrameKind         `json:"kind"`               // forwarded, shared or other
	Source      netip.Addr        `json:"source"`             // source address; the first one if Many is set
	Many        bool              `json:"many,omitempty"`     // the entry aggregates many outside source addresses
	Destination netip.Addr        `json:"destination"`        // the latest destination address
	Server      string            `json:"server"`             // the destination's service, "node", "world" or "multicast"; "link" for address resolution
	Protocol    identity.Protocol `json:"protocol,omitempty"` // protocol of the first frame
	Port        uint16            `json:"port,omitempty"`     // port of the first frame
	Count       uint64            `json:"count"`              // how often it was logged
	First       time.Time         `json:"first"`              // time of the first frame
	Last        time.Time         `json:"last"`               // time of the last frame

	outside bool // the source is not in the cluster
}

// Values of [Frame.Server] for multicast, broadcast and link-level frames.
const (
	ToMulticast = "multicast"
	ToLink      = "link"
)

const (
	// maxFrames limits the frames of one alert, so that it fits in a gossip entry. At the limit, a
	// new frame replaces the oldest.
	maxFrames = 40
	// maxOutsideSources is the number of outside source addresses that are listed separately.
	// Forwarded frames from further ones are aggregated.
	maxOutsideSources = 8
)

// EtherTypes.
const (
	etherIPv4 = 0x0800
	etherARP  = 0x0806
	etherVLAN = 0x8100
	etherIPv6 = 0x86dd
	etherQinQ = 0x88a8
)

// ICMPv6 types of neighbour discovery (RFC 4861) and multicast listener discovery (RFC 2710, RFC 3810).
const (
	listenerQuery          = 130
	listenerReport         = 131
	listenerDone           = 132
	routerSolicitation     = 133
	routerAdvertisement    = 134
	neighbourSolicitation  = 135
	neighbourAdvertisement = 136
	redirect               = 137
	listenerReportV2       = 143
)

// isICMPv6 reports whether a record is an ICMPv6 message of one of the types.
func isICMPv6(r *flow.Record, types ...uint16) bool {
	return r.Protocol == identity.ICMPv6 && slices.Contains(types, r.Port)
}

// frameOf returns the Frame for a case. own is true if the source address belongs to the sender.
func frameOf(c *Case, server string, own bool) Frame {
	r := &c.Record
	f := Frame{
		Kind:        ForwardedFrame,
		Source:      r.Client,
		Destination: r.Server,
		Server:      server,
		Protocol:    r.Protocol,
		Port:        r.Port,
		Count:       max(r.Count, 1),
		First:       r.Time,
		Last:        r.Time,
		outside:     c.Client.Kind == identity.World,
	}
	isAddrResolution := r.EtherType == etherARP || isICMPv6(r, neighbourSolicitation, neighbourAdvertisement)
	foreignAddr := !own && r.Client.IsValid() && !r.Client.IsUnspecified()
	switch {
	case !foreignAddr || !c.OwnMAC || isICMPv6(r, routerAdvertisement, redirect):
		f.Kind = OtherFrame
	case isAddrResolution || c.Configured:
		f.Kind = SharedFrame
	}
	resolvesNonPod := isAddrResolution && c.Server.Kind != identity.Pod
	switch {
	case resolvesNonPod || !r.Server.IsValid():
		f.Server = ToLink
	case r.Server.IsMulticast() || r.Server == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		f.Server = ToMulticast
	}
	return f
}

// linkMaintenance reports whether a frame is one that the kernel sends for any new interface, such as the bridge of a
// nested VM: IGMP, MLD, a router solicitation or duplicate address detection. Dropping it breaks nothing.
func linkMaintenance(f Frame) bool {
	const igmp = 2
	if f.Kind != OtherFrame {
		return false
	}
	if f.Protocol != identity.ICMPv6 {
		return f.Protocol == igmp
	}
	switch f.Port {
	case listenerReport, listenerDone, listenerReportV2, routerSolicitation:
		return true
	case neighbourSolicitation:
		return f.Source.IsUnspecified() // duplicate address detection
	}
	return false
}

// addFrame merges f into a matching entry of d.Frames, or adds an entry.
func (d *Details) addFrame(f Frame) {
	same := func(o Frame) bool {
		sameSource := o.Many == f.Many && (f.Many || o.Source == f.Source)
		return sameSource && o.Kind == f.Kind && o.Server == f.Server
	}
	if f.Kind == ForwardedFrame && f.outside && !slices.ContainsFunc(d.Frames, same) {
		// Setting Many makes f match the entry that aggregates the further sources.
		f.Many = f.Many || d.forwardedSourcesExcept(f.Source) >= maxOutsideSources
	}
	if i := slices.IndexFunc(d.Frames, same); i >= 0 {
		known := &d.Frames[i]
		if f.Last.After(known.Last) {
			known.Last = f.Last
			known.Destination = f.Destination
		}
		known.First = ordered.Earlier(known.First, f.First)
		known.Count += f.Count
		return
	}
	if len(d.Frames) >= maxFrames {
		oldest := slices.MinFunc(d.Frames, func(a, b Frame) int { return a.Last.Compare(b.Last) })
		d.Frames[slices.Index(d.Frames, oldest)] = f
		d.More++
		return
	}
	d.Frames = append(d.Frames, f)
}

// forwardedSourcesExcept returns the number of distinct source addresses of forwarded frames, not counting source.
func (d *Details) forwardedSourcesExcept(source netip.Addr) int {
	others := map[netip.Addr]bool{}
	for _, o := range d.Frames {
		if o.Kind == ForwardedFrame && o.Source != source {
			others[o.Source] = true
		}
	}
	return len(others)
}

// describeFrame adds the frame, the guard's verdict and advice to a spoof alert.
func (a *Alert) describeFrame(c *Case, own bool) {
	f := frameOf(c, a.Server.Service, own)
	owner := c.Client
	if !linkMaintenance(f) {
		a.Details = &Details{Frames: []Frame{f}}
	}
	foreignAddr := !own && f.Source.IsValid()
	ownerKnown := foreignAddr && owner.Kind != identity.World && owner.Workload != c.Workload
	impersonates := ownerKnown && (owner.Kind == identity.Pod || owner.Kind == identity.Node)
	if c.Record.Verdict == policy.Alert {
		a.Verdict = policy.Alert
		a.foldKey += ", passed" // if such frames are dropped later, that is a separate alert
		a.Reason += "; it passed, and mode enforce would drop it"
		if !impersonates {
			a.Severity = Medium
		}
	} else {
		a.Reason += "; the guard dropped it"
	}
	if ownerKnown {
		a.Reason += "; the address belongs to " + owner.String()
	}
	a.Advice = "find out what runs in " + a.Client.name() + "; dropping CAP_NET_RAW and CAP_NET_ADMIN prevents such frames"
	if f.Kind != OtherFrame && !impersonates {
		a.setRemedy(remedy{
			intro: "if it is a gateway or has a floating address: ",
			allow: true,
			outro: "; otherwise " + a.Advice,
		})
	}
}
