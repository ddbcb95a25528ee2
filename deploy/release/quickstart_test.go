//go:build e2e

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// followQuickStart runs the console blocks of the Kubernetes quick start twice, and compares their output. The test
// cluster has busybox under another name, and its caller has installed the chart.
func followQuickStart(w *workstation) {
	page, err := os.ReadFile("../../docs/guides/quickstart-kubernetes.md")
	if err != nil {
		w.t.Fatal(err)
	}
	const file = "examples/quickstart/shop.yaml"
	sample, err := os.ReadFile("../../" + file)
	if err == nil {
		err = os.MkdirAll(filepath.Join(w.dir, filepath.Dir(file)), 0o755)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.write(file, strings.ReplaceAll(string(sample), "busybox:1.37", "localhost/pause:1"))
	blocks := regexp.MustCompile("(?s)```console\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) == 0 {
		w.t.Fatal("the quick start has no console block")
	}
	for range 2 {
		for _, block := range blocks {
			for _, step := range strings.Split("\n"+block[1], "\n$ ")[1:] {
				command, want, _ := strings.Cut(strings.TrimSuffix(step, "\n")+"\n", "\n")
				w.followStep(command, want)
			}
		}
	}
}

// repeatable matches the commands that change nothing. Their output lags, because nodes apply changes and share their
// records asynchronously.
var repeatable = regexp.MustCompile(`^kubectl (bulkhead (graph|alerts|explain|exposure)|-n sample exec) `)

// followStep runs a command of the quick start. One that changes something must work the first time.
func (w *workstation) followStep(command, want string) {
	w.t.Helper()
	pattern := outputPattern(want)
	code := 0
	switch {
	case strings.HasPrefix(command, "until "): // it may warn while the pods start
		w.run(command)
		return
	case repeatable.MatchString(command), strings.Contains(want, "3 of 3 services"): // the reader repeats protect
		w.awaitMatch(command, "\n"+want, pattern.MatchString)
		return
	case strings.Contains(want, "Plan: write"): // the reader repeats it until the services are ready
		w.await("kubectl bulkhead protect -n sample", "write 3 policies")
		code = 4
	}
	if out := w.exits(code, command); !pattern.MatchString(out) {
		w.t.Fatalf("$ %s\n%s\nwant\n%s", command, out, want)
	}
}

// outputPattern matches documented output, in which numbers and spacing may differ and a line "…" stands for any lines.
func outputPattern(want string) *regexp.Regexp {
	pattern := regexp.QuoteMeta(want)
	for _, r := range [][2]string{{`…\n`, `(?s:.*)`}, {`[0-9]+`, `[0-9]+`}, {` +`, ` +`}} {
		pattern = regexp.MustCompile(r[0]).ReplaceAllLiteralString(pattern, r[1])
	}
	return regexp.MustCompile(`\A` + pattern + `\z`)
}
