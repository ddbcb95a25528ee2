package sockdiag

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// TCPFromProc is a slower [Conn.TCP] for kernels without inet_diag. Its sockets cannot be passed to [Conn.Destroy].
//
// Source: Documentation/networking/proc_net_tcp.rst.
func TCPFromProc(ns *os.File) (Sockets, error) {
	out := Sockets{Listening: map[uint16]bool{}}
	err := netns.EnterFile(ns, func() error {
		if err := out.readProc("/proc/thread-self/net/tcp", unix.AF_INET); err != nil {
			return err
		}
		if err := out.readProc("/proc/thread-self/net/tcp6", unix.AF_INET6); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil // IPv6 is disabled
	})
	return out, err
}

func (t *Sockets) readProc(path string, family uint8) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Scan() // column headings
	for lines.Scan() {
		var slot, local, remote string
		var state uint8
		_, err := fmt.Sscanf(lines.Text(), "%s %s %s %x", &slot, &local, &remote, &state)
		s := Socket{Family: family, Local: procAddr(local), Remote: procAddr(remote)}
		switch {
		case err != nil || !s.Local.IsValid() || !s.Remote.IsValid():
			return fmt.Errorf("%s: unexpected line %q", path, lines.Text())
		case state == tcpListen:
			t.Listening[s.Local.Port()] = true
		case state != tcpTimeWait && state != tcpClose:
			t.Open = append(t.Open, s)
		}
	}
	return lines.Err()
}

// procAddr parses ADDRESS:PORT in hexadecimal, where the address consists of 32-bit words in host byte order.
// It returns the zero value for any other text.
func procAddr(text string) netip.AddrPort {
	host, service, _ := strings.Cut(text, ":")
	raw, hostErr := hex.DecodeString(host)
	port, portErr := strconv.ParseUint(service, 16, 16)
	if hostErr != nil || portErr != nil {
		return netip.AddrPort{}
	}
	for word := raw; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, _ := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}
