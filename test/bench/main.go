// Command bench measures what Bulkhead costs, as ratios against the same traffic without rules in
// the same run. `make bench` runs it; docs/reference/performance.md says how to read it.
//
// Method: one lab with a bridge holds pairs of workloads, one kind of rules on each. This process is
// both ends of all of them, pinned to one core, and takes turns: a round is every kind of traffic over
// every pair, one after another, the first pair rotating. A turn's figure is the CPU time (user and
// system) of the process per operation, which holds the kernel's work, since packets over a veth are
// processed in their sender's context. A ratio is that of the medians over the rounds, with the interval
// that bootstrapping gives it. Beside it stands what sampling the kernel says of the time in hooks.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// options say what is measured and how long.
type options struct {
	rounds, core int
	adds, pods   int
	restarts     int
	workloads    []int
	idle         time.Duration
	only         []string
	plot         string
	baseline     string
	kinds        regexp.Regexp // matches their names
	loads        string        // a part of their names; empty: all
	sizes        []int
}

func main() {
	o := options{}
	only := flag.String("only", "adds,changes,nodes,traffic,translated,rivals", "what to measure, of: adds, changes, nodes, traffic, translated, rivals")
	flag.IntVar(&o.rounds, "rounds", 40, "interleaved rounds")
	flag.IntVar(&o.adds, "adds", 100, "ADDs with and without the plugin")
	flag.IntVar(&o.pods, "pods", 100, "pods on the node meanwhile")
	flag.IntVar(&o.core, "core", runtime.NumCPU()-1, "the core to stay on")
	sizes := flag.String("sizes", "10,100,1000,10000,100000", "numbers of pairs for the rivals")
	workloads := flag.String("workloads", "10,100,200", "numbers of workloads of a node")
	flag.IntVar(&o.restarts, "restarts", 5, "of a node's daemon, with a holder and without")
	flag.DurationVar(&o.idle, "idle", 35*time.Second, "how long a node's daemon is left alone")
	flag.StringVar(&o.plot, "plot", "", "PNG of the rivals' curves")
	flag.TextVar(&o.kinds, "kinds", regexp.MustCompile(""), "only the rules whose name and number of pairs match this `expression`")
	flag.StringVar(&o.loads, "loads", "", "only the traffic whose name contains this")
	flag.StringVar(&o.baseline, "baseline", "", "only compare with the bulkheadd and bulkhead-cni in this `folder`")
	flag.Parse()
	o.only = strings.Split(*only, ",")
	for _, name := range o.only {
		if !slices.Contains([]string{"adds", "changes", "nodes", "traffic", "translated", "rivals"}, name) {
			fmt.Fprintf(os.Stderr, "bench: -only: %q: want adds, changes, nodes, traffic, translated or rivals\n", name)
			os.Exit(2)
		}
	}
	o.sizes, o.workloads = numbers("sizes", *sizes), numbers("workloads", *workloads)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// numbers reads a flag that lists some, and ends the program where it cannot.
func numbers(name, list string) (out []int) {
	for _, w := range strings.Split(list, ",") {
		n, err := strconv.Atoi(w)
		if err != nil || n < 1 {
			fmt.Fprintf(os.Stderr, "bench: -%s: %q: want numbers above zero\n", name, w)
			os.Exit(2)
		}
		out = append(out, n)
	}
	return out
}

func run(ctx context.Context, o options) error {
	if o.baseline != "" {
		return benchBaseline(ctx, o)
	}
	// ADDs first: they need both cores and programs of their own.
	for _, part := range []struct {
		name string
		run  func() error
	}{
		{"adds", func() error { return benchAdds(ctx, o.adds, o.pods) }},
		{"changes", func() error { return benchChanges(ctx, o) }},
		{"nodes", func() error { return benchNodes(ctx, o) }},
		{"traffic", func() error { return benchTraffic(ctx, o) }},
		{"translated", func() error { return benchTranslated(ctx, o) }},
		{"rivals", func() error { return benchRivals(ctx, o) }},
	} {
		if !slices.Contains(o.only, part.name) {
			continue
		}
		if err := part.run(); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
	}
	return nil
}
