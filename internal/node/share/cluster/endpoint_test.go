package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func someEndpoint() identity.Workload {
	return identity.Workload{ID: "c1", Namespace: "shop", Name: "web-1", Labels: identity.Labels{"app": "web"},
		NamespaceLabels: identity.Labels{namespaceNameLabel: "shop", "team": "a"},
		Service:         identity.Service{Namespace: "shop", Name: "web"},
		Addrs:           []netip.Addr{netip.MustParseAddr("10.1.0.2"), netip.MustParseAddr("fd00::2"), netip.MustParseAddr("fe80::2")},
		Ports:           []identity.ContainerPort{{Name: "http", Protocol: identity.TCP, Port: 80}}, Local: true}
}

// TestEndpoint: what another node reads is what this one wrote, less what means something here only.
func TestEndpoint(t *testing.T) {
	w := someEndpoint()
	w.ServiceAccount = identity.AccountNamed("web")
	raw, err := encodeEndpoint(&w)
	if err != nil {
		t.Fatal(err)
	}
	if len(raw) > 120 {
		t.Errorf("%d bytes", len(raw))
	}
	got, err := decodeEndpoint("node-2", "c1", raw)
	want := w
	want.ID, want.Node, want.Source, want.Local = "node-2/c1", "node-2", identity.SourceGossip, false
	want.Addrs, want.NamespaceLabels = w.Addrs[:2], identity.Labels{"team": "a"}
	want.Resolvers = []netip.Addr{} // known to be none, unlike nil
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v %v\nwant %+v", got, err, want)
	}
}

// TestEndpointLimits: whatever is written on a container or its image, other nodes know it, by all that is
// within the bounds.
func TestEndpointLimits(t *testing.T) {
	long, many := strings.Repeat("ä", 700), identity.Labels{}
	for i := range 300 {
		many[fmt.Sprintf("label-%03d", i)] = strings.Repeat("x", 500)
	}
	for name, change := range map[string]func(*identity.Workload){
		"a long value":                  func(w *identity.Workload) { w.Labels["description"] = long },
		"a long key":                    func(w *identity.Workload) { w.Labels[long] = "x" },
		"a value that is no text":       func(w *identity.Workload) { w.Labels["description"] = "\xff\xfe" },
		"control characters":            func(w *identity.Workload) { w.Labels["description"], w.Name = "a\nb\x1b[2J", "web\x1b-1" },
		"a service of a long label":     func(w *identity.Workload) { w.Service.Name = long },
		"a service with a line's end":   func(w *identity.Workload) { w.Service.Name = "web\n" },
		"a namespace that is no text":   func(w *identity.Workload) { w.Namespace = "\xff" },
		"no name":                       func(w *identity.Workload) { w.Name = "" },
		"a port's name that is no text": func(w *identity.Workload) { w.Ports[0].Name = "\xff" },
		"more labels than are taken": func(w *identity.Workload) {
			maps.Copy(w.Labels, many)
			w.NamespaceLabels = many
		},
	} {
		w := someEndpoint()
		change(&w)
		raw, err := encodeEndpoint(&w)
		if err != nil || len(raw) > 64<<10 {
			t.Errorf("%s: %d bytes, %v", name, len(raw), err)
			continue
		}
		got, err := decodeEndpoint("node-2", "c1", raw)
		if err != nil || got.Labels["app"] != "web" || len(got.Addrs) != 2 {
			t.Errorf("%s: another node knows %+v, %v", name, got, err)
		}
	}
}

func TestEndpointRefused(t *testing.T) {
	for name, c := range map[string]struct {
		key  string
		e    endpoint
		want string
	}{
		"no name":            {"c1", endpoint{Namespace: "shop"}, "name"},
		"a slash in the key": {"other/c1", endpoint{Namespace: "shop", Name: "x"}, "slash"},
		"an escape sequence": {"c1", endpoint{Namespace: "shop", Name: "x\x1b[2J"}, "control characters"},
		"half an address":    {"c1", endpoint{Namespace: "shop", Name: "x", Addrs: [][]byte{{10, 0}}}, "address 0a00"},
		"a mapped address":   {"c1", endpoint{Namespace: "shop", Name: "x", Addrs: [][]byte{netip.MustParseAddr("::ffff:10.0.0.1").AsSlice()}}, "address"},
		"loopback":           {"c1", endpoint{Namespace: "shop", Name: "x", Addrs: [][]byte{{127, 0, 0, 1}}}, "address 7f000001"},
		"65 addresses":       {"c1", endpoint{Namespace: "shop", Name: "x", Addrs: make([][]byte, 65)}, "65 addresses, limit 64"},
		"a label of 600":     {"c1", endpoint{Namespace: "shop", Name: "x", Labels: map[string]string{"a": strings.Repeat("x", 600)}}, "label"},
	} {
		raw, err := endpointCodec.Marshal(&c.e)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decodeEndpoint("node-2", c.key, raw); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// FuzzDecodeEndpoint verifies that any input is either rejected or a workload that can be forwarded unchanged.
func FuzzDecodeEndpoint(f *testing.F) {
	w := someEndpoint()
	raw, err := encodeEndpoint(&w)
	if err != nil {
		f.Fatal(err)
	}
	f.Add("c1", raw)
	f.Add("a/b", []byte{0xa0})
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		w, err := decodeEndpoint("node-2", key, value)
		if err != nil {
			return
		}
		again, err := encodeEndpoint(&w)
		if err != nil {
			t.Fatal(err)
		}
		same, err := decodeEndpoint("node-2", key, again)
		if err != nil || !reflect.DeepEqual(w.Addrs, same.Addrs) || w.Name != same.Name || len(w.Ports) != len(same.Ports) {
			t.Fatalf("%+v became %+v %v (%x)", w, same, err, bytes.TrimSpace(again))
		}
	})
}

// A receiver distinguishes a workload without resolvers from one whose node does not report them.
func TestEndpointResolvers(t *testing.T) {
	for _, resolvers := range [][]netip.Addr{nil, {}, {netip.MustParseAddr("169.254.20.10"), netip.MustParseAddr("fd00::53")}} {
		w := someEndpoint()
		w.Local = false // nil is then encoded as by an earlier version
		w.Resolvers = resolvers
		raw, err := encodeEndpoint(&w)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decodeEndpoint("node-2", "c1", raw); err != nil || !reflect.DeepEqual(got.Resolvers, resolvers) {
			t.Errorf("%#v, %v; want %#v", got.Resolvers, err, resolvers)
		}
	}
}
