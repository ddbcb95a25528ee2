package desired_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// hosts are nodes that exchange their records only when the test says so.
type hosts struct {
	t     *testing.T
	now   time.Time
	nodes []*modelNode

	written map[gossip.ID]bool // the keys so far, because deletions are not listed
}

// newHosts returns nodes that agree on a policy, which lets web call cart on the ports 80 and 81.
func newHosts(t *testing.T, n int) *hosts {
	h := &hosts{t: t, now: time.Now(), written: map[gossip.ID]bool{}}
	for i := range n {
		node := newModelNode(t, fmt.Sprint("node", i), &h.now)
		node.Query.Config.Node = node.name
		h.nodes = append(h.nodes, node)
	}
	h.apply(0, api.ApplyRequest{Files: cartPolicy("{port: 80}, {port: 81}")})
	h.heal()
	return h
}

func cartPolicy(ports string) []api.File {
	return []api.File{{Name: "cart.yaml", Data: `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: cart, namespace: shop}
spec:
  podSelector: {matchLabels: {app: cart}}
  policyTypes: [Ingress]
  ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [` + ports + `]}]
`}}
}

func (h *hosts) apply(node int, r api.ApplyRequest) {
	h.t.Helper()
	h.now = h.now.Add(time.Second)
	if _, _, err := h.nodes[node].Desired.Apply(h.t.Context(), r, func(*desired.Plan) error { return nil }); err != nil {
		h.t.Fatal(err)
	}
}

// patch returns the edits for a call from web to cart, such as "allow 80" or "deny 80-90".
func (h *hosts) patch(node int, command string) []api.PolicyText {
	h.t.Helper()
	call := api.Call{Connection: api.Connection{Client: "shop/web", Server: "shop/cart", Protocol: "TCP"}}
	var verb string
	_, _ = fmt.Sscanf(command, "%s %d-%d", &verb, &call.Port, &call.EndPort) // the range is optional
	p, err := h.nodes[node].Query.Patch(h.t.Context(), api.PatchRequest{Deny: verb == "deny", Calls: []api.Call{call}})
	if err != nil || len(p.Obstacles) > 0 {
		h.t.Fatalf("%s: got %v, %v; want a patch", command, err, p.Obstacles)
	}
	return p.Edits
}

func (h *hosts) run(node int, command string) {
	h.t.Helper()
	h.apply(node, api.ApplyRequest{Edits: h.patch(node, command)})
}

// records returns the records of some classes, including deletions.
func (h *hosts) records(node int, classes ...string) (out []gossip.Record) {
	ids := h.written
	for _, n := range h.nodes {
		for _, class := range classes {
			for _, rec := range n.keys.List(class) {
				ids[rec.ID()] = true
			}
		}
	}
	for id := range ids {
		if rec, known := h.nodes[node].keys.Look(id.Class, id.Key); known && slices.Contains(classes, id.Class) {
			out = append(out, rec)
		}
	}
	return out
}

var allClasses = []string{desired.ClassPolicy, desired.ClassMode, desired.ClassSwitch, desired.ClassLineage}

func (h *hosts) send(from, to int, classes ...string) {
	h.nodes[to].Publish(h.records(from, classes...))
	h.nodes[to].Desired.FollowSwitch(h.t.Context())
	h.nodes[to].Publish(desired.Masks(h.nodes[to].keys, nil))
	read := func() []gossip.Record { return h.records(to, classes...) }
	h.nodes[to].Desired.ApplyRemote(h.t.Context(), read, func(rec gossip.Record, err error) {
		if err != nil {
			h.t.Fatalf("%s: %v", rec.Key, err)
		}
	})
}

func (h *hosts) heal() {
	for range 2 * len(h.nodes) {
		for from := range h.nodes {
			for to := range h.nodes {
				h.send(from, to, allClasses...)
			}
		}
	}
}

