package policy

import (
	"reflect"
	"testing"
)

// Every field of Peer either determines a kind or modifies one, so a new field needs a row here.
func TestPeerKind(t *testing.T) {
	want := map[string]PeerKind{
		"PodSelector":       PeerPods,
		"NamespaceSelector": PeerPods,
		"IPBlock":           PeerIPBlock,
		"Network":           PeerNetwork,
		"Service":           PeerService,
		"DNSName":           PeerDNSName,
		"NodeSelector":      PeerNodes,
		"APIServer":         PeerAPIServer,
		"AddressGroup":      PeerAddressGroup,
		"Remote":            PeerNone,
		"External":          PeerNone,
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Peer]()) {
		var peer Peer
		value := reflect.ValueOf(&peer).Elem().FieldByIndex(field.Index)
		switch value.Kind() {
		case reflect.Pointer:
			value.Set(reflect.New(field.Type.Elem()))
		case reflect.String:
			value.SetString("x")
		case reflect.Bool:
			value.SetBool(true)
		}
		kind, listed := want[field.Name]
		if !listed {
			t.Errorf("Peer.%s is not in the table; give it a PeerKind", field.Name)
		}
		if got := peer.Kind(); got != kind {
			t.Errorf("a peer with %s has kind %d, want %d", field.Name, got, kind)
		}
	}
}
