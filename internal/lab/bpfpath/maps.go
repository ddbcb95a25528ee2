package bpfpath

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/cilium/ebpf"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// An endpoint is an IPv6 or IPv4-mapped address, a port in network order, a protocol and a byte of padding.
type endpoint [endpointSize]byte

const (
	portAt       = 16
	protocolAt   = 18
	endpointSize = 20
)

func newEndpoint(a netip.AddrPort, protocol identity.Protocol) (e endpoint) {
	addr := a.Addr().As16()
	copy(e[:], addr[:])
	binary.BigEndian.PutUint16(e[portAt:], a.Port())
	e[protocolAt] = byte(protocol)
	return e
}

// maxBackends is a power of two, so that a mask proves to the verifier that an index is in range.
const maxBackends = 16

type backendList struct {
	Count    uint32
	Backends [maxBackends]endpoint
}

// theNode is the interface index that stands for the node's own stack.
const theNode = 0

type maps struct {
	hosts      *ebpf.Map // address: the index of its veth, or theNode
	services   *ebpf.Map // endpoint: backendList
	requests   *ebpf.Map // client and Service: backend
	replies    *ebpf.Map // backend and client: Service
	sockets    *ebpf.Map // socket cookie and backend: Service
	namespaces *ebpf.Map // the cookies of the pods' namespaces
}

func (n *Node) createMaps() (err error) {
	create := func(kind ebpf.MapType, key, value, entries uint32) *ebpf.Map {
		m, createErr := ebpf.NewMap(&ebpf.MapSpec{Type: kind, KeySize: key, ValueSize: value, MaxEntries: entries})
		if err = errors.Join(err, createErr); createErr == nil {
			n.owned = append(n.owned, m)
		}
		return m
	}
	const objects, flows = 1 << 11, 1 << 15
	n.maps = maps{
		hosts:      create(ebpf.Hash, 16, 4, objects),
		services:   create(ebpf.Hash, endpointSize, uint32(binary.Size(backendList{})), objects),
		requests:   create(ebpf.LRUHash, 2*endpointSize, endpointSize, flows),
		replies:    create(ebpf.LRUHash, 2*endpointSize, endpointSize, flows),
		sockets:    create(ebpf.LRUHash, 8+endpointSize, endpointSize, flows),
		namespaces: create(ebpf.Hash, 8, 1, objects),
	}
	return err
}

// A Service is one TCP or UDP port on one address of a Service.
type Service struct {
	Addr     netip.AddrPort
	Protocol identity.Protocol
	Backends []netip.AddrPort // of the same family, at most 16; without any, connections fail
}

// SetServices replaces all Services. Open connections keep their backends.
func (n *Node) SetServices(services []Service) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	var current []endpoint
	for _, s := range services {
		if len(s.Backends) > maxBackends {
			return fmt.Errorf("BPF datapath: Service %s: %d backends; want at most %d", s.Addr, len(s.Backends), maxBackends)
		}
		list := backendList{Count: uint32(len(s.Backends))}
		for i, b := range s.Backends {
			list.Backends[i] = newEndpoint(b, s.Protocol)
		}
		key := newEndpoint(s.Addr, s.Protocol)
		if err := n.maps.services.Put(key, list); err != nil {
			return fmt.Errorf("BPF datapath: Service %s: %w", s.Addr, err)
		}
		current = append(current, key)
	}

	for _, key := range n.services {
		if slices.Contains(current, key) {
			continue
		}
		if err := n.maps.services.Delete(key); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
			return fmt.Errorf("BPF datapath: %w", err)
		}
	}
	n.services = current
	return nil
}

// KeepBackends drops the translations to all other addresses. A new connection from a client port that was used before
// would otherwise still go to a pod that has ended.
func (n *Node) KeepBackends(addrs []netip.Addr) error {
	var flow [2]endpoint
	var backend endpoint
	var stale [][2]endpoint
	entries := n.maps.requests.Iterate()
	for entries.Next(&flow, &backend) {
		if !slices.Contains(addrs, netip.AddrFrom16([16]byte(backend[:portAt])).Unmap()) {
			stale = append(stale, flow)
		}
	}

	err := entries.Err()
	for _, flow := range stale {
		if deleteErr := n.maps.requests.Delete(flow); !errors.Is(deleteErr, ebpf.ErrKeyNotExist) {
			err = errors.Join(err, deleteErr)
		}
	}
	return err
}
