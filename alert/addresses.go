package alert

import (
	"encoding/json"
	"net/netip"
	"strings"
)

// Addresses is an immutable list of addresses. Unlike a slice, it keeps [Edge] comparable. In JSON it is an array.
type Addresses string

func addressesOf(list ...netip.Addr) Addresses {
	texts := make([]string, len(list))
	for i, a := range list {
		texts[i] = a.String()
	}
	return Addresses(strings.Join(texts, " "))
}

// List returns the addresses in a new slice.
func (as Addresses) List() (list []netip.Addr) {
	for text := range strings.FieldsSeq(string(as)) {
		if a, err := netip.ParseAddr(text); err == nil {
			list = append(list, a)
		}
	}
	return list
}

// first returns at most n of the addresses.
func (as Addresses) first(n int) Addresses {
	list := as.List()
	return addressesOf(list[:min(n, len(list))]...)
}

// MarshalJSON implements [json.Marshaler].
func (as Addresses) MarshalJSON() ([]byte, error) { return json.Marshal(as.List()) }

// UnmarshalJSON implements [json.Unmarshaler].
func (as *Addresses) UnmarshalJSON(data []byte) error {
	var list []netip.Addr
	err := json.Unmarshal(data, &list)
	*as = addressesOf(list...)
	return err
}
