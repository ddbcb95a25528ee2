package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// benchChanges measures what a ruleset and a change of it cost, guard included, and what they hold in the
// kernel: a new namespace with 10,000 pairs, one peer more or less, a restart with nothing changed, and
// 100,000 pairs.
func benchChanges(ctx context.Context, o options) (err error) {
	l, err := lab.Up(ctx, lab.Options{Manifests: manifests([]rules{{name: ours}}), NoBulkhead: true, NoListen: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Down()) }()
	pod, err := l.Pod(podName("client", 0))
	if err != nil {
		return err
	}
	e := end{node: l.Nodes[0].Path(), path: pod.Path(), peer: netip.MustParseAddr("198.51.100.2"), router: firstOf(pod.Addrs[0])}
	if e.ifc, err = eth0(e.node, pod); err != nil {
		return err
	}
	fmt.Println("\n| change, guard included | median | 99th percentile | CPU, median |")
	rule(4)
	for _, part := range []func(end) error{benchFresh, benchPeer, benchRestart, kernelMemory} {
		if err := part(e); err != nil {
			return err
		}
	}
	return nil
}

// manyPairs is how many pairs there are, half of them in each direction.
const manyPairs = 10_000

// benchFresh puts rules into a namespace that has none.
func benchFresh(e end) error {
	fresh := took{}
	for range 20 {
		ns, err := open(e)
		if err != nil {
			return err
		}
		err = fresh.time(func() error { _, err := ns.Apply(firewall.Compile(oursSpec(e, manyPairs/2, true))); return err })
		if err = errors.Join(err, ns.Remove()); err != nil {
			return err
		}
	}
	fresh.print("10,000 pairs into a new namespace")
	return nil
}

// benchPeer lets one peer, which may be asked over TCP, come and go, and leaves the active rules.
func benchPeer(e end) error {
	ns, err := open(e)
	if err != nil {
		return err
	}
	with := oursSpec(e, manyPairs/2, true)
	without := with
	out := with.Sides.Egress.Entries
	without.Sides.Egress.Entries = out.With(out.Slice()[manyPairs/6].Peer.Addr())
	compile, comes, goes := took{}, took{}, took{}
	for i := range 401 {
		spec, change := with, &comes
		switch {
		case i == 0:
			change = &took{} // all of them come
		case i%2 == 1:
			spec, change = without, &goes
		}
		var rs *firewall.Ruleset
		if err := compile.time(func() error { rs = firewall.Compile(spec); return nil }); err != nil {
			return err
		}
		if err := change.time(func() error { _, err := ns.Apply(rs); return err }); err != nil {
			return err
		}
	}
	compile.print("one peer of 10,000: ruleset worked out")
	comes.print("one peer of 10,000 comes: difference found and applied")
	goes.print("one peer of 10,000 goes: the same, and what is left of its connections looked for")
	return ns.Close()
}

// benchRestart adopts the active rules and removes them.
func benchRestart(e end) error {
	want := firewall.Compile(oursSpec(e, manyPairs/2, true))
	restart := took{}
	for range 20 {
		written := 0
		err := restart.time(func() error {
			ns, err := open(e)
			if err != nil {
				return err
			}
			written, err = ns.Apply(want)
			return errors.Join(err, ns.Close())
		})
		if err != nil {
			return err
		}
		if written != 0 {
			return fmt.Errorf("restart with nothing changed wrote %d changes", written)
		}
	}
	restart.print("restart of 10,000 pairs, nothing changed, nothing written")
	ns, err := open(e)
	if err != nil {
		return err
	}
	return ns.Remove()
}

func open(e end) (*firewall.Namespace, error) {
	return firewall.Open(firewall.Config{NetNS: e.path, Node: e.node, Interfaces: []firewall.Interface{e.ifc}})
}

// kernelMemory measures the kernel memory of a pair as the growth of slabs and pages.
func kernelMemory(e end) error {
	const pairs = 100_000
	var held []float64
	for range 5 {
		ns, err := open(e)
		if err != nil {
			return err
		}
		before, err := kernelHeld()
		if err != nil {
			return errors.Join(err, ns.Remove())
		}
		spec := oursSpec(e, pairs, true)
		spec.Sides.Ingress.Entries = policy.List{}
		_, err = ns.Apply(firewall.Compile(spec))
		if err == nil {
			time.Sleep(2 * time.Second) // what the transaction needed is freed
			var after float64
			after, err = kernelHeld()
			held = append(held, (after-before)/pairs)
		}
		if err = errors.Join(err, ns.Remove()); err != nil {
			return err
		}
		time.Sleep(time.Second) // freed after all RCU readers have finished
	}
	fmt.Printf("\nKernel memory of a pair, each with a peer of its own, guard included: %.0f bytes (median of %d)\n", median(held), len(held))
	return nil
}

// kernelHeld is the kernel's memory that cannot be reclaimed, in bytes.
func kernelHeld() (float64, error) {
	return kilobytes("/proc/meminfo", "SUnreclaim:", "VmallocUsed:")
}

// took collects wall and CPU times in ms.
type took struct{ wall, cpu []float64 }

func (t *took) time(do func() error) error {
	before, err := cpu()
	if err != nil {
		return err
	}
	start := time.Now()
	if err := do(); err != nil {
		return err
	}
	wall := time.Since(start)
	after, err := cpu()
	t.wall = append(t.wall, wall.Seconds()*1000)
	t.cpu = append(t.cpu, (after-before).Seconds()*1000)
	return err
}

func (t *took) print(what string) {
	s := slices.Clone(t.wall)
	slices.Sort(s)
	row([]string{what, fmt.Sprintf("%.2f ms", quantile(s, 0.5)), fmt.Sprintf("%.2f ms", quantile(s, 0.99)), fmt.Sprintf("%.2f ms", median(t.cpu))})
}
