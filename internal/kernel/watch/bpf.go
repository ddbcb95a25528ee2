package watch

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// BPF programs attached with tcx (Linux 6.6) or netkit (6.7) raise no event, so they are polled. XDP programs are
// reported by rtnetlink, and only the host can attach cgroup programs.

// Source: enum bpf_attach_type in uapi/linux/bpf.h, and include/linux/bpf_mprog.h.
const (
	bpfMprogMax = 64

	tcxIngress    = 46
	tcxEgress     = 47
	netkitPrimary = 54
	netkitPeer    = 55
)

// programHooks are the attachment points, with their usual names.
var programHooks = []struct {
	name   string
	attach uint32
	kind   string // the type of interface that has the hook; empty for all
}{
	{"tcx ingress", tcxIngress, ""},
	{"tcx egress", tcxEgress, ""},
	{"netkit primary", netkitPrimary, "netkit"},
	{"netkit peer", netkitPeer, "netkit"},
}

// programHook is one hook of one interface.
type programHook struct {
	link   int32
	attach uint32
}

// programsIn reports the programs that were newly attached to known interfaces. Bulkhead does not remove them: they may
// belong to a service mesh, and the guard filters what they send.
func (p *Snapshot) programsIn(ns *os.File) (out []Change, err error) {
	if p.noPrograms || len(p.links) == 0 {
		return nil, nil
	}
	if !loadedPrograms.any() {
		p.programs = nil
		return nil, nil
	}
	err = netns.EnterFile(ns, func() (err error) {
		out, err = p.readPrograms()
		return err
	})
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		p.noPrograms = true // this kernel has no such hooks
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list BPF programs: %w", err)
	}
	return out, nil
}

// readPrograms updates p.programs from the namespace of the calling thread, and returns a change for each new program.
func (p *Snapshot) readPrograms() (out []Change, err error) {
	current := make(map[programHook][]uint32)
	for index, link := range p.links {
		for _, h := range programHooks {
			if h.kind != "" && h.kind != link.kind {
				continue
			}
			hook := programHook{index, h.attach}
			ids, err := attachedPrograms(index, h.attach)
			switch {
			case errors.Is(err, unix.ENODEV): // the interface was just deleted
			case err != nil:
				return nil, err
			case len(ids) > 0:
				current[hook] = ids
			}
			for _, id := range ids {
				if !slices.Contains(p.programs[hook], id) {
					d := Detail{Action: BPFAttached, Name: h.name, Number: id, Link: link.String()}
					out = append(out, d.change(Traffic, index))
				}
			}
		}
	}
	p.programs = current
	return out, nil
}

// IngressPrograms counts the BPF programs that process the incoming packets of a node interface before nftables.
func IngressPrograms(index int) (int, error) {
	if !loadedPrograms.any() {
		return 0, nil
	}
	ids, err := attachedPrograms(int32(index), tcxIngress)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) { // this kernel has no such hook
		return 0, nil
	}
	return len(ids), err
}

// loadedPrograms caches whether any BPF program on the machine could be attached to these hooks. Usually none can, and
// checking that is cheaper than entering a namespace and querying each interface.
var loadedPrograms programs

type programs struct {
	mu        sync.Mutex
	last      uint32    // the highest program ID checked
	mayHaveTC bool      // a program for these hooks is loaded, or the check failed
	rescanAt  time.Time // when to check all programs again, because some may be gone
}

// any reports whether a program of a type that these hooks accept is loaded. It returns true if that is unknown.
func (p *programs) any() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); !now.Before(p.rescanAt) {
		p.last = 0
		p.mayHaveTC = false
		p.rescanAt = now.Add(10 * time.Second)
	}
	for !p.mayHaveTC {
		next := struct{ start, next, _ uint32 }{start: p.last}
		_, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_PROG_GET_NEXT_ID, uintptr(unsafe.Pointer(&next)), unsafe.Sizeof(next))
		if errno == unix.ENOENT {
			return false
		}
		p.last = next.next
		p.mayHaveTC = errno != 0 || isTCProgram(next.next)
	}
	return true
}

// isTCProgram reports whether a program has, or may have, the type that tcx and netkit accept.
func isTCProgram(number uint32) bool {
	open := struct{ number, _, flags uint32 }{number: number}
	fd, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_PROG_GET_FD_BY_ID, uintptr(unsafe.Pointer(&open)), unsafe.Sizeof(open))
	if errno != 0 {
		return errno != unix.ENOENT // ENOENT: it was just unloaded
	}
	defer unix.Close(int(fd))
	var info struct{ kind, number uint32 }
	request := struct {
		fd, size uint32
		info     *byte
	}{uint32(fd), uint32(unsafe.Sizeof(info)), (*byte)(unsafe.Pointer(&info))}
	_, _, errno = unix.Syscall(unix.SYS_BPF, unix.BPF_OBJ_GET_INFO_BY_FD, uintptr(unsafe.Pointer(&request)), unsafe.Sizeof(request))
	return errno != 0 || info.kind == unix.BPF_PROG_TYPE_SCHED_CLS
}

// attachedPrograms returns the IDs of the programs at a hook, in the namespace of the calling thread.
//
// Source: union bpf_attr in uapi/linux/bpf.h, and bpf_mprog_query in kernel/bpf/mprog.c.
func attachedPrograms(link int32, attach uint32) ([]uint32, error) {
	var ids [bpfMprogMax]uint32
	query := struct {
		link, attach, queryFlags, attachFlags uint32
		ids                                   *uint32
		count, _                              uint32
		idFlags, links, linkFlags, revision   uint64
	}{link: uint32(link), attach: attach, ids: &ids[0], count: bpfMprogMax}
	_, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_PROG_QUERY, uintptr(unsafe.Pointer(&query)), unsafe.Sizeof(query))
	if errno != 0 {
		return nil, errno
	}
	return ids[:min(query.count, bpfMprogMax)], nil
}
