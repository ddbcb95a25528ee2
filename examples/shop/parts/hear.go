package parts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// heard is what reached the namespace since the capture opened.
type heard struct {
	From   int `json:"from"`   // frames from one of the addresses
	Marked int `json:"marked"` // frames that hold the mark, whoever sent them
	Others int `json:"others"` // all other IP frames: they prove that the capture hears
}

// hear counts frames at a packet socket, which sees them before any rule of the namespace does:
// zero means that nothing arrived. It rewrites -report until it is stopped. Needs CAP_NET_RAW.
func hear(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("shop hear", flag.ContinueOnError)
	from := f.String("from", "", "addresses to count by, comma separated")
	mark := f.String("mark", marker, "text to count by")
	report := f.String("report", "", "file for the counts")
	if err := f.Parse(args); err != nil {
		return err
	}
	wanted := map[netip.Addr]bool{}
	for _, s := range strings.Split(*from, ",") {
		addr, err := netip.ParseAddr(s)
		if err != nil {
			return fmt.Errorf("hear: %w", err)
		}
		wanted[addr] = true
	}
	fd, err := packetSocket(unix.ETH_P_ALL)
	if err != nil {
		return fmt.Errorf("hear: %w", err)
	}
	defer unix.Close(fd)
	// A scan comes faster than it is counted. What finds no room would not be heard.
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1); err != nil {
		return fmt.Errorf("hear: %w", err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20); err != nil && !errors.Is(err, unix.EPERM) {
		return fmt.Errorf("hear: %w", err)
	}
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 50_000}); err != nil {
		return fmt.Errorf("hear: %w", err)
	}
	var h heard
	buf := make([]byte, 64<<10)
	var written time.Time
	for ctx.Err() == nil {
		if time.Since(written) > 50*time.Millisecond {
			if err := writeJSON(*report, h); err != nil {
				return err
			}
			written = time.Now()
		}
		n, _, err := unix.Recvfrom(fd, buf, 0)
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return fmt.Errorf("hear: %w", err)
		}
		h.count(buf[:n], wanted, []byte(*mark))
	}
	return writeJSON(*report, h)
}

func (h *heard) count(frame []byte, wanted map[netip.Addr]bool, mark []byte) {
	p := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.DecodeOptions{Lazy: true, NoCopy: true})
	network := p.NetworkLayer()
	if network == nil {
		return // ARP and the like: part of finding each other
	}
	src, _ := netip.AddrFromSlice(network.NetworkFlow().Src().Raw())
	switch marked := bytes.Contains(frame, mark); {
	case marked:
		h.Marked++
	case wanted[src]:
		if !discovery(p) {
			h.From++
		}
	default:
		h.Others++
	}
}

// discovery is neighbour discovery, which is no traffic between workloads.
func discovery(p gopacket.Packet) bool {
	icmp, ok := p.Layer(layers.LayerTypeICMPv6).(*layers.ICMPv6)
	return ok && icmp.TypeCode.Type() >= layers.ICMPv6TypeRouterSolicitation && icmp.TypeCode.Type() <= layers.ICMPv6TypeRedirect
}

func writeJSON(path string, v any) error {
	if path == "" {
		return nil
	}
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return atomicfile.Options{NoSync: true}.Write(path, b, 0o644)
}
