package config

import (
	"fmt"
	"net/netip"
)

// istioAmbient names the source addresses that Istio's ambient mode gives to the kubelet's probes by default.
const istioAmbient = "istio-ambient"

// NodeSource is a source address of the node's own traffic, or the name of a preset.
type NodeSource string

// UnmarshalText accepts a unicast address or a preset.
func (s *NodeSource) UnmarshalText(text []byte) error {
	*s = NodeSource(text)
	if len(s.Addrs()) == 0 {
		return fmt.Errorf("%q: want a unicast address or %s", text, istioAmbient)
	}
	return nil
}

// Addrs returns the addresses that it stands for.
func (s NodeSource) Addrs() []netip.Addr {
	if s == istioAmbient {
		return []netip.Addr{netip.MustParseAddr("169.254.7.127"), netip.MustParseAddr("fd16:9254:7127:1337:ffff:ffff:ffff:ffff")}
	}
	if a, _ := netip.ParseAddr(string(s)); a.IsGlobalUnicast() || a.IsLinkLocalUnicast() {
		return []netip.Addr{a}
	}
	return nil
}
