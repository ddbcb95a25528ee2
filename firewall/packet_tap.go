package firewall

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	headers "github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

const (
	// tapPackets limits the packets that Tap reads, and tapBytes the bytes of each.
	tapPackets = 64
	tapBytes   = 4096
)

// Tap passes f the payloads of the packets between the client and the server port of a record. It returns when f
// reports done, when ctx ends, or after 64 packets.
//
// It reads from the host's end of the workload's veth, and costs every packet there 100 to 200 ns while it runs.
func Tap(ctx context.Context, host int, r *flow.Record, f func(payload []byte, byClient bool) (done bool)) error {
	filter, err := bpf.Assemble(tapFilter(uint32(r.Protocol), uint32(r.Port)))
	if err != nil {
		return err
	}
	c, err := packet.Listen(&net.Interface{Index: host}, packet.Datagram, unix.ETH_P_ALL, &packet.Config{Filter: filter})
	if err != nil {
		return fmt.Errorf("read packets of interface %d: %w", host, err)
	}
	defer c.Close()
	interruptRead := func() { _ = c.SetReadDeadline(time.Unix(1, 0)) }
	stop := context.AfterFunc(ctx, interruptRead)
	defer stop()
	buf := make([]byte, tapBytes)
	for range tapPackets {
		n, _, err := c.ReadFrom(buf)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read packets of interface %d: %w", host, err)
		}
		p := headers.ReadIP(buf[:n])
		byClient := p.Src == r.Client && p.Dst == r.Server
		byServer := p.Src == r.Server && p.Dst == r.Client
		relevant := byClient || byServer
		if !relevant || len(p.Payload) == 0 {
			continue
		}
		if done := f(p.Payload, byClient); done {
			return nil
		}
	}
	return nil
}

// tapFilter matches unfragmented packets of a protocol from or to a port. TCP segments must have a payload.
func tapFilter(protocol, port uint32) []bpf.Instruction {
	const drop = 255 // placeholder for the jump target, resolved below
	p := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtProto},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IP, SkipTrue: 6}, // to IPv6
		// IPv4
		bpf.LoadAbsolute{Off: 9, Size: 1}, // protocol
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: protocol, SkipTrue: drop},
		bpf.LoadAbsolute{Off: 6, Size: 2},                              // flags and fragment offset
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: 0x3fff, SkipTrue: drop}, // fragments
		bpf.LoadMemShift{Off: 0},                                       // X = length of the header
		bpf.Jump{Skip: 4},                                              // past IPv6
		// IPv6
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IPV6, SkipTrue: drop},
		bpf.LoadAbsolute{Off: 6, Size: 1}, // next header
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: protocol, SkipTrue: drop},
		bpf.LoadConstant{Dst: bpf.RegX, Val: 40}, // X = length of the header
		// The transport's header begins at X.
		bpf.LoadIndirect{Off: 2, Size: 2}, // destination port
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: port, SkipTrue: 2},
		bpf.LoadIndirect{Off: 0, Size: 2}, // source port
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: port, SkipTrue: drop},
	}
	if protocol == uint32(identity.TCP) {
		// Add the length of the TCP header to X, and require the packet to be longer.
		p = append(p,
			bpf.LoadIndirect{Off: 12, Size: 1},
			bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: 2},
			bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 0x3c},
			bpf.ALUOpX{Op: bpf.ALUOpAdd},
			bpf.TAX{},
			bpf.LoadExtension{Num: bpf.ExtLen},
			bpf.JumpIfX{Cond: bpf.JumpLessOrEqual, SkipTrue: drop})
	}
	p = append(p, bpf.RetConstant{Val: tapBytes}, bpf.RetConstant{Val: 0})
	for i := range p {
		toLast := uint8(len(p) - i - 2) // the number of instructions between this one and the last, which drops
		switch j := p[i].(type) {
		case bpf.JumpIf:
			if j.SkipTrue == drop {
				j.SkipTrue = toLast
				p[i] = j
			}
		case bpf.JumpIfX:
			j.SkipTrue = toLast
			p[i] = j
		}
	}
	return p
}
