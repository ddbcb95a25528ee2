package team

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// load reads the graphs and policies of a namespace.
func (g *Graphs) load(ctx context.Context, name string) (*namespace, error) {
	if name == "" {
		return nil, g.refuse("to work in a namespace of your own instead, use --namespace")
	}
	if len(validation.IsDNS1123Label(name)) > 0 {
		return nil, api.Errorf(api.BadRequest, "%q is not the name of a namespace", name)
	}
	items, err := g.list(ctx, servicegraph.Collection(name))
	switch {
	case api.HasCode(err, api.Denied):
		return nil, g.refuse(fmt.Sprintf(
			"to see only namespace %s, ask for its role view, which includes list on servicegraphs.bulkhead.dev", name))
	case api.HasCode(err, api.NotFound):
		return nil, g.refuse("this installation publishes no service graphs to namespaces; it needs a newer chart")
	case err != nil:
		return nil, err
	}
	var graphs []*servicegraph.Graph
	var gaps []string
	heartbeat := cmp.Or(g.DaemonNamespace, "bulkhead-system") + "/bulkhead" + servicegraph.HeartbeatSuffix
	for _, item := range items {
		if o, err := servicegraph.Decode(item); err != nil {
			gaps = append(gaps, fmt.Sprintf("%v; use the kubectl plugin of the daemons' release", err))
		} else {
			graphs = append(graphs, &o.Graph)
		}
	}
	slices.SortStableFunc(graphs, func(a, b *servicegraph.Graph) int { return a.Updated.Compare(b.Updated) })
	if len(graphs) > 0 {
		heartbeat = graphs[len(graphs)-1].Heartbeat
	}
	n := newNamespace(name, graphs, g.Now())
	n.gaps = slices.Concat(g.checkHeartbeat(ctx, heartbeat, n), gaps, n.gaps)
	if err := g.loadPolicies(ctx, n); err != nil {
		return nil, err
	}
	return n, n.buildState()
}

// checkHeartbeat sets n.asOf and n.unreported, and returns the reasons why the objects of a namespace may lack connections.
func (g *Graphs) checkHeartbeat(ctx context.Context, name string, n *namespace) (gaps []string) {
	const remedy = "; ask a cluster administrator to run: kubectl bulkhead status"
	var lease coordinationv1.Lease
	if err := g.Kube.Get(ctx, servicegraph.LeasePath(name), &lease); err != nil {
		return []string{fmt.Sprintf("the age of the published connections is unknown (%v)%s", err, remedy)}
	}
	beat := servicegraph.HeartbeatOf(&lease)
	n.asOf, n.unreported = beat.At, beat.Incomplete
	if age := g.Now().Sub(beat.At); age > beat.ValidFor {
		age = age.Round(time.Second)
		return []string{fmt.Sprintf("the published connections are stale: no daemon has updated them for %v%s", age, remedy)}
	}
	if beat.Pending(n.name) {
		gaps = append(gaps, "recent changes in namespace "+n.name+" are not published yet; try again in a minute")
	}
	if beat.IsIncomplete(n.name) {
		gaps = append(gaps, "some nodes did not report all of their connections"+remedy)
	}
	return gaps
}

// lag describes how far the published facts may be behind. The policies of the namespace itself are always current.
func (n *namespace) lag() []string {
	if n.asOf.IsZero() { // a gap reports that
		return nil
	}
	age := max(n.now.Sub(n.asOf), time.Second).Round(time.Second)
	return []string{fmt.Sprintf("changes by administrators and other namespaces in the last %v may be missing", age)}
}

// Caveats returns the reasons why an answer about the namespace of the command may be outdated.
func (g *Graphs) Caveats(ctx context.Context) ([]string, error) {
	n, err := g.load(ctx, g.Namespace())
	if err != nil {
		return nil, err
	}
	return append(n.gaps, n.lag()...), nil
}

func (g *Graphs) list(ctx context.Context, path string) (items []json.RawMessage, err error) {
	err = restclient.List(ctx, g.Kube, path, func(item json.RawMessage) { items = append(items, item) })
	return items, err
}

// manifest is a policy object without its status and the server's metadata.
type manifest struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name        string            `json:"name"`
		Namespace   string            `json:"namespace"`
		Labels      map[string]string `json:"labels,omitempty"`
		Annotations map[string]string `json:"annotations,omitempty"`
	} `json:"metadata"`
	Spec json.RawMessage `json:"spec"`
}

// policyState is the part of a policy object that the API server and the daemons write.
type policyState struct {
	Metadata struct{ CreationTimestamp time.Time }
	Status   struct {
		Shadow *struct{ Passed, WouldDeny, WouldAllow uint64 }
	}
}

// loadPolicies reads the policies of a namespace as the daemons do: invalid parts allow nothing.
func (g *Graphs) loadPolicies(ctx context.Context, n *namespace) error {
	for _, kind := range []struct{ apiVersion, name, resource string }{
		{servicegraph.APIVersion, policy.KindPolicy, "policies"},
		{"networking.k8s.io/v1", policy.KindNetworkPolicy, "networkpolicies"},
	} {
		items, err := g.list(ctx, "/apis/"+kind.apiVersion+"/namespaces/"+n.name+"/"+kind.resource)
		if err != nil {
			return err
		}
		for _, item := range items {
			var status policyState
			m := manifest{APIVersion: kind.apiVersion, Kind: kind.name}
			if err := cmp.Or(json.Unmarshal(item, &m), json.Unmarshal(item, &status)); err != nil {
				return err
			}
			delete(m.Metadata.Annotations, "kubectl.kubernetes.io/last-applied-configuration")
			text, err := yaml.Marshal(m)
			if err != nil {
				return err
			}
			if p, _, ok := policy.ParseClosed(kind.resource+"/"+n.name+"/"+m.Metadata.Name, text); ok {
				n.policies = append(n.policies, p)
				n.states[p.Key()] = status
			}
		}
	}
	return nil
}

// buildState sets n.state from the loaded policies and the published modes.
func (n *namespace) buildState() error {
	byRef := map[state.PolicyRef]state.Policy{}
	for _, p := range n.policies {
		created := n.states[p.Key()].Metadata.CreationTimestamp
		byRef[state.PolicyRefOf(&p)] = state.Policy{Policy: p, From: state.SourceKubernetes, Applied: created}
	}
	policies, err := state.NewPolicies(byRef, n.now)
	if err != nil {
		return err
	}

	bounds := map[identity.Service]state.Bounds{{Namespace: n.name}: {}} // the mode of future services is not published
	for id, s := range n.services {
		bounds[id] = state.Bounds{Min: s.Mode, Max: s.Mode}
		if s.Modes != nil {
			bounds[id] = state.Bounds{Min: s.Modes.Min, Max: s.Modes.Max}
		}
	}
	n.state = (&state.State{View: n.view}).With(policies, state.NewModes(state.Config{Bounds: bounds}, n.index))
	return nil
}
