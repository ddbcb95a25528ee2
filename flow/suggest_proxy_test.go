package flow

import (
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	proxyAddr = "10.1.0.11"
	proxyID   = "proxy:edge/proxy"
)

// proxied returns traffic in which edge/proxy calls one backend. labels are those of the backend.
func proxied(backend, labels string, published bool) *shopTraffic {
	h := sharedBy("shop")
	h.pod("edge/proxy-1", "app=proxy", proxyAddr)
	h.pod(backend, labels, "10.1.0.12")
	h.call(proxyAddr, "10.1.0.12", identity.TCP, 8080)
	if published {
		h.call("198.51.100.66", proxyAddr, identity.TCP, 443)
	}
	return h
}

func TestProxyIsRecognized(t *testing.T) {
	declared := Options{RouteParents: map[identity.Service][]string{{Namespace: "edge", Name: "proxy"}: {"IngressClass public"}}}
	for _, tt := range []struct {
		name    string
		traffic *shopTraffic
		options Options
		sign    string // empty: no question
	}{
		{"declared", proxied("edge/site-1", "app=site", false), declared, "routes of IngressClass public"},
		{"calls another namespace", proxied("blog/site-1", "app=site", true), Options{}, "calls blog/site"},
		{"calls another project", proxied("edge/site-1", "com.docker.compose.project=blog", true), Options{}, "of another application"},
		{"the front end of one application", proxied("edge/site-1", "app=site", true), Options{}, ""},
		{"no outside clients", proxied("blog/site-1", "app=site", false), Options{}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			questions := tt.traffic.propose(t, tt.options).Questions
			i := slices.IndexFunc(questions, func(q api.Question) bool { return q.ID == proxyID })
			if i < 0 != (tt.sign == "") || i >= 0 && !strings.Contains(questions[i].Text, tt.sign) {
				t.Errorf("questions: %+v; want the sign %q", questions, tt.sign)
			}
		})
	}
}

func TestProxyRole(t *testing.T) {
	h := proxied("edge/site-1", "app=site", false)
	for choice, reachesNew := range map[string]bool{"observed": false, "all": true} {
		first := h.propose(t, answer(proxyID+"="+choice))
		set := parse(t, first.YAML)
		if !h.allows(set, proxyAddr, "10.1.0.12", 8080) || h.allows(set, proxyAddr, strangerAddr, 9000) != reachesNew {
			t.Errorf("%s: want the present backend, and a new one: %v\n%s", choice, reachesNew, first.YAML)
		}
		if h.allows(set, proxyAddr, dbAddr, 5432) || h.allows(set, proxyAddr, "203.0.113.7", 443) {
			t.Errorf("%s: it reaches a server that does not admit it, or an outside address\n%s", choice, first.YAML)
		}
		if again := h.propose(t, Options{Active: set}); again.YAML != first.YAML {
			t.Errorf("%s: the answer is not remembered:\n%s", choice, again.YAML)
		}
	}
}