// expect verifies that commands have their effect on every node, and the advice of the alerts.
func (h *hosts) expect(commands []string, advice ...string) {
	h.t.Helper()
	var got []string
	for i, n := range h.nodes {
		for _, command := range commands {
			edits := h.patch(i, command)
			if command == "allow 81" { // no command has written its rule, so the open egress of web never had one
				edits = slices.DeleteFunc(edits, func(e api.PolicyText) bool { return e.Name == "web-allowed" })
			}
			if len(edits) > 0 {
				h.t.Errorf("%s: got the policy\n%s\nwant the effect of %q", n.name, edits[0].Before, command)
			}
		}
		n.Alerts.Work()
		for _, a := range n.Alerts.List.List() {
			if a.Kind == alert.Cluster {
				got = append(got, a.Reason+"; "+a.Advice)
			}
		}
	}
	slices.Sort(got)
	if !slices.EqualFunc(got, advice, strings.HasSuffix) {
		h.t.Errorf("got the alerts %q, want the advice %q", got, advice)
	}
}

func TestConcurrentEdits(t *testing.T) {
	for _, tt := range []struct {
		name           string
		earlier, later []string // on two nodes
		want, advice   []string
	}{
		{"a deny loses", []string{"deny 80"}, []string{"allow 90"}, []string{"deny 80", "allow 81", "allow 90"}, nil},
		{"an allow loses", []string{"allow 90"}, []string{"deny 80"}, []string{"deny 80", "allow 81", "allow 90"}, nil},
		{"the same edit", []string{"deny 80"}, []string{"deny 80"}, []string{"deny 80", "allow 81"}, nil},
		{"several edits", []string{"allow 90", "allow 91", "deny 90"}, []string{"allow 92", "deny 81"},
			[]string{"deny 90", "allow 91", "allow 92", "deny 81"}, nil},
		{"the same call", []string{"deny 80"}, []string{"allow 70-85"},
			[]string{"allow 70-85"}, []string{"bulkhead deny shop/web shop/cart TCP/80"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHosts(t, 2)
			for node, commands := range [][]string{tt.earlier, tt.later} {
				for _, command := range commands {
					h.run(node, command)
				}
			}
			h.heal()
			h.expect(tt.want, tt.advice...)
		})
	}
}

// No Deny rule can except a name from the pattern of the winner.
func TestLostDenialOfANameIsNotRepeated(t *testing.T) {
	calling := func(peers string) api.ApplyRequest {
		return api.ApplyRequest{Files: []api.File{{Name: "web.yaml", Data: `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: web, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Egress]
  egress: [{to: [{dnsName: pay.test}` + peers + `], ports: [{port: 443}]}]
`}}}
	}
	h := newHosts(t, 2)
	h.apply(0, calling(", {dnsName: ads.shop.example}"))
	h.heal()
	h.apply(0, calling(""))
	h.apply(1, calling(", {dnsName: '*.shop.example'}"))
	h.heal()
	h.expect(nil, "bulkhead undo 4")
}

func TestConcurrentEditsInAnyOrderOfArrival(t *testing.T) {
	for name, arrive := range map[string]func(*hosts){
		"the lineage is late": func(h *hosts) { h.run(1, "allow 90"); h.send(1, 0, desired.ClassPolicy) },
		"the record has arrived, but is not applied": func(h *hosts) {
			h.nodes[1].Publish(h.records(0, allClasses...))
			h.run(1, "allow 90")
		},
		"the loser restarts": func(h *hosts) {
			h.run(1, "allow 90")
			n := h.nodes[0]
			_ = n.Store.Close()
			n.start(h.t, &h.now)
			n.Query.Config.Node = n.name
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHosts(t, 2)
			h.run(0, "deny 80")
			arrive(h)
			h.heal()
			h.expect([]string{"deny 80", "allow 90"})
		})
	}
}

func TestLaterEditIsNotConcurrent(t *testing.T) {
	h := newHosts(t, 3)
	h.run(0, "deny 80")
	h.send(0, 1, allClasses...)
	h.run(1, "allow 80")
	h.send(1, 2, allClasses...)
	h.run(2, "allow 90")
	h.send(2, 0, allClasses...)
	h.heal()
	h.expect([]string{"allow 80", "allow 90"})
}

