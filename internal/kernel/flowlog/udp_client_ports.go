package flowlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// ClientPorts returns the first ephemeral port of the namespace at path (net.ipv4.ip_local_port_range).
func ClientPorts(path string) (uint16, error) {
	var text []byte
	err := netns.Enter(path, func() (err error) {
		text, err = os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
		return err
	})
	first, _, _ := strings.Cut(string(text), "\t")
	n, parseErr := strconv.ParseUint(first, 10, 16)
	if err := errors.Join(err, parseErr); err != nil {
		return 0, fmt.Errorf("ports of clients in %s: %w", path, err)
	}
	return uint16(n), nil
}

// Asking returns the source ports of the namespace's UDP requests whose responses the rules still accept.
func (r *Reader) Asking() (map[uint16]bool, error) {
	table := r.confirm.tableName()
	sock, err := nft.Open(r.cfg.Namespace)
	if err != nil {
		return nil, err
	}
	defer sock.Close()
	out := map[uint16]bool{}
	for family, addr := range map[string]nft.Part{"4": nft.IPv4Addr, "6": nft.IPv6Addr} {
		set := &nft.Set{Name: "clients" + family, Dynamic: true}
		err := sock.ReadElements(&nft.Table{Family: nft.FamilyINet, Name: table}, set, "table "+table)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
		portOffset := addr.Padded() + nft.InetService.Padded() // after the peer's address and port
		for _, e := range set.Members {
			if len(e.Key) >= portOffset+2 { // a shorter element was added by another program
				port := binary.BigEndian.Uint16([]byte(e.Key[portOffset:]))
				out[port] = true
			}
		}
	}
	return out, nil
}
