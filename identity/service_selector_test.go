//go:build !race

package identity

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// template is the pod template of a Deployment or a similar controller.
type template struct {
	name   string
	labels Labels
	want   string // the expected selector of its service
}

// deploy creates pods from templates, with the labels that a controller adds for a version.
func deploy(ix *Index, version string, list []template) {
	for i, t := range list {
		for n := range 2 {
			l := Labels{hash: "7d9f8c6b" + version}
			for k, v := range t.labels {
				l[k] = v
				if v == "VERSION" {
					l[k] = version
				}
			}
			pod := fmt.Sprintf("%s-7d9f8c6b%s-x2x4%s", t.name, version, string("kz"[n]))
			ix.Upsert(Workload{ID: t.name + version + pod, Namespace: "shop", Name: pod, Labels: l, Addrs: addrs(fmt.Sprintf("10.%s.%d.%d", version, i, n+1)), Source: SourceCNI, Since: ix.now()})
		}
	}
}

// The selector of each service matches its pods of the current and the next version and no others,
// even while none of its pods runs.
func TestSelectorOf(t *testing.T) {
	for name, list := range map[string][]template{
		"a name each": {{"web", Labels{"app": "web", "tier": "front"}, "app=web"}, {"db", Labels{"app": "db"}, "app=db"}},
		"parts of a chart": {
			{"shop-web", Labels{app: "shop", instance: "shop", component: "web", version: "VERSION"}, "app.kubernetes.io/component=web,app.kubernetes.io/instance=shop,app.kubernetes.io/name=shop"},
			{"shop-db", Labels{app: "shop", instance: "shop", component: "db", version: "VERSION"}, "app.kubernetes.io/component=db,app.kubernetes.io/instance=shop,app.kubernetes.io/name=shop"},
		},
		"two releases": {
			{"blue-nginx", Labels{app: "nginx", instance: "blue"}, "app.kubernetes.io/instance=blue,app.kubernetes.io/name=nginx"},
			{"green-nginx", Labels{app: "nginx", instance: "green"}, "app.kubernetes.io/instance=green,app.kubernetes.io/name=nginx"},
		},
		"versions side by side": {
			{"reviews-v1", Labels{"app": "reviews", "version": "v1"}, "app=reviews,version=v1"},
			{"reviews-v2", Labels{"app": "reviews", "version": "v2"}, "app=reviews,version=v2"},
		},
		"a part without a label of its own": {
			{"cart", Labels{"app": "cart"}, "app=cart,!track"},
			{"cart-canary", Labels{"app": "cart", "track": "canary"}, "app=cart,track=canary"},
		},
		"any label": {
			{"front", Labels{"color": "red", "team": "a"}, "color=red"},
			{"back", Labels{"color": "blue", "team": "a"}, "color=blue"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			ix := NewIndex("n1")
			check := func(when string) {
				t.Helper()
				for _, x := range list {
					sel, exact := ix.View().SelectorOf(Service{"shop", x.name}, nil)
					if got := selectorText(t, sel); got != x.want || !exact {
						t.Errorf("%s: %s: got %s, exact %v, want %s", when, x.name, got, exact, x.want)
					}
				}
			}
			deploy(ix, "2", list)
			check("first version")
			deploy(ix, "4", list)
			check("both versions")
			for _, w := range ix.View().Workloads {
				ix.Withdraw(w.ID, SourceCNI)
			}
			check("no pod")
			again := NewIndex("n1")
			changed, _ := ix.Changed()
			again.Remember(changed)
			ix = again
			check("after a restart")
			deploy(ix, "5", list[:1])
			check("one of them runs")
		})
	}
}

// If two running services have the same labels, no selector is exact.
func TestSelectorOfTwins(t *testing.T) {
	ix := NewIndex("n1")
	deploy(ix, "2", []template{{name: "one", labels: Labels{"team": "a"}}, {name: "two", labels: Labels{"team": "a"}}})
	if sel, exact := ix.View().SelectorOf(Service{"shop", "one"}, nil); exact || selectorText(t, sel) != "team=a" {
		t.Errorf("got %s, exact %v, want what they share", selectorText(t, sel), exact)
	}
	for _, w := range ix.View().Workloads {
		if w.Service.Name == "two" {
			ix.Withdraw(w.ID, SourceCNI)
		}
	}
	if sel, exact := ix.View().SelectorOf(Service{"shop", "one"}, nil); !exact || selectorText(t, sel) != "team=a" {
		t.Errorf("got %s, exact %v: one that is gone stands in the way", selectorText(t, sel), exact)
	}
	if sel, exact := ix.View().SelectorOf(Service{"shop", "never"}, nil); exact {
		t.Errorf("an unknown service is selected by %s", selectorText(t, sel))
	}
}

// TestSelectorsHold checks on random clusters that an exact selector matches precisely the pods of
// its service.
func TestSelectorsHold(t *testing.T) {
	r := newRand(t)
	exact := 0
	for range 300 {
		ix := NewIndex("n1")
		var list []template
		for i := range 2 + r.IntN(6) {
			l := Labels{}
			for _, k := range []string{"app", app, component, instance, "tier", "version", "track"} {
				if r.IntN(2) == 0 {
					l[k] = []string{"a", "b", "VERSION"}[r.IntN(3)]
				}
			}
			list = append(list, template{name: fmt.Sprintf("svc%d", i), labels: l})
		}
		deploy(ix, "2", list)
		deploy(ix, "4", list)
		for _, x := range list {
			s := Service{"shop", x.name}
			sel, ok := ix.View().SelectorOf(s, nil)
			if !ok {
				continue
			}
			exact++
			match, err := metav1.LabelSelectorAsSelector(&sel)
			if err != nil {
				t.Fatal(err)
			}
			for _, w := range ix.View().Workloads {
				if match.Matches(labels.Set(w.Labels)) != (w.Service == s) {
					t.Fatalf("%v: %s of %s selects %s %v: %v", list, match, s, w.Name, w.Labels, w.Service != s)
				}
			}
		}
	}
	if exact == 0 {
		t.Error("no selector is exact")
	}
}

// At the limit, the services that ended first are forgotten, and running ones never are.
func TestMemoryIsBounded(t *testing.T) {
	ix := NewIndex("n1")
	at := time.Unix(1_800_000_000, 0)
	ix.now = func() time.Time { at = at.Add(time.Second); return at }
	ix.Upsert(Workload{ID: "first", Namespace: "shop", Name: "first", Addrs: addrs("10.0.0.1"), Source: SourceCNI})
	for i := range maxRemembered + 10 {
		w := Workload{ID: "x", Namespace: "shop", Name: fmt.Sprintf("svc%dz", i), Source: SourceCNI}
		ix.Upsert(w)
	}
	v := ix.View()
	if v.Remembered(Service{"shop", "first"}) == nil || v.Remembered(Service{"shop", fmt.Sprintf("svc%dz", maxRemembered)}) == nil {
		t.Error("a service that runs, or the latest, is forgotten")
	}
	if v.Remembered(Service{"shop", "svc0z"}) != nil || ix.registry.size > maxRemembered {
		t.Errorf("%d services are remembered, bound %d", ix.registry.size, maxRemembered)
	}
	changed, forgotten := ix.Changed()
	if len(changed) != ix.registry.size || len(forgotten) == 0 {
		t.Errorf("%d changed and %d forgotten are to be stored, of %d", len(changed), len(forgotten), ix.registry.size)
	}
}
