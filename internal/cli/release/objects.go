package release

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"strings"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
)

// takeObject reads the kinds that declare calls and that package kube skips. taken is false for any other object.
func (m *Manifests) takeObject(group, kind string, decode func(any) error) (taken bool, err error) {
	switch {
	case routes.Reads(group, kind):
		return true, m.takeRoute(kind, decode)
	case group == "" && (kind == declared.ConfigMap || kind == declared.Secret):
		return m.takeSettings(kind, decode), nil
	case group == rbacv1.GroupName && strings.HasSuffix(kind, "RoleBinding"):
		return m.takeBinding(decode), nil
	case mayDeclareCalls(group, kind):
		m.unreadable(declared.UnknownKind, objectName(kind, decode), "its kind is not read, and may declare routes, calls or pods")
	}
	return false, nil
}

// mayDeclareCalls is true for custom resources, and for the built-in kinds that lead to a Service.
func mayDeclareCalls(group, kind string) bool {
	builtIn := !strings.Contains(group, ".") || strings.HasSuffix(group, ".k8s.io") && group != routes.GatewayGroup
	isOfTool := kind == "Kustomization" || group == "bulkhead.dev"
	return !builtIn && !isOfTool || kind == "Ingress" || kind == "APIService" || strings.HasSuffix(kind, "WebhookConfiguration")
}

func objectName(kind string, decode func(any) error) string {
	var o struct {
		Metadata struct {
			Name string `json:"name"`
		} `json:"metadata"`
	}
	_ = decode(&o) // the kind alone is enough
	return strings.TrimSpace(kind + " " + o.Metadata.Name)
}

func (m *Manifests) takeRoute(kind string, decode func(any) error) error {
	var o routes.Object
	err := decode(&o)
	if err == nil {
		o.Metadata.Namespace = cmp.Or(o.Metadata.Namespace, m.namespace)
		m.routes = append(m.routes, o)
		return nil
	}

	var text json.RawMessage
	if decode(&text) == nil && !bytes.ContainsRune(text, '$') && !bytes.Contains(text, []byte("{{")) {
		return err
	}
	m.takeTemplate(objectName(kind, decode))
	return nil
}

func (m *Manifests) takeTemplate(object string) {
	m.unreadable(declared.UnknownVariable, object, "it has variables; expand them first")
}

// takeSettings reads a ConfigMap or Secret. An invalid one counts as missing, because its error could quote a value.
func (m *Manifests) takeSettings(kind string, decode func(any) error) bool {
	var c corev1.ConfigMap
	if kind == declared.Secret {
		var s corev1.Secret
		if decode(&s) != nil {
			return false
		}
		c = corev1.ConfigMap{ObjectMeta: s.ObjectMeta, Data: s.StringData, BinaryData: s.Data}
	} else if decode(&c) != nil {
		return false
	}

	data := map[string]string{}
	for key, value := range c.BinaryData {
		if utf8.Valid(value) {
			data[key] = string(value)
		}
	}
	maps.Copy(data, c.Data)
	for _, value := range data {
		if strings.HasPrefix(value, "ENC[") { // encrypted by SOPS
			return false
		}
	}
	source := declared.Source{Kind: kind, Namespace: cmp.Or(c.Namespace, m.namespace), Name: c.Name}
	m.settings[source] = declared.Data{Values: data, Labels: c.Labels}
	return true
}

func (m *Manifests) takeBinding(decode func(any) error) bool {
	var b rbacv1.RoleBinding // a ClusterRoleBinding has the same fields
	if decode(&b) != nil {
		return false
	}
	for _, s := range b.Subjects {
		if s.Kind == rbacv1.ServiceAccountKind {
			account := identity.Service{Namespace: cmp.Or(s.Namespace, b.Namespace, m.namespace), Name: s.Name}
			m.roles[account] = b.RoleRef.Kind + " " + b.RoleRef.Name
		}
	}
	return true
}
