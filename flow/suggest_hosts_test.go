package flow

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const hostsID = "hosts:shop/db:TCP/443"

// calling returns traffic in which shop/db calls n names.
func calling(format string, n int) *shopTraffic {
	h := sharedBy()
	for i, name := range addresses(format, n) {
		h.callName(dbAddr, name, fmt.Sprintf("198.51.100.%d", i+1), 443)
	}
	return h
}

func TestHostsQuestion(t *testing.T) {
	for _, tt := range []struct {
		format string
		names  int
		want   string // the choices, and whether an answer is required
	}{
		{"t%d.partner.example", 7, ""},
		{"t%d.eu.partner.example", 64, "[observed *.eu.partner.example public] false"},
		{"t%d.partner.example", 65, "[observed *.partner.example public] true"},
		{"mx.t%d.partner.example", 200, "[observed *.partner.example public] true"},
		{"mx.domain%d.example", 39, "[observed public] true"},
		{"shop%d.co.uk", 10, "[observed public] false"},
		{"bucket%d.s3.amazonaws.com", 10, "[observed public] false"},
	} {
		got := ""
		for _, q := range calling(tt.format, tt.names).propose(t, answer()).Questions {
			got += fmt.Sprint(proposal.ChoiceNames(q), q.Required)
		}
		if got != tt.want {
			t.Errorf("%d of %s: got %q, want %q", tt.names, tt.format, got, tt.want)
		}
	}
}

func TestHostsAnswers(t *testing.T) {
	const recorded = "t1.partner.example t70.partner.example"
	hosts := strings.Fields(recorded + " new.partner.example other.example 10.200.0.5 100.64.0.1 " + strangerAddr)
	h := calling("t%d.partner.example", 70)
	for choice, want := range map[string]string{
		"observed":          recorded,
		"*.example":         recorded, // not a valid choice
		"*.partner.example": recorded + " new.partner.example",
		"public":            recorded + " new.partner.example other.example",
	} {
		p := h.propose(t, answer(hostsID+"="+choice))
		set := parse(t, p.YAML)
		got := filter(hosts, func(host string) bool {
			a, err := netip.ParseAddr(host)
			if err != nil {
				a = anyVisitor
			}
			c := policy.Connection{Client: h.view.Peer(netip.MustParseAddr(dbAddr)), Server: h.view.Peer(a),
				Protocol: identity.TCP, Port: 443, Names: []string{host}}
			return set.Evaluate(h.view, c).Verdict == policy.Allow
		})
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: got %v allowed, want %s", choice, got, want)
		}
		if again := h.propose(t, Options{Active: set}); again.YAML != p.YAML {
			t.Errorf("%s: generated again, got:\n%s\nwant:\n%s", choice, again.YAML, p.YAML)
		}
		back := h.propose(t, Options{Active: set, Answers: map[string]string{hostsID: "observed"}})
		wantText(t, back.YAML, map[string]bool{"*.partner": false, "0.0.0.0/0": false, "t70.partner": true})
	}
}

func TestWildcardAnswerDoesNotSpread(t *testing.T) {
	h := calling("t%d.partner.example", 10)
	active := parse(t, h.propose(t, answer(hostsID+"=*.partner.example")).YAML)
	for i, name := range addresses("t%d.other.example", 10) {
		h.callName(dbAddr, name, fmt.Sprintf("10.200.0.%d", i+1), 443)
	}
	wantText(t, h.propose(t, Options{Active: active}).YAML, map[string]bool{"*.partner": true, "*.other": false, "t1.other": true})
	wantText(t, h.propose(t, answer(hostsID+"=public")).YAML, map[string]bool{"t1.partner": false, "t1.other": true})
}
