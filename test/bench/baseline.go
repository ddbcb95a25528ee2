package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// pairPolicy isolates both directions of every pod, and allows the pods to call each other on the ports of the loads.
var pairPolicy = fmt.Sprintf(`---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: pair, namespace: bench}
spec:
  podSelector: {}
  ingress: [{from: [{podSelector: {}}], ports: %[1]s}]
  egress: [{to: [{podSelector: {}}], ports: %[1]s}]
`, fmt.Sprintf("[{port: %d}, {port: %d}, {port: %d}, {protocol: UDP, port: %d}]", connectPort, echoPort, sinkPort, datagramPort))

// benchBaseline compares the daemon and the plugin in a folder with the current ones. Each build has a node of its own
// with the same pods and policy, and they take turns.
func benchBaseline(ctx context.Context, o options) (err error) {
	old, err := baselineBin(o.baseline)
	if err != nil {
		return err
	}
	defer os.RemoveAll(old)
	var labs [2]*lab.Lab
	for i, bin := range []string{old, ""} {
		pods := manifests(make([]rules, max(2, o.pods/2)))
		if labs[i], err = lab.Up(ctx, lab.Options{Manifests: pods + pairPolicy, Bin: bin, NoListen: true}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, labs[i].Down()) }()
	}
	adds, err := alternateAdds(ctx, labs, o.adds)
	if err != nil {
		return err
	}
	traffic, err := alternateLoads(ctx, labs, o)
	if err != nil {
		return err
	}
	row([]string{"measurement", "baseline", "this checkout", "ratio of medians (95 % interval)"})
	rule(4)
	show := func(name, unit string, before, after []float64) {
		format := func(list []float64) string { return fmt.Sprintf("%.1f %s", median(list), unit) }
		row([]string{name, format(before), format(after), compare(after, before).String()})
	}
	show(fmt.Sprintf("ADD of a pod through the whole chain, %d pods on the node", len(labs[0].Pods)), "ms", adds[0], adds[1])
	for i, ld := range loads {
		if strings.Contains(ld.name, o.loads) {
			show("CPU: "+ld.name, "µs", traffic[i][0].cpu, traffic[i][1].cpu)
		}
	}
	return nil
}

// baselineBin returns a temporary folder with the programs of a baseline and the current lab and reference plugins.
func baselineBin(baseline string) (string, error) {
	current, err := lab.FindBin("")
	if err != nil {
		return "", err
	}
	if baseline, err = filepath.Abs(baseline); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "bulkhead-bench-")
	if err != nil {
		return "", err
	}
	for name, from := range map[string]string{"bulkheadd": baseline, "bulkhead-cni": baseline, "bulkhead-lab": current, "cni": current} {
		if err := os.Symlink(filepath.Join(from, name), filepath.Join(dir, name)); err != nil {
			return "", errors.Join(err, os.RemoveAll(dir))
		}
	}
	return dir, nil
}

// alternateAdds returns the wall times of n ADDs in each lab, in milliseconds.
func alternateAdds(ctx context.Context, labs [2]*lab.Lab, n int) (times [2][]float64, err error) {
	pod := podName("client", 1)
	for round := range n {
		for turn := range labs {
			i := (round + turn) % len(labs)
			if err := labs[i].Detach(ctx, pod); err != nil {
				return times, err
			}
			time.Sleep(addRest)
			start := time.Now()
			if err := labs[i].Attach(ctx, pod); err != nil {
				return times, err
			}
			times[i] = append(times[i], time.Since(start).Seconds()*1000)
		}
	}
	return times, nil
}

// alternateLoads measures the first pair of pods in each lab: [load][lab].
func alternateLoads(ctx context.Context, labs [2]*lab.Lab, o options) ([][]figure, error) {
	if err := pin(o.core); err != nil {
		return nil, err
	}
	var pairs []pair
	for i, name := range []string{"baseline", "this checkout"} {
		p, undo, err := lay(labs[i], 0, rules{name: name})
		defer undo()
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, p)
	}
	return measure(ctx, pairs, nil, o)
}
