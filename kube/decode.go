package kube

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kjson "sigs.k8s.io/json"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// decode fills a Kubernetes type from the tree. Type errors name the field and its line.
func (l *loader) decode(o object, into any) error {
	name := o.name()
	manifest.Settle(o.node, l.plain)
	var tree any
	if err := o.node.Decode(&tree); err != nil {
		return manifest.InFile(o.file, o.doc.Place(err))
	}
	data, err := json.Marshal(tree)
	if err != nil {
		return o.errorf(o.node, "%s %s: %w", o.kind, name, err)
	}
	err = kjson.UnmarshalCaseSensitivePreserveInts(data, into)
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return o.typeError(name, typeErr)
	}
	if err != nil {
		return o.errorf(o.node, "%s %s: %w", o.kind, name, err)
	}
	return nil
}

// decodeNamed is like decode for an object that must have a name. It generates one from a generateName.
func (l *loader) decodeNamed(o object, into metav1.Object) error {
	err := l.decode(o, into)
	if into.GetName() == "" {
		namespace := cmp.Or(into.GetNamespace(), l.defaultNamespace, metav1.NamespaceDefault)
		into.SetName(l.names.next(o.kind, namespace, into.GetGenerateName()))
	}
	if err == nil && into.GetName() == "" {
		return o.errorf(o.at("metadata"), "%s: metadata.name: missing", o.kind)
	}
	return err
}

// fieldError is the path of an invalid field and its error.
type fieldError struct {
	path string
	err  error
}

// fieldErrors joins the errors of invalid fields, each with its line.
func (o object) fieldErrors(name string, invalid []fieldError) error {
	errs := make([]error, 0, len(invalid))
	for _, m := range invalid {
		errs = append(errs, o.errorf(o.at(m.path), "%s %s: %s: %w", o.kind, name, m.path, m.err))
	}
	return errors.Join(errs...)
}

func checkPort(n int32) error {
	if n < 1 || n > 65535 {
		return fmt.Errorf("port %d: out of range 1-65535", n)
	}
	return nil
}

func parseAddr(s string) (netip.Addr, error) {
	a, err := netip.ParseAddr(s)
	if err != nil || a.Zone() != "" {
		return netip.Addr{}, fmt.Errorf("address %q: want an IPv4 or IPv6 address", s)
	}
	return a.Unmap(), nil
}

func protocol(p corev1.Protocol) (identity.Protocol, error) {
	switch p {
	case "", corev1.ProtocolTCP:
		return identity.TCP, nil
	case corev1.ProtocolUDP:
		return identity.UDP, nil
	case corev1.ProtocolSCTP:
		return identity.SCTP, nil
	}
	return 0, fmt.Errorf("protocol %q: want TCP, UDP or SCTP", p)
}
