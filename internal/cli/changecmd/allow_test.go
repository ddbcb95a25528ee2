package changecmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestParsePorts(t *testing.T) {
	for text, want := range map[string]string{
		"5432": "TCP 5432 0", "udp/53": "UDP 53 0", "8000-8100": "TCP 8000 8100", "http": "TCP 0 0 http", "ICMP/8": "ICMP 8 0",
		"0": "", "65536": "", "9-8": "", "53/udp": "", "ICMP/256": "", "TCP/": "", "80,81": "",
	} {
		got := ""
		if c, err := parsePorts(text); err == nil {
			got = strings.TrimSpace(fmt.Sprintln(c.Protocol, c.Port, c.EndPort, c.PortName))
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
