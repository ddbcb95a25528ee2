package apirow

import (
	"slices"
	"testing"
)

func TestGroupWarnings(t *testing.T) {
	program := func(on string) string {
		return "interface eth0 is not guarded on the node: a BPF program on " + on + " takes its frames before the guard"
	}
	const alone = "n1: shop/c: interface net1 has no end on the host"
	got := GroupWarnings([]string{"n1: shop/a: " + program("lxc1"), "no holder", "n2: shop/b: " + program("lxc2"), alone, "shop/d: " + program("lxc3")})
	if want := []string{"3 workloads, such as shop/a: " + program("the host's end"), "no holder", alone}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
