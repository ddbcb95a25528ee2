package dnspacket

import (
	"testing"
	"time"
)

// piece returns an IPv4 fragment of a datagram from port 53 whose payload is "0123456789abcdef".
func piece(id byte, from, to int) []byte {
	datagram := append([]byte{0, 53, 0x14, 0xe9, 0, 24, 0, 0}, "0123456789abcdef"...)
	header := []byte{0: 0x45, 3: byte(20 + to - from), 5: id, 7: byte(from / 8), 9: 17, 12: 10, 15: 53, 16: 10, 19: 1}
	if to < len(datagram) {
		header[6] = 0x20
	}
	return append(header, datagram[from:to]...)
}

func TestFragments(t *testing.T) {
	for name, c := range map[string]struct {
		packets [][]byte
		pause   time.Duration
		want    bool
	}{
		"in order":       {packets: [][]byte{piece(1, 0, 16), piece(1, 16, 24)}, want: true},
		"reversed":       {packets: [][]byte{piece(1, 16, 24), piece(1, 8, 16), piece(1, 0, 8)}, want: true},
		"duplicate":      {packets: [][]byte{piece(1, 0, 16), piece(1, 0, 16), piece(1, 16, 24)}, want: true},
		"hole":           {packets: [][]byte{piece(1, 0, 8), piece(1, 16, 24)}},
		"overlap":        {packets: [][]byte{piece(1, 0, 16), piece(1, 8, 24), piece(1, 16, 24)}},
		"another packet": {packets: [][]byte{piece(1, 0, 16), piece(2, 16, 24)}},
		"too late":       {packets: [][]byte{piece(1, 0, 16), piece(1, 16, 24)}, pause: 2 * fragmentTime},
	} {
		var fs Fragments
		for i, b := range c.packets {
			p, ok, _ := fs.Read(b, time.Unix(0, 0).Add(time.Duration(i)*c.pause))
			if ok != (c.want && i == len(c.packets)-1) || ok && (string(p.Payload) != "0123456789abcdef" || p.DstPort != 5353) {
				t.Errorf("%s: packet %d gives %+v, %v", name, i, p, ok)
			}
		}
	}
}

func FuzzFragments(f *testing.F) {
	f.Add(piece(1, 0, 16), piece(1, 16, 24))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		var fs Fragments
		fs.Read(a, time.Time{})
		if p, ok, _ := fs.Read(b, time.Time{}); ok && len(p.Payload) > len(a)+len(b) {
			t.Errorf("%d bytes from %d", len(p.Payload), len(a)+len(b))
		}
	})
}
