package engines

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The socket options of iptables-legacy, and the layout of their arguments.
//
// Source: struct ipt_getinfo and struct ipt_get_entries in uapi/linux/netfilter_ipv4/ip_tables.h.
const (
	getInfo    = 64
	getEntries = 65

	infoSize      = 84 // the last field is the size of the entries
	tableNameSize = 32 // both structures begin with the name of the table; in the second, the size follows
	entriesOffset = 40
)

// inLegacyTables searches the IPv4 table "filter" of iptables-legacy. Its entries contain the names of the chains.
func (f *engineList) inLegacyTables() error {
	names, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names") // the file is absent if the module is not loaded
	if !slices.Contains(strings.Fields(string(names)), "filter") {
		return nil // a query would create the table
	}
	entries, err := legacyEntries()
	if errors.Is(err, unix.EAGAIN) { // the table was replaced between the two calls
		entries, err = legacyEntries()
	}
	if err != nil {
		return fmt.Errorf("read the table filter of iptables-legacy: %w", err)
	}
	for _, s := range signs {
		if s.kind == chain && bytes.Contains(entries, []byte(s.prefix)) {
			f.note(chain, s.prefix)
		}
	}
	return nil
}

func legacyEntries() ([]byte, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	info := make([]byte, infoSize)
	copy(info, "filter")
	if err := getOption(fd, getInfo, info); err != nil {
		return nil, err
	}
	size := binary.NativeEndian.Uint32(info[infoSize-4:])
	entries := make([]byte, entriesOffset+int(size))
	copy(entries, "filter")
	binary.NativeEndian.PutUint32(entries[tableNameSize:], size)
	return entries, getOption(fd, getEntries, entries)
}

// getOption calls getsockopt with a buffer that is both its argument and its result.
func getOption(fd, option int, buffer []byte) error {
	size := uint32(len(buffer))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.IPPROTO_IP, uintptr(option),
		uintptr(unsafe.Pointer(&buffer[0])), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
