package impact

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
)

func TestGainThatThePeerDenies(t *testing.T) {
	ix := identity.NewIndex("n1")
	db := modeltest.Workload("shop/db")
	db.Addrs = []netip.Addr{netip.MustParseAddr("10.9.9.9")}
	ix.Upsert(db)
	ix.Upsert(modeltest.Workload("shop/web"))

	const header = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %[1]s, namespace: shop}\n" +
		"spec: {podSelector: {matchLabels: {app: %[1]s}}, %[2]s}\n---\n"
	const toDB = "egress: [{to: [{podSelector: {matchLabels: {app: db}}}], ports: [{port: 80}, {port: 81}]}]"
	for ingress, want := range map[string]string{
		"":                      "the policies of shop/db still deny them",
		"{ports: [{port: 80}]}": "the policies of shop/db still deny some of them",
		"{}":                    "",
	} {
		server := fmt.Sprintf(header, "db", "policyTypes: [Ingress], ingress: ["+ingress+"]")
		before := modeltest.Set(t, server+fmt.Sprintf(header, "web", "policyTypes: [Egress]"))
		after := modeltest.Set(t, server+fmt.Sprintf(header, "web", "policyTypes: [Egress], "+toDB))
		if got := Between(ix.View(), before, after, nil, time.Now()).Changes; len(got) != 1 || got[0].DeniedByPeer != want {
			t.Errorf("ingress [%s]: got %+v, want one gain with %q", ingress, got, want)
		}
	}
}

func TestGainOfWidePeer(t *testing.T) {
	const spec = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %[1]s, namespace: shop}\n" +
		"spec: {podSelector: {matchLabels: {app: %[1]s}}, policyTypes: [Ingress, Egress], egress: [%[2]s], ingress: [%[3]s]}\n---\n"
	const inShop, anywhere = "{to: [{podSelector: {}}], ports: [{port: 80}]}", "{to: [{namespaceSelector: {}}], ports: [{port: 80}]}"
	for name, tt := range map[string]struct {
		egress, dbAdmits string
		others           int
		othersAdmit      bool // by a policy
		dbAddr           string
		dbEnds           bool
		closesShop       bool
		isDual           bool // the client
		want             string
	}{
		"its only service denies": {egress: inShop, want: "the policies of shop/db still deny them"},
		"one of several denies":   {egress: anywhere, others: 2, want: "the policies of shop/db still deny some of them"},
		"all allow":               {egress: anywhere, dbAdmits: "{}", others: 2},
		"many have no policy":     {egress: anywhere, dbAdmits: "{}", others: maxExamined},
		"too many to examine": {egress: anywhere, dbAdmits: "{}", others: maxExamined, othersAdmit: true,
			want: "the policies at the other end may still deny some of them"},
		"the denier has gone":     {egress: anywhere, others: 2, dbEnds: true},
		"only future pods remain": {egress: inShop, dbEnds: true, closesShop: true, want: "the policies of every pod of shop still deny them"},
		"it lacks one family":     {egress: "{to: [{namespaceSelector: {}}]}", dbAdmits: "{}", isDual: true},
		"it has another family":   {egress: anywhere, others: 2, dbAddr: "fd00::1"},
		"the denier is excepted":  {egress: "{action: Deny, to: [{podSelector: {matchLabels: {app: db}}}]}, " + anywhere, others: 2},
	} {
		ix := identity.NewIndex("n1")
		services := []string{"shop/db", "shop/web"}
		for i := range tt.others {
			services = append(services, fmt.Sprint("blog/s", i))
		}
		for i, service := range services {
			w := modeltest.Workload(service)
			w.Addrs = []netip.Addr{netip.AddrFrom4([4]byte{10, 9, 9, byte(i + 1)})}
			if i == 0 && tt.dbAddr != "" {
				w.Addrs[0] = netip.MustParseAddr(tt.dbAddr)
			}
			if i == 1 && tt.isDual {
				w.Addrs = append(w.Addrs, netip.MustParseAddr("fd00::2"))
			}
			ix.Upsert(w)
		}
		if tt.dbEnds {
			ix.Withdraw("shop/db", identity.SourceCNI)
		}

		db := fmt.Sprintf(spec, "db", "", tt.dbAdmits)
		if tt.closesShop {
			db += "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: all, namespace: shop}, spec: {podSelector: {}}}\n---\n"
		}
		if tt.othersAdmit {
			db += "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: all, namespace: blog}, spec: {podSelector: {}, ingress: [{}]}}\n---\n"
		}
		before, after := modeltest.Set(t, db+fmt.Sprintf(spec, "web", "", "")), modeltest.Set(t, db+fmt.Sprintf(spec, "web", tt.egress, ""))
		if got := Between(ix.View(), before, after, nil, time.Now().AddDate(1, 0, 0)).Changes; len(got) != 1 || got[0].DeniedByPeer != tt.want {
			t.Errorf("%s: got %+v, want one gain with %q", name, got, tt.want)
		}
	}
}

func TestGainThatOnlyAModeLetsPass(t *testing.T) {
	const egress = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: old, namespace: shop}
spec: {podSelector: {matchLabels: {app: old}}, policyTypes: [Egress], egress: [%s]}`
	const toCart = "{to: [{podSelector: {matchLabels: {app: cart}}}]}"
	s := shopState(t, api.ApplyRequest{Files: append(cartAdmits("web"), api.File{Name: "old.yaml", Data: fmt.Sprintf(egress, "")})})
	plan := planOf(t, s, api.ApplyRequest{Files: []api.File{{Name: "old.yaml", Data: fmt.Sprintf(egress, toCart)}}})

	const want = "the policies of shop/cart still deny them, but mode learn lets them pass"
	if got := Permissions(plan, s.View).Changes; len(got) != 1 || got[0].DeniedByPeer != want {
		t.Errorf("got %+v, want one gain with %q", got, want)
	}
}
