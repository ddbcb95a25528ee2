package dnspacket

import (
	"bytes"
	"fmt"
	"testing"
)

func TestRead(t *testing.T) {
	good := append([]byte{0x45, 0, 0, 33, 0, 0, 0, 0, 64, 17, 0, 0, 10, 0, 0, 53, 10, 0, 0, 1,
		0, 53, 5353 >> 8, 5353 & 0xff, 0, 13, 0, 0}, "hello"...)
	edit := func(at int, b ...byte) []byte {
		m := bytes.Clone(good)
		copy(m[at:], b)
		return m
	}
	for _, row := range []struct {
		why  string
		b    []byte
		want string
	}{
		{"UDP", good, "10.0.0.53 5353 hello"},
		{"bytes behind the packet", append(bytes.Clone(good), "padding"...), "10.0.0.53 5353 hello"},
		{"from a target port", edit(20, 0, 54), "10.0.0.53 5353 hello"},
		{"a first fragment", edit(6, 0x20), "10.0.0.53 5353 hello"},
		{"a later fragment", edit(7, 1), ""},
		{"a header longer than the packet", edit(0, 0x4f), ""},
		{"cut", good[:25], ""},
		{"nothing", nil, ""},
		{"no IP", []byte("hello, this is no packet at all, is it"), ""},
	} {
		got := ""
		if p, ok := Read(row.b); ok {
			got = fmt.Sprintf("%s %d %s", p.Src, p.DstPort, p.Payload)
		}
		if got != row.want {
			t.Errorf("%s: %q, want %q", row.why, got, row.want)
		}
	}
}
