package apirow

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestGroupWarnings(t *testing.T) {
	program := func(on string) string {
		return "interface eth0 is not guarded on the node: a BPF program on " + on + " takes its frames before the guard"
	}
	const alone = "n1: shop/c: interface net1 has no end on the host"
	s := api.Status{
		Warnings:       []string{"n1: shop/a: " + program("lxc1"), "no holder", "n2: shop/b: " + program("lxc2"), alone, "in other words", "no store"},
		WarningDetails: []api.Warning{{Text: "in other words", Workload: "shop/d", Reason: program("the host's end")}},
	}
	s.SetWarnings(GroupWarnings(WarningsOf(s.OfNode())))
	want := []string{"3 workloads, such as shop/a: " + program("the host's end"), "no holder", alone, "no store"}
	if !slices.Equal(s.Warnings, want) {
		t.Errorf("got %q, want %q", s.Warnings, want)
	}
}

func TestKindsOfOlderDaemons(t *testing.T) {
	for text, want := range map[string]string{
		"this kernel lacks the egress hook":                                  api.WarningKernel,
		"shop/a: interface net1 has no end on the host":                      api.WarningInterface,
		"2 workloads, such as shop/a: interface net1 has no end on the host": api.WarningInterface,
		"shop/a: interface eth0 belongs to a virtual machine":                api.WarningMachine,
		"no holder": "",
	} {
		if got := WarningsOf(api.NodeStatus{Warnings: []string{text}})[0].Kind; got != want {
			t.Errorf("%s: kind %q, want %q", text, got, want)
		}
	}
}
