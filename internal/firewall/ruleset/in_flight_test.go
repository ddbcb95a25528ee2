package ruleset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// schedule describes the transactions of a change by the elements that they add and delete, and the waits between them.
func schedule(have, want *Ruleset) string {
	var out []string
	var packets InFlight
	commit := func(changes []nft.Change) {
		if packets.Next(changes) {
			out = append(out, "wait")
		}
		var sets []string
		for _, c := range changes {
			if sign := map[nft.Op]string{nft.AddElements: "+", nft.DeleteElements: "-"}[c.Op]; sign != "" {
				sets = append(sets, sign+c.Name)
			}
		}
		if len(sets) > 0 {
			out = append(out, fmt.Sprint(sets))
		}
	}

	steps, _ := StepsTo(have, want)
	for _, step := range steps {
		p, _ := InPhases(Diff(have, step))
		p = p.Combined()
		for _, phase := range [][]nft.Change{p.More, p.Rules, p.Less} {
			first, rest := AdditionsFirst(phase)
			commit(first)
			commit(rest)
		}
		have = step
	}
	return strings.Join(out, " ")
}

func TestPacketsLeaveBeforeChangeTurns(t *testing.T) {
	const host, block, other, all = "10.0.0.1 ", "10.0.0.0/24 ", "10.1.0.0/24 ", "10.0.0.0/8"
	rules := func(allowed, denied string) *Ruleset { // with all blocks in sets
		return CompileGrouped(egressSpec(strings.Fields(allowed), strings.Fields(denied)))
	}
	inline := func(allowed, denied string) *Ruleset {
		return Compile(egressSpec(strings.Fields(allowed), strings.Fields(denied)))
	}
	for _, tt := range []struct {
		name       string
		have, want *Ruleset
		schedule   string
	}{
		{"first rules", &Ruleset{}, rules(block, host), "[+egress4_deny +egress4_nets]"},
		{"enforcement begins", Compile(Spec{Mode: policy.Learn}), rules(host, ""), "[+egress4]"},
		{"a pod is replaced", rules(host, ""), rules("10.0.0.2", ""), "[+egress4 -egress4]"},
		{"a block is revoked", rules(host+other, ""), rules(host, ""), "[-egress4_nets]"},
		{"a block is replaced", rules(block, ""), rules(other, ""), "[-egress4_nets +egress4_nets]"},
		{"a host leaves a block", rules(block, ""), rules(host, ""), "[+egress4] wait [-egress4_nets]"},
		{"a host leaves a block that is replaced", rules(block, ""), rules(host+other, ""), "[+egress4] wait [-egress4_nets +egress4_nets]"},
		{"a block arrives with a denial", rules("", "10.2.0.1"), rules(block, host+"10.2.0.1"), "[+egress4_deny] wait [+egress4_nets]"},
		{"a denial leaves a block", rules(all, block+"10.2.0.1"), rules(all, host+other+"10.2.0.1"),
			"[+egress4_deny +egress4_deny_nets] wait [-egress4_deny_nets]"},
		{"a denial joins a block", rules(all, host+other+"10.2.0.1"), rules(all, block+"10.2.0.1"),
			"[+egress4_deny_nets] wait [-egress4_deny -egress4_deny_nets]"},
		{"a denial needs other rules", rules(all, host), rules(all, block), "wait [+egress4_deny_nets]"},
		{"first inline block", &Ruleset{}, inline(block, ""), "[+inline_egress4]"},
		{"a pod is replaced beside an inline block", inline(host+other, ""), inline(other+"10.0.0.2", ""), "[+egress4 -egress4]"},
		{"an inline block is replaced", inline(block, ""), inline(other, ""),
			"[+egress4_nets] wait [-egress4_nets +egress4_nets] [+inline_egress4]"},
		{"a host leaves an inline block", inline(block, ""), inline(host, ""), "[+egress4_nets] wait [+egress4] wait [-egress4_nets]"},
		{"an inline block arrives with a denial", inline("", "10.2.0.1"), inline(block, host+"10.2.0.1"),
			"wait [+egress4_deny] wait [+egress4_nets] [+inline_egress4]"},
	} {
		if got := schedule(tt.have, tt.want); got != tt.schedule {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.schedule)
		}
	}
}
