package hostnet

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/firewall"
)

// tcRedirect describes at which hook the frames of a host interface can be filtered, or why they cannot.
type tcRedirect struct {
	firewall.Detour
	Unseen      string
	UnseenCause string // see [firewall.Interface]
	Gateways    []netip.Addr
}

// obstacle describes why hooks cannot be used, given a name for the host's end of the veth.
type obstacle func(hostEnd string) string

func takenBy(interceptor string) obstacle {
	return func(hostEnd string) string {
		return interceptor + " on " + hostEnd + " takes its frames before the guard"
	}
}

// unguarded describes a veth whose frames the node cannot filter.
func unguarded(veth *netlink.LinkAttrs, reason obstacle) tcRedirect {
	const problem = "is not guarded on the node: "
	return tcRedirect{Unseen: problem + reason(veth.Name), UnseenCause: problem + reason("the host's end")}
}

// tcRedirects caches redirects by ifindex. Traffic control runs before nftables, so a redirect bypasses the guard.
type tcRedirects struct {
	mu      sync.Mutex
	byIndex map[int]tcRedirect
}

// RedirectOf returns the redirect of a host interface, inspecting it on first use.
func (hn *Monitor) RedirectOf(index int) tcRedirect {
	hn.redirects.mu.Lock()
	defer hn.redirects.mu.Unlock()
	current, known := hn.redirects.byIndex[index]
	if !known {
		current = hn.inspectHostEnd(index)
		hn.redirects.byIndex[index] = current
	}
	return current
}

func (hn *Monitor) inspectHostEnd(index int) tcRedirect {
	current, err := findRedirect(index)
	if err != nil && !errors.As(err, &netlink.LinkNotFoundError{}) {
		hn.log.Warn("not known whether frames are redirected before the guard", "interface", index, "err", err)
	}
	return current
}

// findRedirect detects programs and filters that take frames before the ingress hook of an interface.
func findRedirect(index int) (tcRedirect, error) {
	link, err := netlink.LinkByIndex(index)
	if err != nil {
		return tcRedirect{}, err
	}
	a := link.Attrs()
	unseen := func(interceptor string) (tcRedirect, error) { return unguarded(a, takenBy(interceptor)), nil }
	if a.Xdp != nil && a.Xdp.Attached {
		return unseen("an XDP program")
	}
	programs, err := firewall.IngressPrograms(index)
	if err != nil {
		return tcRedirect{}, err
	}
	if programs > 0 {
		return unseen("a BPF program (tcx)")
	}
	filters, err := RetryDump(func() ([]netlink.Filter, error) { return netlink.FilterList(link, netlink.HANDLE_MIN_INGRESS) })
	if err != nil {
		return tcRedirect{}, err
	}
	shaped := false
	for _, f := range filters {
		if f.Type() == "bpf" {
			return unseen("a BPF program (tc)")
		}
		for _, to := range redirects(f) {
			other, err := netlink.LinkByIndex(to)
			if err != nil || other.Type() != "ifb" {
				return unseen("a tc redirect")
			}
			shaped = true // an ifb device returns the frames after shaping them
		}
	}
	switch {
	case shaped:
		return sharedHooks(a, takenBy("a tc redirect"))
	case !firewall.NoDetour.Supported():
		return sharedHooks(a, func(string) string { return "the kernel lacks the netdev hooks" })
	}
	return tcRedirect{}, nil
}

// redirects returns the interfaces that a traffic control filter sends frames to.
func redirects(f netlink.Filter) (out []int) {
	var actions []netlink.Action
	switch f := f.(type) {
	case *netlink.U32:
		actions = f.Actions
	case *netlink.MatchAll:
		actions = f.Actions
	case *netlink.Flower:
		actions = f.Actions
	}
	for _, a := range actions {
		m, ok := a.(*netlink.MirredAction)
		if !ok {
			continue
		}
		if m.MirredAction == netlink.TCA_EGRESS_REDIR || m.MirredAction == netlink.TCA_INGRESS_REDIR {
			out = append(out, m.Ifindex)
		}
	}
	return out
}

// watchRedirects watches traffic control on the node until ctx ends.
func (hn *Monitor) watchRedirects(ctx context.Context) error {
	changes, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_TC)
	if err != nil {
		return fmt.Errorf("watch traffic control: %w", err)
	}
	defer changes.Close()
	cancelClose := context.AfterFunc(ctx, changes.Close) // interrupts Receive
	defer cancelClose()
	if err := changes.SetReceiveTimeout(&unix.Timeval{Sec: int64(PollInterval / time.Second)}); err != nil {
		return fmt.Errorf("watch traffic control: %w", err)
	}
	polled := time.Now()
	for ctx.Err() == nil {
		messages, _, err := changes.Receive()
		if ctx.Err() != nil {
			break
		}
		if err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
			hn.refreshRedirects(nil) // some changes were lost
			continue
		}
		if time.Since(polled) >= PollInterval {
			polled = time.Now()
			hn.followPrograms()
		}
		touched := map[int]bool{}
		for _, m := range messages {
			if len(m.Data) >= nl.SizeofTcMsg {
				touched[int(nl.DeserializeTcMsg(m.Data).Ifindex)] = true
			}
		}
		if len(touched) > 0 {
			hn.refreshRedirects(touched)
		}
	}
	return nil
}

// followPrograms inspects interfaces that have BPF programs or had a redirect.
func (hn *Monitor) followPrograms() {
	if ok := hn.ReadLinks(); !ok {
		return
	}
	links := hn.links.Load().Of
	touched := map[int]bool{}
	hn.redirects.mu.Lock()
	for index, previous := range hn.redirects.byIndex {
		link, exists := links[index]
		programs, err := firewall.IngressPrograms(index)
		hadRedirect := !previous.equal(tcRedirect{})
		mayHaveProgram := link.XDP || programs > 0 || err != nil
		touched[index] = hadRedirect || mayHaveProgram || !exists
	}
	hn.redirects.mu.Unlock()
	hn.refreshRedirects(touched)
}

// refreshRedirects inspects the touched interfaces, or all if touched is nil, and reports changes.
func (hn *Monitor) refreshRedirects(touched map[int]bool) {
	hn.redirects.mu.Lock()
	defer hn.redirects.mu.Unlock()
	for index, previous := range hn.redirects.byIndex {
		if touched != nil && !touched[index] {
			continue
		}
		if !hn.hooks.InUse(index) {
			delete(hn.redirects.byIndex, index)
			continue
		}
		if current := hn.inspectHostEnd(index); !current.equal(previous) {
			hn.redirects.byIndex[index] = current
			hn.hooks.RedirectChanged(index)
		}
	}
}
