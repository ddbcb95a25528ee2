package desired

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

const cartPolicy = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata:
  name: cart
  namespace: shop
spec:
  podSelector: {}
  ingress: []
`

// What a replicated key may hold, by who signed it and by what the node asks for.
func TestCheckRecord(t *testing.T) {
	team, other := fixture.NewSigner(1), fixture.NewSigner(2)
	cart := gossip.ID{Class: ClassPolicy, Key: "Policy/shop/cart"}
	shadow := gossip.ID{Class: ClassPolicy, Key: "Policy/shop/cart/shadow"}
	mode := gossip.ID{Class: ClassMode, Key: "shop/cart"}
	all := gossip.ID{Class: ClassMode, Key: AllServices}
	enforce := sign.Order{Kind: sign.KindMode, Namespace: "shop", Name: "cart", Mode: "enforce"}
	removal := sign.Order{Kind: sign.KindRemoval, Of: "Policy", Namespace: "shop", Name: "cart"}
	forged := strings.Replace(team.At(t, 1, cartPolicy), "ingress: []", "ingress: [{}]", 1)
	elsewhere := strings.Replace(cartPolicy, "  name: cart\n", "  name: cart\n  annotations: {bulkhead.dev/cluster: other}\n", 1)
	asShadow := strings.Replace(cartPolicy, "spec:\n", "spec:\n  mode: shadow\n", 1)
	hour := func(n int) uint64 { return uint64(time.Date(2026, 1, 1, n, 0, 0, 0, time.UTC).UnixMilli()) }
	const no = ^uint64(0)
	for _, c := range []struct {
		name  string
		id    gossip.ID
		value string // "": deleted
		// The rank that it has, or no: refused.
		accept, alert, refuse uint64
	}{
		{"signed", cart, team.At(t, 3, cartPolicy), 0, hour(3), hour(3)},
		{"unsigned", cart, cartPolicy, 0, 0, no},
		{"another's signature", cart, other.At(t, 3, cartPolicy), 0, 0, no},
		{"changed since", cart, forged, 0, no, no},
		{"for another cluster", cart, team.At(t, 3, elsewhere), 0, no, no},
		{"deleted", cart, "", 0, 0, no},
		{"signed removal", cart, team.Order(t, 4, removal), 0, hour(4), hour(4)},
		{"removal of another", cart, team.Order(t, 4, sign.Order{Kind: sign.KindRemoval, Of: "Policy", Namespace: "shop", Name: "web"}), no, no, no},
		{"a mode where a policy is", cart, team.Order(t, 4, enforce), no, no, no},
		{"another policy's document", cart, team.At(t, 3, strings.Replace(cartPolicy, "name: cart", "name: web", 1)), no, no, no},
		{"of another namespace", cart, team.At(t, 3, strings.Replace(cartPolicy, "shop", "bank", 1)), no, no, no},
		{"a shadow that is to take force", cart, team.At(t, 3, asShadow), no, no, no},
		{"no document", cart, "kind: [", 0, no, no},
		{"a shadow, unsigned", shadow, asShadow, 0, 0, 0},
		{"no slot", gossip.ID{Class: ClassPolicy, Key: "cart"}, cartPolicy, no, no, no},

		{"signed mode", mode, team.Order(t, 5, enforce), 0, hour(5), hour(5)},
		{"mode of all", all, team.Order(t, 5, sign.Order{Kind: sign.KindMode, Name: AllServices, Mode: "learn"}), 0, hour(5), hour(5)},
		{"signed mode with the comment of a mask", mode, maskPrefix + "0: learn\n" + team.Order(t, 5, enforce), 0, 0, no},
		{"signed mode with the comment of a lifted mask", mode, liftedPrefix + team.Order(t, 5, enforce), 0, 0, no},
		{"unsigned mode", mode, "learn", 0, 0, no},
		{"mode taken back", mode, "", 0, 0, no},
		{"another service's mode", mode, team.Order(t, 5, sign.Order{Kind: sign.KindMode, Namespace: "shop", Name: "web", Mode: "learn"}), no, no, no},
		{"no mode", mode, "off", no, no, no},
		{"no service", gossip.ID{Class: ClassMode, Key: "cart"}, "learn", no, no, no},
		{"something of a later version", gossip.ID{Class: "later", Key: "x"}, "x", 0, 0, 0},
	} {
		for unsigned, want := range map[string]uint64{config.UnsignedAccept: c.accept, config.UnsignedAlert: c.alert, config.UnsignedRefuse: c.refuse} {
			reported := 0
			conf := &config.Cluster{Name: "test", Unsigned: unsigned, Trust: []config.PublicKey{team.Public()}}
			if unsigned == config.UnsignedAccept {
				conf.Trust = nil
			}
			s := newSigning(conf, func(string) { reported++ })
			rec := gossip.Record{Class: c.id.Class, Key: c.id.Key, Value: []byte(c.value)}
			if c.value == "" {
				rec.Value = nil
			}
			rank, err := s.CheckRecord(rec)
			if err != nil {
				rank = no
			}
			if rank != want {
				t.Errorf("%s, unsigned: %s: rank %d, want %d (%v)", c.name, unsigned, rank, want, err)
			}
			if asks := unsigned == config.UnsignedAlert && want == 0 && c.id != shadow && c.id.Class != "later"; (reported > 0) != asks {
				t.Errorf("%s, unsigned: %s: reported %d times", c.name, unsigned, reported)
			}
		}
	}
}

// A node on its own asks for no signatures.
func TestAloneNothingIsSigned(t *testing.T) {
	s := newSigning(nil, nil)
	if rank, err := s.CheckPolicy(store.PolicyRef{Key: policy.Key{Kind: "Policy", Namespace: "shop", Name: "cart"}}, []byte(cartPolicy)); rank != 0 || err != nil {
		t.Error(rank, err)
	}
	if s.Hash() != nil || s.Verifies() || s.refuses() {
		t.Errorf("without keys: hash %x, asks for signatures %v, refuses %v; want none", s.Hash(), s.Verifies(), s.refuses())
	}
}

// Orders are taken out of files; what is left keeps its lines, for messages.
func TestTakeOrders(t *testing.T) {
	mode := string(sign.Order{Kind: sign.KindMode, Namespace: "shop", Name: "cart", Mode: "enforce"}.Text())
	removal := string(sign.Order{Kind: sign.KindRemoval, Of: "Policy", Namespace: "shop", Name: "web"}.Text())
	in := []api.File{{Name: "a.yaml", Data: mode + "---\n" + cartPolicy + "---\n" + removal}}
	rest, orders, err := extractOrders(in)
	if err != nil || len(orders) != 2 || orders[0].Mode != "enforce" || orders[1].Name != "web" {
		t.Fatal(orders, err)
	}
	list, err := policy.Parse(rest[0].Name, []byte(rest[0].Data))
	if err != nil || len(list) != 1 || list[0].Source != fmt.Sprintf("a.yaml:%d", strings.Count(mode, "\n")+2) {
		t.Errorf("%v, %v", list, err)
	}
	if _, _, err := extractOrders([]api.File{{Name: "b.yaml", Data: strings.Replace(mode, "enforce", "off", 1)}}); err == nil || !strings.HasPrefix(err.Error(), "b.yaml: Mode: spec.mode") {
		t.Error(err)
	}
}
