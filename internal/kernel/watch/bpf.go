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

// Programs that are attached to an interface without traffic control: tcx (Linux 6.6) and netkit (6.7).
// The kernel tells nobody when one comes; it is asked. XDP is told by rtnetlink, and programs of a
// cgroup are the host's to attach.

// Fixed by uapi/linux/bpf.h: enum bpf_cmd, enum bpf_attach_type, include/linux/bpf_mprog.h.
const (
	bpfMprogMax = 64

	tcxIngress    = 46
	tcxEgress     = 47
	netkitPrimary = 54
	netkitPeer    = 55
)

// programHooks are where programs can be, by how people call it.
var programHooks = []struct {
	name   string
	attach uint32
	kind   string // of interfaces that have it; empty: all
}{{"tcx ingress", tcxIngress, ""}, {"tcx egress", tcxEgress, ""}, {"netkit primary", netkitPrimary, "netkit"}, {"netkit peer", netkitPeer, "netkit"}}

// programHook is one hook of one interface.
type programHook struct {
	link   int32
	attach uint32
}

// programsIn asks for the programs at the hooks of the interfaces that are known, and gives those that
// are new. Programs stay where they are: they can be a mesh's, and the guard judges what they send.
func (p *Snapshot) programsIn(ns *os.File) (out []Change, err error) {
	if p.noPrograms || len(p.links) == 0 {
		return nil, nil
	}
	if !machine.any() {
		p.programs = nil
		return nil, nil
	}
	now := make(map[programHook][]uint32)
	err = netns.EnterFile(ns, func() error {
		for index, link := range p.links {
			for _, h := range programHooks {
				if h.kind != "" && h.kind != link.kind {
					continue
				}
				ids, err := attachedPrograms(index, h.attach)
				switch {
				case errors.Is(err, unix.ENODEV): // gone meanwhile
				case err != nil:
					return err
				case len(ids) > 0:
					now[programHook{index, h.attach}] = ids
				}
				for _, id := range ids {
					if !slices.Contains(p.programs[programHook{index, h.attach}], id) {
						out = append(out, Change{Kind: Traffic, Index: int(index),
							What: fmt.Sprintf("a BPF program (%s, number %d) was put on interface %s", h.name, id, link)})
					}
				}
			}
		}
		return nil
	})
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		p.noPrograms = true // this kernel knows no such hooks
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list BPF programs: %w", err)
	}
	p.programs = now
	return out, nil
}

// IngressPrograms counts the BPF programs that see what comes in by an interface of the node before nftables does.
func IngressPrograms(index int) (int, error) {
	if !machine.any() {
		return 0, nil
	}
	ids, err := attachedPrograms(int32(index), tcxIngress)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) { // this kernel has no such hook
		return 0, nil
	}
	return len(ids), err
}

// machine knows whether the machine has any program that these hooks take. Mostly it has none, and to ask for one number
// costs less than to enter a namespace and ask for each interface.
var machine programs

type programs struct {
	mu    sync.Mutex
	last  uint32 // the highest number that was looked at
	found bool
	anew  time.Time // when all are looked at again: some may have gone
}

// any says so; also where nobody can tell.
func (p *programs) any() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); !now.Before(p.anew) {
		p.last, p.found, p.anew = 0, false, now.Add(10*time.Second)
	}
	for !p.found {
		next := struct{ start, next, _ uint32 }{start: p.last}
		_, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_PROG_GET_NEXT_ID, uintptr(unsafe.Pointer(&next)), unsafe.Sizeof(next))
		if errno == unix.ENOENT {
			return false
		}
		p.last, p.found = next.next, errno != 0 || takenByHooks(next.next)
	}
	return true
}

// takenByHooks says whether a program is of the type that is put on tcx and netkit, or may be.
func takenByHooks(number uint32) bool {
	open := struct{ number, _, flags uint32 }{number: number}
	fd, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_PROG_GET_FD_BY_ID, uintptr(unsafe.Pointer(&open)), unsafe.Sizeof(open))
	if errno != 0 {
		return errno != unix.ENOENT // it has just gone
	}
	defer unix.Close(int(fd))
	var info struct{ kind, number uint32 }
	ask := struct {
		fd, size uint32
		info     *byte
	}{uint32(fd), uint32(unsafe.Sizeof(info)), (*byte)(unsafe.Pointer(&info))}
	_, _, errno = unix.Syscall(unix.SYS_BPF, unix.BPF_OBJ_GET_INFO_BY_FD, uintptr(unsafe.Pointer(&ask)), unsafe.Sizeof(ask))
	return errno != 0 || info.kind == unix.BPF_PROG_TYPE_SCHED_CLS
}

// attachedPrograms asks for the numbers of the programs at a hook, in the calling thread's namespace.
// Source: union bpf_attr in uapi/linux/bpf.h, bpf_mprog_query in kernel/bpf/mprog.c.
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
