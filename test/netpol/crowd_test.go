package netpol

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	crowdedPods   = 3  // that get a crowd
	crowdPods     = 8  // in each crowd
	crowdAddrs    = 32 // of each of those pods, in each family
	crowdFileName = "crowd.json"
)

// crowd returns an inventory of pods that do not run, and that selectors cannot distinguish from some that do. They
// have enough addresses to form peer groups with those, and they change no verdict of a probe.
func (w *world) crowd() string {
	var items []any
	for _, n := range w.spaces {
		items = append(items, n)
	}
	four, six := netip.MustParseAddr("10.9.0.0"), netip.MustParseAddr("fd00:9::")
	for i := range crowdedPods * crowdPods {
		p := w.pods[i%crowdedPods].DeepCopy()
		p.Name, p.Spec.NodeName, p.Status.PodIPs = fmt.Sprintf("crowd%d", i), "elsewhere", nil
		maps.DeleteFunc(p.Labels, func(key, _ string) bool { return strings.HasPrefix(key, "service") })
		for range crowdAddrs {
			four, six = four.Next(), six.Next()
			p.Status.PodIPs = append(p.Status.PodIPs, corev1.PodIP{IP: four.String()}, corev1.PodIP{IP: six.String()})
		}
		items = append(items, p)
	}
	text, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": items})
	if err != nil {
		panic(err) // made of plain structs
	}
	return string(text)
}

// widePolicies allow all pods several ports or ranges in both directions, so that crowds form groups.
func widePolicies(t *testing.T) (out []policy.Policy) {
	for i, namespace := range spaces {
		ports := []string{"ports: [{port: 80}, {port: 8080}, {port: 53, protocol: UDP}]", "ports: [{port: 70, endPort: 80}, {port: 8080}, {protocol: UDP}]"}[i%2]
		list, err := policy.Parse("wide.yaml", fmt.Appendf(nil, `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: wide, namespace: %s},
 spec: {podSelector: {}, ingress: [{from: [{namespaceSelector: {}}], %s}], egress: [{to: [{namespaceSelector: {}}], %[2]s}]}}`, namespace, ports))
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, list...)
	}
	return out
}

// grouped reports whether the rules of any pod have a running pod in a peer group.
func (k *kernel) grouped(ctx context.Context) (bool, error) {
	for i, c := range k.clients {
		for _, p := range k.lab.Pods {
			if p.Node != k.lab.Nodes[i].Name || p.HostNetwork {
				continue
			}
			rules, err := c.Rules(ctx, p.Namespace+"/"+p.Name, false)
			if err != nil {
				return false, err
			}
			if slices.ContainsFunc(strings.Split(rules, "\tset group")[1:], func(rest string) bool {
				set, _, _ := strings.Cut(rest, "}")
				return strings.Contains(set, " 10.8.") || strings.Contains(set, " fd00:8:")
			}) {
				return true, nil
			}
		}
	}
	return false, nil
}