func TestConcurrentModes(t *testing.T) {
	mode := func(word string, services ...string) api.ApplyRequest {
		return api.ApplyRequest{Mode: word, Services: services}
	}
	type requests = []api.ApplyRequest
	switchOn, lift := mode("learn", "*"), api.ApplyRequest{Do: api.DoLift}
	for _, tt := range []struct {
		name                   string
		common, earlier, later requests
		advice                 []string
	}{
		{"different modes", nil, requests{mode("enforce", "shop/web")}, requests{mode("alert", "shop/web")},
			[]string{"bulkhead mode shop/web enforce"}},
		{"the same mode", nil, requests{mode("enforce", "shop/web")}, requests{mode("enforce", "shop/web")}, nil},
		{"different services", nil, requests{mode("enforce", "shop/web")}, requests{mode("alert", "shop/cart")}, nil},
		{"two services", nil, requests{mode("enforce", "shop/web", "shop/cart")}, requests{mode("alert", "shop/web", "shop/cart")},
			[]string{"bulkhead mode shop/cart enforce", "bulkhead mode shop/web enforce"}},
		{"a removal loses", requests{mode("enforce", "shop/web")}, requests{mode("default", "shop/web")}, requests{mode("alert", "shop/web")},
			[]string{"bulkhead mode shop/web default"}},
		{"the mode of all removes it", requests{mode("alert", "shop/web")}, requests{mode("enforce", "shop/web")}, requests{mode("alert", "*")},
			[]string{"bulkhead mode shop/web enforce"}},
		{"the mode of all", nil, requests{mode("enforce", "*")}, requests{mode("alert", "*")}, []string{"bulkhead mode enforce --all"}},
		{"the winner is masked", nil, requests{mode("enforce", "shop/web")}, requests{mode("alert", "shop/web"), switchOn},
			[]string{"bulkhead mode shop/web enforce"}},
		{"the switch only covers a mode", nil, requests{mode("enforce", "shop/web")}, requests{switchOn}, nil},
		{"both use the switch", nil, requests{switchOn}, requests{switchOn}, nil},
		{"the mode of all ends the switch", nil, requests{switchOn}, requests{mode("enforce", "*")}, []string{"bulkhead mode learn --all"}},
		{"a lift loses", requests{switchOn}, requests{lift}, requests{switchOn}, []string{"bulkhead mode --lift"}},
	} {
		for _, partitioned := range []bool{true, false} {
			t.Run(fmt.Sprint(tt.name, "/partitioned=", partitioned), func(t *testing.T) {
				h := newHosts(t, 2)
				for i, list := range []requests{tt.common, tt.earlier, tt.later} {
					for _, r := range list {
						h.apply(i/2, r)
					}
					if i != 1 || !partitioned {
						h.heal()
					}
				}
				if partitioned {
					h.expect(nil, tt.advice...)
				} else {
					h.expect(nil)
				}
			})
		}
	}
}

func TestConcurrentShadows(t *testing.T) {
	shadow := func(ports string) api.ApplyRequest { return api.ApplyRequest{Files: cartPolicy(ports), Shadow: true} }
	ref := state.PolicyRef{Key: policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "cart"}, Shadow: true}
	for _, tt := range []struct {
		name           string
		earlier, later string
		merges         bool
	}{
		{"different calls", "{port: 80}, {port: 90}", "{port: 80}, {port: 91}", true},
		{"the same call", "{port: 90}", "{port: 80}, {port: 70, endPort: 85}", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHosts(t, 2)
			h.apply(0, shadow("{port: 80}"))
			h.heal()
			h.apply(0, shadow(tt.earlier))
			h.apply(1, shadow(tt.later))
			h.heal()

			if tt.merges {
				h.expect(nil)
			} else {
				change := h.nodes[0].Desired.Snapshot().Generation
				h.expect(nil, fmt.Sprint("bulkhead undo ", change))
				h.apply(0, api.ApplyRequest{Do: api.DoUndo, Change: change})
				h.heal()
			}
			for _, n := range h.nodes {
				text := n.Desired.Snapshot().Policies.ByRef[ref].Text
				if !strings.Contains(text, "90") || strings.Contains(text, "91") != tt.merges {
					t.Errorf("%s: got the shadow\n%s\nwant the earlier change, and the later one: %t", n.name, text, tt.merges)
				}
			}
		})
	}
}
