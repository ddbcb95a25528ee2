// Command scale measures the daemon of one node in a large cluster, and prints the figures of docs/reference/performance.md.
//
// The daemon, its holder, the CNI plugin, the local pods and their packets are real. The rest of the cluster is
// objects in a simulated API server. Each case runs in network, mount and PID namespaces of its own, so nothing
// leaves the machine and nothing outlives the case.
//
// Usage: scale [-baseline FOLDER [-pairs N]] [CASE]...
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
)

type testCase struct {
	name string
	run  func()
}

var cases = []testCase{
	{"small", func() { measureSize(500, 30) }},
	{"full", func() { measureSize(500, 110) }},
	{"mesh", measureMesh},
	{"namespace", func() { measurePeers(sameNamespace, 50) }},
	{"prod", func() { measurePeers(prodNamespaces, 50) }},
	{"range", func() { measurePeers(prodRange, 50) }},
	{"all", func() { measurePeers(allNamespaces, 110) }},
	{"pod-ranges", measurePodRanges},
	{"group", measureGroup},
	{"large", measureLarge},
	{"generate", measureGenerate},
	{"starts", measureStarts},
	{"use", measureUse},
}

// namedCases run only if they are named.
var namedCases = []testCase{
	{"footprint", measureFootprint},
	{"blocks", measureBlocks},
	{"saturated", measureSaturated},
	{"age", measureAge},
	nodesCase("nodes-20", 20, 80, ordinary),
	nodesCase("nodes-100", 100, 400, ordinary),
	nodesCase("nodes-1000", 1000, 2000, ordinary),
	nodesCase("nodes-1000-elected", 1000, 2000, elected),
	nodesCase("nodes-1000-wide", 1000, 10_000, ordinary),
	nodesCase("nodes-5000", 5000, 10_000, ordinary),
	{"nodes-real", measureRealNodes},
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("scale: ")
	baseline := flag.String("baseline", "", "compare with the bulkheadd and bulkhead-cni in this `folder`")
	pairs := flag.Int("pairs", 3, "runs of each build in a comparison")
	flag.Parse()
	if isIsolated() {
		setUpIsolation()
		selectCases(flag.Args())[0].run()
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *baseline == "" {
		runEach(flag.Args(), "| measurement | result |\n|---|---|", func(name string) error {
			log.Printf("running %s", name)
			t := newTurn()
			t.take()
			_, err := runIsolated(ctx, name, "", os.Stdout, t)
			return err
		})
		return
	}
	names := flag.Args()
	if len(names) == 0 {
		names = comparableCases[:3]
	}
	if *pairs < 1 || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(comparableCases, name) }) {
		log.Fatalf("a comparison needs at least one pair, and cases of %v", comparableCases)
	}
	const header = "| measurement | baseline | this checkout | ratio of the means (95 % interval) |\n|---|---|---|---|"
	runEach(names, header, func(name string) error { return compareCase(ctx, name, must(filepath.Abs(*baseline)), *pairs) })
}

// runEach runs cases, and exits with an error afterwards if one failed.
func runEach(names []string, header string, run func(name string) error) {
	selected := selectCases(names)
	fmt.Println(header)
	failed := false
	for _, c := range selected {
		if err := run(c.name); err != nil {
			row("case "+c.name, "failed: %v", err)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

func selectCases(names []string) (out []testCase) {
	all := slices.Concat(cases, namedCases)
	for _, name := range names {
		i := slices.IndexFunc(all, func(c testCase) bool { return c.name == name })
		if i < 0 {
			var known []string
			for _, c := range all {
				known = append(known, c.name)
			}
			log.Fatalf("case %q: want one of %v", name, known)
		}
		out = append(out, all[i])
	}
	if out == nil {
		return cases
	}
	return out
}

func row(measurement, format string, args ...any) {
	fmt.Printf("| %s | %s |\n", measurement, fmt.Sprintf(format, args...))
}

// thousands formats a number below one million with a separator.
func thousands(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%d,%03d", n/1000, n%1000)
}

// check ends the case on an error. The kernel then removes its processes and namespaces.
func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
