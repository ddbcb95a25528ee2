package main

import (
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// shape is a NetworkPolicy for all pods of the home namespace. Each allows the first remote pod and no stranger.
type shape struct{ name, spec string }

var (
	tenPeers = shape{"narrow", `{
  ingress: [{from: [{podSelector: {matchLabels: {app.kubernetes.io/name: app0}}}]}],
  egress: [{to: [{podSelector: {matchLabels: {app.kubernetes.io/name: app0}}}]}]}`}
	sameNamespace  = shape{"namespace", `{ingress: [{from: [{podSelector: {}}]}], egress: [{to: [{podSelector: {}}]}]}`}
	prodNamespaces = shape{"prod", `{ingress: [{from: [{namespaceSelector: {matchLabels: {env: prod}}}], ports: [{port: 8080}, {port: 9090}]}]}`}
	prodRange      = shape{"range", `{ingress: [{from: [{namespaceSelector: {matchLabels: {env: prod}}}], ports: [{port: 8000, endPort: 8100}]}]}`}
	allNamespaces  = shape{"all", `{ingress: [{from: [{namespaceSelector: {}}]}], egress: [{to: [{namespaceSelector: {}}]}]}`}
)

// object returns the policy. All shapes have the same name, so one replaces another.
func (s shape) object() object { return s.objectNamed("peers") }

func (s shape) objectNamed(name string) object {
	return object{kind: "NetworkPolicy", build: func() livetest.Message {
		p := &networkingv1.NetworkPolicy{}
		p.Namespace, p.Name = homeNamespace, name
		check(yaml.UnmarshalStrict([]byte(s.spec), &p.Spec))
		return p
	}}
}
