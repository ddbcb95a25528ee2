package nflog

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

func TestParse(t *testing.T) {
	frame := append([]byte{2, 0, 0, 0, 0, 9, 2, 0, 0, 0, 0, 5, 8, 0}, "packet"...)
	mac := []byte{0, 6, 0, 0, 2, 0, 0, 0, 0, 7, 0, 0}
	type attribute struct {
		kind uint16
		v    []byte
	}
	prefix, payload := attribute{attrPrefix, []byte("bh raw\x00")}, attribute{attrPayload, []byte("packet")}
	for _, c := range []struct {
		name   string
		family byte
		list   []attribute
		want   string
	}{
		{"in", 2, []attribute{{attrPacketHeader, []byte{8, 0, 1, 0}}, {attrInDev, []byte{0, 0, 0, 7}}, {attrHardwareAddr, mac},
			{attrSequence, []byte{0, 0, 1, 0}}, prefix, payload}, `800 7>0 020000000007 "bh raw" "packet" 256 true`},
		{"by a port of a bridge", 7, []attribute{{attrInDev, []byte{0, 0, 0, 7}}, {attrPortIn, []byte{0, 0, 0, 9}}, prefix, payload}, `0 9>0  "bh raw" "packet" 0 false`},
		{"out, with its frame", 5, []attribute{{attrOutDev, []byte{0, 0, 0, 3}}, prefix, {attrPayload, frame}}, `800 0>3 020000000005 "bh raw" "packet" 0 false`},
		{"without a packet", 2, []attribute{prefix}, ""},
		{"without a prefix", 2, []attribute{payload}, ""},
	} {
		body := []byte{c.family, 0, 0, 0}
		for _, a := range c.list {
			body = netlink.AppendAttribute(body, a.kind, a.v)
		}
		got := ""
		if m, ok := Parse(body); ok {
			got = fmt.Sprintf("%x %d>%d %x %q %q %d %v", m.EtherType, m.InDev, m.OutDev, m.MAC, m.Prefix, m.Payload, m.Sequence, m.Numbered)
		}
		if got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
	at := netlink.AppendAttribute([]byte{2, 0, 0, 0}, attrTimestamp, append(bytes.Repeat([]byte{0}, 7), 9, 0, 0, 0, 0, 0, 0, 0, 5))
	if m, _ := Parse(at); !m.Time.Equal(time.Unix(9, 5000)) {
		t.Errorf("came at %v", m.Time)
	}
	if _, ok := Parse(nil); ok {
		t.Error("nothing is a message")
	}
}
