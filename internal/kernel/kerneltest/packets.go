package kerneltest

import (
	"net/netip"
	"testing"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
)

var (
	Client4, Server4 = netip.MustParseAddr("10.1.0.5"), netip.MustParseAddr("10.1.0.9")
	Client6, Server6 = netip.MustParseAddr("fd00::5"), netip.MustParseAddr("fd00::9")
	MAC              = [6]byte{2, 0, 0, 0, 0, 5}
)

// Packet serializes layers as the kernel delivers them, starting at the network header.
func Packet(t testing.TB, l ...gopacket.SerializableLayer) []byte {
	t.Helper()
	buf := gopacket.NewSerializeBuffer()
	if err := gopacket.SerializeLayers(buf, gopacket.SerializeOptions{FixLengths: true}, l...); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

func IPv4(p layers.IPProtocol) *layers.IPv4 {
	return &layers.IPv4{Version: 4, TTL: 64, Protocol: p, SrcIP: Client4.AsSlice(), DstIP: Server4.AsSlice()}
}

func IPv6(p layers.IPProtocol) *layers.IPv6 {
	return &layers.IPv6{Version: 6, HopLimit: 64, NextHeader: p, SrcIP: Client6.AsSlice(), DstIP: Server6.AsSlice()}
}

// SYN returns a TCP header with the five options of an ordinary Linux SYN.
func SYN() *layers.TCP {
	return &layers.TCP{
		SrcPort: 40000,
		DstPort: 80,
		SYN:     true,
		Window:  64240,
		Options: []layers.TCPOption{
			{OptionType: layers.TCPOptionKindMSS, OptionLength: 4, OptionData: []byte{5, 180}},
			{OptionType: layers.TCPOptionKindSACKPermitted, OptionLength: 2},
			{OptionType: layers.TCPOptionKindTimestamps, OptionLength: 10, OptionData: make([]byte, 8)},
			{OptionType: layers.TCPOptionKindNop},
			{OptionType: layers.TCPOptionKindWindowScale, OptionLength: 3, OptionData: []byte{7}},
		},
	}
}
