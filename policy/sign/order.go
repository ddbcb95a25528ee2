package sign

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The kinds of orders.
const (
	KindRemoval    = "Removal"
	KindMode       = "Mode"
	KindQuarantine = "Quarantine"
)

// Order is a document that removes a policy, sets a mode, or sets or lifts a quarantine. If policies must be signed, orders
// must be signed too. A signed removal cannot be undone by submitting the old signed policy again.
type Order struct {
	Kind      string // KindRemoval, KindMode or KindQuarantine
	Namespace string // the namespace of the policy or service; empty for a cluster-wide policy, or for all services if Name is "*"
	Name      string // the name of the policy, service or workload
	Of        string // for a Removal, the kind of the policy; for a Quarantine, service or workload
	Shadow    bool   // for a Removal, whether to remove the policy's shadow
	Mode      string // for a Mode: learn, alert, enforce, or [DefaultMode]
	Until     string // for a Quarantine, its end as in RFC 3339; empty if it has none
	Alert     string // for a Quarantine, the alert whose acknowledgement ends it
	Lift      bool   // for a Quarantine, whether to end it
}

// DefaultMode is the Mode that clears a service's own mode setting.
const DefaultMode = "default"

// Text returns the order as a YAML document.
func (o Order) Text() []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "apiVersion: %s\nkind: %s\nmetadata:\n", policy.NativeVersion, o.Kind)
	if o.Namespace != "" {
		fmt.Fprintf(&b, "  namespace: %q\n", o.Namespace)
	}
	fmt.Fprintf(&b, "  name: %q\nspec:\n", o.Name)
	if o.Kind == KindMode {
		fmt.Fprintf(&b, "  mode: %q\n", o.Mode)
		return []byte(b.String())
	}
	fmt.Fprintf(&b, "  kind: %q\n", o.Of)
	if o.Shadow {
		b.WriteString("  shadow: true\n")
	}
	if o.Until != "" {
		fmt.Fprintf(&b, "  until: %q\n", o.Until)
	}
	if o.Alert != "" {
		fmt.Fprintf(&b, "  alert: %q\n", o.Alert)
	}
	if o.Lift {
		b.WriteString("  lift: true\n")
	}
	return []byte(b.String())
}

// ReadOrder parses an order. It returns nil if the document is of another kind.
func ReadOrder(text []byte) (*Order, error) {
	d, err := Open(text)
	if err != nil {
		return nil, err
	}
	return d.Order()
}

// Written is an order with the text of its document.
type Written struct {
	Order
	Text []byte
}

// Orders extracts the orders from a file, and fails if one is invalid. rest is the remaining text, with its line
// numbers preserved. It includes unreadable documents, so that the policy parser reports them.
func Orders(text []byte) (rest []byte, orders []Written, err error) {
	has := func(word string) bool { return bytes.Contains(text, []byte(word)) }
	mayHaveOrders := has(policy.NativeVersion) && (has(KindRemoval) || has(KindMode) || has(KindQuarantine))
	if !mayHaveOrders {
		return text, nil, nil
	}
	for _, part := range policy.Split(text) {
		var o *Order
		if d, err := Open(part); err == nil {
			if o, err = d.Order(); err != nil {
				return nil, nil, err
			}
		}
		if o == nil {
			rest = append(rest, part...)
			continue
		}
		orders = append(orders, Written{*o, part})
		lines := bytes.Count(part, []byte("\n"))
		rest = append(rest, strings.Repeat("\n", lines)...)
	}
	return rest, orders, nil
}

// Order returns the document as an order, or nil if it is of another kind. Unknown fields are errors.
func (d *Document) Order() (*Order, error) {
	isOrder := d.kind == KindRemoval || d.kind == KindMode || d.kind == KindQuarantine
	if !isOrder || d.content["apiVersion"] != policy.NativeVersion {
		return nil, nil
	}
	o := &Order{Kind: d.kind}
	f := fields{kind: d.kind}
	meta := f.mapping(d.content, "metadata")
	spec := f.mapping(d.content, "spec")
	f.only("", d.content, "apiVersion", "kind", "metadata", "spec")
	f.only("metadata.", meta, "name", "namespace", "annotations", "labels")
	o.Name = f.text("metadata.", meta, "name")
	o.Namespace = f.text("metadata.", meta, "namespace")
	switch o.Kind {
	case KindMode:
		f.only("spec.", spec, "mode")
		o.Mode = f.text("spec.", spec, "mode")
		if _, err := policy.ParseMode(o.Mode); err != nil && o.Mode != DefaultMode {
			f.fail("spec.mode %q: want learn, alert, enforce or %s", o.Mode, DefaultMode)
		}
	case KindQuarantine:
		f.only("spec.", spec, "kind", "until", "alert", "lift")
		o.Of = f.text("spec.", spec, "kind")
		o.Until = f.text("spec.", spec, "until")
		o.Alert = f.text("spec.", spec, "alert")
		o.Lift, _ = spec["lift"].(bool)
	default:
		f.only("spec.", spec, "kind", "shadow")
		o.Of = f.text("spec.", spec, "kind")
		o.Shadow, _ = spec["shadow"].(bool)
		if o.Of == "" {
			f.fail("spec.kind: want the kind of the policy to remove")
		}
	}
	if o.Name == "" {
		f.fail("metadata.name: missing")
	}
	return o, f.err
}

// fields reads the fields of an order and keeps the first error.
type fields struct {
	kind string // of the order, for messages
	err  error
}

func (f *fields) fail(format string, args ...any) {
	if f.err == nil {
		f.err = fmt.Errorf("%s: %s", f.kind, fmt.Sprintf(format, args...))
	}
}

func (f *fields) mapping(in map[string]any, key string) map[string]any {
	m, ok := in[key].(map[string]any)
	if !ok {
		f.fail("%s: want a mapping", key)
	}
	return m
}

func (f *fields) text(path string, in map[string]any, key string) string {
	s, ok := in[key].(string)
	if in[key] != nil && !ok {
		f.fail("%s%s: want a string", path, key)
	}
	return s
}

func (f *fields) only(path string, in map[string]any, known ...string) {
	for key := range in {
		if !slices.Contains(known, key) {
			f.fail("%s%.40s: unknown field; valid fields are %s", path, key, strings.Join(known, ", "))
		}
	}
}
