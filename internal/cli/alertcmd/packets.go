package alertcmd

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"github.com/google/gopacket/pcapgo"
)

const packetColumns = "TIME FROM TO BYTES PACKET"

// packetRows decodes the first packets of a pcapng file. With an error, it returns the rows before it.
func packetRows(file io.Reader, limit int) (rows [][]string, err error) {
	defer func() {
		if cause := recover(); cause != nil { // pcapgo does not validate the options of a block
			err = fmt.Errorf("damaged file: %v", cause)
		}
	}()
	r, err := pcapgo.NewNgReader(file, pcapgo.DefaultNgReaderOptions)
	if err != nil {
		return nil, err
	}
	for len(rows) < limit {
		frame, info, err := r.ReadPacketData()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return rows, err
		}
		p := gopacket.NewPacket(frame, r.LinkType(), gopacket.NoCopy)
		from, to := packetEnds(p)
		rows = append(rows, []string{info.Timestamp.Local().Format("15:04:05.000"), from, to, strconv.Itoa(info.Length), describePacket(p)})
	}
	return rows, nil
}

// packetEnds returns the most specific addresses that a packet has.
func packetEnds(p gopacket.Packet) (from, to string) {
	if link := p.LinkLayer(); link != nil {
		from, to = link.LinkFlow().Src().String(), link.LinkFlow().Dst().String()
	}
	if ip := p.NetworkLayer(); ip != nil && len(ip.NetworkFlow().Src().Raw()) > 0 {
		from, to = ip.NetworkFlow().Src().String(), ip.NetworkFlow().Dst().String()
	}
	if transport := p.TransportLayer(); transport != nil && len(transport.TransportFlow().Src().Raw()) > 0 {
		src, dst := transport.TransportFlow().Endpoints()
		from, to = net.JoinHostPort(from, src.String()), net.JoinHostPort(to, dst.String())
	}
	return from, to
}

// describePacket names the protocols of a packet. It omits payloads, which may be secret.
func describePacket(p gopacket.Packet) string {
	var parts []string
	for _, layer := range p.Layers() {
		switch l := layer.(type) {
		case *layers.Ethernet, *layers.IPv4, *layers.IPv6, *gopacket.Payload:
		case *layers.TCP:
			parts = append(parts, "TCP"+tcpFlags(l))
		case *layers.ICMPv4:
			parts = append(parts, "ICMP "+l.TypeCode.String())
		case *layers.ICMPv6:
			return "ICMPv6 " + l.TypeCode.String() // the next layer repeats the type
		case *layers.DNS:
			parts = append(parts, describeDNS(l))
		case *gopacket.DecodeFailure:
			parts = append(parts, "undecodable data")
		default:
			parts = append(parts, l.LayerType().String())
		}
	}
	return strings.Join(parts, ", ")
}

func tcpFlags(t *layers.TCP) (text string) {
	names := []string{"SYN", "FIN", "RST", "PSH", "ACK"}
	for i, set := range []bool{t.SYN, t.FIN, t.RST, t.PSH, t.ACK} {
		if set {
			text += " " + names[i]
		}
	}
	return text
}

func describeDNS(d *layers.DNS) string {
	text := "DNS query"
	if d.QR {
		text = "DNS response"
	}
	if len(d.Questions) > 0 {
		text += fmt.Sprintf(" %s %s", d.Questions[0].Type, d.Questions[0].Name)
	}
	return text
}
