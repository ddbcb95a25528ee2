package identity

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"unique"
)

// maxInterned limits the entries of each table. A full table is cleared.
const maxInterned = 16_384

// interned keeps one copy of the labels, ports and resolvers that replicas and namespaces share. Its results must not be modified.
type interned struct {
	labels map[string]Labels
	ports  map[string][]ContainerPort
	addrs  map[string][]netip.Addr
	key    []byte // scratch buffer
}

func newInterned() interned {
	return interned{labels: map[string]Labels{}, ports: map[string][]ContainerPort{}, addrs: map[string][]netip.Addr{}}
}

func (in *interned) labelsOf(l Labels) Labels {
	if l == nil {
		return nil
	}
	in.key = in.key[:0]
	for _, k := range slices.Sorted(maps.Keys(l)) {
		for _, s := range []string{k, l[k]} {
			in.key = binary.AppendUvarint(in.key, uint64(len(s)))
			in.key = append(in.key, s...)
		}
	}
	return keep(in.labels, in.key, func() Labels {
		out := make(Labels, len(l))
		for k, v := range l {
			out[unique.Make(k).Value()] = unique.Make(v).Value()
		}
		return out
	})
}

func (in *interned) portsOf(ports []ContainerPort) []ContainerPort {
	if ports == nil {
		return nil
	}
	in.key = in.key[:0]
	for _, p := range ports {
		in.key = binary.AppendUvarint(in.key, uint64(len(p.Name)))
		in.key = append(in.key, p.Name...)
		in.key = append(in.key, byte(p.Protocol))
		in.key = binary.BigEndian.AppendUint16(in.key, p.Port)
	}
	return keep(in.ports, in.key, func() []ContainerPort { return slices.Clone(ports) })
}

// addrsOf returns at most maxAddrs addresses in canonical form. It keeps nil and empty lists distinct.
func (in *interned) addrsOf(addrs []netip.Addr) []netip.Addr {
	if addrs == nil {
		return nil
	}
	addrs = addrs[:min(len(addrs), maxAddrs)]
	in.key = in.key[:0]
	for _, a := range addrs {
		in.key = append(a.AppendTo(in.key), ' ')
	}
	return keep(in.addrs, in.key, func() []netip.Addr { return slices.Clip(normalAddrs(addrs)) })
}

// keep returns the value for a key, after adding the result of clone if there is none.
func keep[T any](known map[string]T, key []byte, clone func() T) T {
	if v, ok := known[string(key)]; ok {
		return v
	}
	if len(known) >= maxInterned {
		clear(known)
	}
	v := clone()
	known[string(key)] = v
	return v
}

// intern returns a canonical copy of s.
func intern(s string) string { return unique.Make(s).Value() }
