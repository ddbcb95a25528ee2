package sources

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// sender is a running service with the foreign frames that were recorded for it.
type sender struct {
	workload  *identity.Workload // one of the service
	alert     string
	frames    []alert.Frame
	truncated bool
}

// senders groups the frames of spoof alerts by service, sorted by name.
func senders(view *identity.View, alerts []alert.Alert) (out []*sender) {
	byService := map[string]*sender{}
	for _, a := range alerts {
		if a.Kind != alert.Spoof || a.Details == nil {
			continue
		}
		s := byService[a.Client.Service]
		if s == nil {
			s = &sender{workload: workloadOf(view, a.Client.Service), alert: a.ID}
			byService[a.Client.Service] = s
		}
		s.frames = append(s.frames, a.Details.Frames...)
		s.truncated = s.truncated || a.Details.More > 0
	}
	for _, name := range slices.Sorted(maps.Keys(byService)) {
		if s := byService[name]; s.workload != nil {
			out = append(out, s)
		}
	}
	return out
}

// workloadOf returns a workload of a service given as "namespace/name", or nil.
func workloadOf(view *identity.View, service string) *identity.Workload {
	namespace, _, _ := strings.Cut(service, "/")
	for _, w := range view.In(namespace) {
		if w.Service.String() == service && !IsSharedAddress(w) {
			return w
		}
	}
	return nil
}

// covers reports whether a grant lets a frame pass.
func covers(g policy.Grant, f alert.Frame) bool {
	asShared := f.Kind != alert.OtherFrame && slices.Contains(g.Shared, f.Source)
	asForwarded := f.Kind == alert.ForwardedFrame && contains(g.Sources, f.Source)
	return asShared || asForwarded
}

func contains(blocks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(blocks, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Propose returns a grant for each service whose recorded frames the active policies do not cover. It never
// proposes the address of a workload, a node or a Service.
func Propose(set *policy.Set, view *identity.View, alerts []alert.Alert) ([]api.Grant, error) {
	var out []api.Grant
	for _, s := range senders(view, alerts) {
		g := s.propose(view, Granted(set, view, s.workload))
		if len(g.Sources)+len(g.Shared) > 0 {
			if err := writePolicy(view, s.workload, &g); err != nil {
				return nil, fmt.Errorf("write a grant for %s: %w", g.Service, err)
			}
		}
		if g.YAML != "" || len(g.Notes) > 0 {
			out = append(out, g)
		}
	}
	return out, nil
}

func (s *sender) propose(view *identity.View, active policy.Grant) api.Grant {
	g := api.Grant{Service: s.workload.Service.String(), Alert: s.alert}
	missing := slices.DeleteFunc(slices.Clone(s.frames), func(f alert.Frame) bool { return covers(active, f) })
	g.Subjects = subjectsOf(missing...)
	many := slices.ContainsFunc(missing, func(f alert.Frame) bool { return f.Many })
	nodes := nodeAddrs(view)
	for _, f := range missing {
		unicast := f.Source.IsGlobalUnicast() || f.Source.IsLinkLocalUnicast()
		switch {
		case f.Kind == alert.OtherFrame || !unicast:
			g.Notes = append(g.Notes, "frames with a foreign MAC, a VLAN tag, another EtherType or a router's message cannot be granted")
		case hasClusterSource(view, nodes, f):
			g.Notes = append(g.Notes,
				fmt.Sprintf("%s is an address of the cluster; a grant would allow impersonation and must be written by hand", f.Source))
		case f.Kind == alert.SharedFrame:
			g.Shared = append(g.Shared, f.Source.String())
		case many && contains(view.World(), f.Source) && !contains(s.workload.Neighbourhoods(), f.Source):
			g.Sources = append(g.Sources, policy.NetworkWorld)
		default:
			g.Sources = append(g.Sources, f.Source.String())
		}
	}
	g.Sources = slices.DeleteFunc(g.Sources, func(a string) bool { return slices.Contains(g.Shared, a) })
	for _, list := range []*[]string{&g.Sources, &g.Shared, &g.Notes} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return g
}

// hasClusterSource reports whether a frame has the address of a Service, a workload or a node, or is forwarded from a pod range.
func hasClusterSource(view *identity.View, nodes []netip.Addr, f alert.Frame) bool {
	_, isService := view.VIPNames[f.Source]
	if isService || view.Owner(f.Source) != nil || slices.Contains(nodes, f.Source) {
		return true
	}
	return f.Kind == alert.ForwardedFrame && contains(view.PodBlocks, f.Source)
}

// writePolicy sets the policy of a grant. Its name depends on its content, so it never replaces an earlier grant.
func writePolicy(view *identity.View, w *identity.Workload, g *api.Grant) error {
	pods := view.NativeSelectorOf(w.Service, nil)
	sum := sha256.Sum256(fmt.Append(nil, g.Service, g.Sources, g.Shared))
	g.Policy = fmt.Sprintf("addresses-%s-%s-%x", w.Namespace, w.Service.Name, sum[:3])
	if len(validation.IsDNS1123Subdomain(g.Policy)) > 0 {
		g.Policy = fmt.Sprintf("addresses-%x", sum[:6])
	}
	p := policy.Policy{
		Kind:        policy.KindClusterNetworkPolicy,
		Name:        g.Policy,
		Annotations: map[string]string{},
		Spec: policy.Spec{
			Tier:              policy.AdminTier,
			Priority:          1000,
			PodSelector:       pods,
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"kubernetes.io/metadata.name": w.Namespace}},
		},
	}
	if len(g.Sources) > 0 {
		p.Annotations[policy.SourceAddressesAnnotation] = strings.Join(g.Sources, ", ")
	}
	if len(g.Shared) > 0 {
		p.Annotations[policy.SharedAddressesAnnotation] = strings.Join(g.Shared, ", ")
	}
	text, err := policy.Marshal(p)
	g.YAML = string(text)
	return err
}
