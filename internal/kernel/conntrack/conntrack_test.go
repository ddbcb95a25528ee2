package conntrack

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

var client, service, backend = netip.MustParseAddrPort("10.0.0.1:40000"), netip.MustParseAddrPort("10.96.0.1:80"), netip.MustParseAddrPort("10.0.0.2:8080")

const established = 3

// entry encodes the conntrack entry of a TCP connection from client that was translated to backend.
func entry(dialed netip.AddrPort, state byte) []byte {
	add := netlink.AppendAttribute[[]byte]
	tuple := func(src, dst netip.AddrPort) []byte {
		ip := add(add(nil, ipSource4, src.Addr().AsSlice()), ipDest4, dst.Addr().AsSlice())
		proto := add(nil, protoNumber, []byte{6})
		proto = add(proto, protoSourcePort, binary.BigEndian.AppendUint16(nil, src.Port()))
		proto = add(proto, protoDestPort, binary.BigEndian.AppendUint16(nil, dst.Port()))
		return add(add(nil, tupleIP, ip), tupleProto, proto)
	}
	b := add(add(make([]byte, headerSize), attrOriginal, tuple(client, dialed)), attrReply, tuple(backend, client))
	return add(b, attrProtoInfo, add(nil, infoTCP, add(nil, infoTCPState, []byte{state})))
}

func TestDecode(t *testing.T) {
	if c, ok := decode(entry(service, established), Connection.translated); !ok || c != (Connection{6, client, service, backend, client, c.key}) {
		t.Errorf("translated: %+v, %t", c, ok)
	}
	for name, b := range map[string][]byte{"direct": entry(backend, established), "closed": entry(service, tcpTimeWait), "truncated": entry(service, established)[:60]} {
		if c, ok := decode(b, Connection.translated); ok {
			t.Errorf("%s: %+v", name, c)
		}
	}
}

// FuzzDecode checks that a key always has a tuple: a delete request without one would flush the whole table.
func FuzzDecode(f *testing.F) {
	f.Add(entry(service, established))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, ok := decode(b, Connection.translated); ok {
			if _, src, dst := decodeTuple(nft.Find([]byte(c.key[headerSize:]), attrOriginal)); src != c.Client || dst != c.Dialed {
				t.Errorf("the key of %+v is for %s → %s", c, src, dst)
			}
		}
	})
}
