package dnsgate

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// queryBuffer is the kernel's receive buffer for the denied queries of one workload.
const queryBuffer = 512 << 10

// QueryLog reads the packets that the query filters of a workload deny. An open QueryLog keeps the namespace alive.
type QueryLog struct{ socks []*netlink.Listener }

// OpenQueryLog binds the log groups in a workload's namespace, and those of its interfaces in the caller's.
func OpenQueryLog(namespace string, interfaces []ruleset.Interface) (*QueryLog, error) {
	l := &QueryLog{}
	err := l.bind(namespace, ruleset.QueryGroup)
	for _, ifc := range interfaces {
		if ruleset.GuardedOnNode(ifc) {
			err = errors.Join(err, l.bind("", ruleset.QueryGroupOf(ifc)))
		}
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func (l *QueryLog) bind(namespace string, group uint16) error {
	sock, err := netlink.Listen(namespace, unix.NETLINK_NETFILTER, queryBuffer)
	if err != nil {
		return err
	}
	l.socks = append(l.socks, sock)
	if err := (nflog.Group{Number: group, Snap: ruleset.QuerySnapLen, Messages: 1}).Take(sock); err != nil {
		return fmt.Errorf("take NFLOG group %d in %s: %w; another program reads it", group, netns.Name(namespace), err)
	}
	return nil
}

// Run calls denied for each packet until ctx ends. Calls may overlap.
func (l *QueryLog) Run(ctx context.Context, denied func(packet.Packet)) error {
	readers, ctx := errgroup.WithContext(ctx)
	read := func(b []byte, _ error) { // the log has a rate limit, so it is incomplete even without an overrun
		for m := range netlink.Messages(b) {
			logged, ok := nflog.Parse(m.Body)
			if m.Kind == nflog.PacketKind && ok && string(logged.Prefix) == ruleset.PrefixQuery {
				denied(packet.ReadIP(logged.Payload))
			}
		}
	}
	for _, sock := range l.socks {
		readers.Go(func() error { return sock.Run(ctx, make([]byte, ruleset.QuerySnapLen+guardHeaders), read) })
	}
	return readers.Wait()
}

// Close unbinds the groups.
func (l *QueryLog) Close() (err error) {
	for _, sock := range l.socks {
		err = errors.Join(err, sock.Close())
	}
	return err
}
