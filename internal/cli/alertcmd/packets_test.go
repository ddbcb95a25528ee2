package alertcmd

import (
	"bytes"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"github.com/google/gopacket/pcapgo"
)

func TestPacketRows(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	frame := func(kind layers.EthernetType, rest ...gopacket.SerializableLayer) []byte {
		link := &layers.Ethernet{SrcMAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, DstMAC: net.HardwareAddr{2, 0, 0, 0, 0, 2}, EthernetType: kind}
		b := gopacket.NewSerializeBuffer()
		must(gopacket.SerializeLayers(b, gopacket.SerializeOptions{FixLengths: true}, append([]gopacket.SerializableLayer{link}, rest...)...))
		return b.Bytes()
	}
	tcp := frame(layers.EthernetTypeIPv4,
		&layers.IPv4{Version: 4, SrcIP: net.IP{192, 0, 2, 1}, DstIP: net.IP{192, 0, 2, 2}, Protocol: layers.IPProtocolTCP},
		&layers.TCP{SrcPort: 40000, DstPort: 5432, PSH: true, ACK: true}, gopacket.Payload("password"))
	dns := frame(layers.EthernetTypeIPv6,
		&layers.IPv6{Version: 6, SrcIP: net.ParseIP("2001:db8::1"), DstIP: net.ParseIP("2001:db8::2"), NextHeader: layers.IPProtocolUDP},
		&layers.UDP{SrcPort: 40000, DstPort: 53},
		&layers.DNS{Questions: []layers.DNSQuestion{{Name: []byte("example.com"), Type: layers.DNSTypeA}}})
	cases := []struct {
		frame []byte
		want  string
	}{
		{tcp, "192.0.2.1:40000 192.0.2.2:5432 62 TCP PSH ACK"},
		{dns, "[2001:db8::1]:40000 [2001:db8::2]:53 91 UDP, DNS query A example.com"},
		{tcp[:36], "192.0.2.1 192.0.2.2 36 TCP, undecodable data"},
		{tcp[:20], "02:00:00:00:00:01 02:00:00:00:00:02 20 undecodable data"},
	}

	var file bytes.Buffer
	w, err := pcapgo.NewNgWriter(&file, layers.LinkTypeEthernet)
	must(err)
	for _, c := range cases {
		must(w.WritePacket(gopacket.CaptureInfo{Timestamp: time.Now(), Length: len(c.frame), CaptureLength: len(c.frame)}, c.frame))
	}
	must(w.Flush())

	inParts := func(offset int64) ([]byte, error) { return file.Bytes()[offset:min(int(offset)+7, file.Len())], nil }
	rows, err := packetRows(&partReader{fetch: inParts}, 10)
	if err != nil || len(rows) != len(cases) {
		t.Fatalf("%q, %v; want %d rows", rows, err, len(cases))
	}
	for i, c := range cases {
		if got := strings.Join(rows[i][1:], " "); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
	if rows, _ := packetRows(bytes.NewReader(file.Bytes()[:file.Len()-10]), 10); len(rows) != len(cases)-1 {
		t.Errorf("a truncated file has %d rows, want all but the last", len(rows))
	}
	if _, err := packetRows(strings.NewReader("this is another kind of file"), 10); err == nil {
		t.Error("no error for a file that is not pcapng")
	}
}
