package firewall

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
)

// These are the probes of kernelTable for sockets and system calls.

func (p *prober) hasCookies() bool {
	_, err := netns.CookieFile(p.ns)
	return p.works(err)
}

// NFULNL_MSG_CONFIG, NFQNL_MSG_CONFIG and IPCTNL_MSG_CT_GET_STATS in uapi/linux/netfilter.
const (
	logConfigMessage      = 1
	queueConfigMessage    = 2
	conntrackStatsMessage = 5
)

func (p *prober) hasPacketLog() bool { return p.hasSubsystem(unix.NFNL_SUBSYS_ULOG, logConfigMessage) }

func (p *prober) listsConntrack() bool {
	return p.hasSubsystem(unix.NFNL_SUBSYS_CTNETLINK, conntrackStatsMessage)
}

// hasSubsystem reports whether the kernel has a subsystem of netfilter. The request binds log group 0 or queue 0, for which
// both use the same attribute. A request for statistics ignores it.
func (p *prober) hasSubsystem(subsystem, message uint16) bool {
	const command, bind = 1, 1
	body := netlink.AppendAttribute(make([]byte, nft.GenSize), command, []byte{bind, 0, 0, 0})
	p.sock.Seq++
	p.sock.Drain()
	request := netlink.AppendMessage(nil, subsystem<<8|message, unix.NLM_F_REQUEST, p.sock.Seq, body)
	if !p.works(p.sock.Send(request)) {
		return false
	}
	var refusal error
	err := p.sock.Receive(func(m netlink.Message) bool {
		if m.Kind == unix.NLMSG_ERROR {
			refusal, _ = m.Errno()
		}
		return true
	})
	return p.works(err) && p.works(refusal)
}

// askDiag makes a request for the sockets of the scratch namespace.
func (p *prober) askDiag(request func(*sockdiag.Conn) error) error {
	d, err := sockdiag.Open(p.ns, scratchName)
	if err != nil {
		return err
	}
	defer d.Close()
	return request(d)
}

func (p *prober) listsTCP() bool {
	return p.works(p.askDiag(func(d *sockdiag.Conn) error {
		_, err := d.TCP()
		return err
	}))
}

func (p *prober) listsUDP() bool {
	return !featureMissing(p.askDiag(func(d *sockdiag.Conn) error { return d.UDP(func(sockdiag.Socket) {}) }))
}

func (p *prober) closesSockets() bool {
	err := p.askDiag(func(d *sockdiag.Conn) error {
		_, err := d.Destroy([]sockdiag.Socket{{Family: unix.AF_INET}})
		return err
	})
	return !errors.Is(err, unix.EOPNOTSUPP)
}

// hasPacketSockets asks for a type that the family rejects, because closing a packet socket waits for the network stack.
func (p *prober) hasPacketSockets() bool {
	_, err := unix.Socket(unix.AF_PACKET, unix.SOCK_STREAM, 0)
	return !errors.Is(err, unix.EAFNOSUPPORT)
}

func (p *prober) hasMembarrier() bool { return hasSystemCall(unix.SYS_MEMBARRIER) }

func (p *prober) hasBPF() bool { return hasSystemCall(unix.SYS_BPF) }

// hasSystemCall makes a call whose first argument is a command, with one that does not exist.
func hasSystemCall(number uintptr) bool {
	const noCommand = 1<<31 - 1
	_, _, errno := unix.Syscall(number, noCommand, 0, 0)
	return errno != unix.ENOSYS
}
