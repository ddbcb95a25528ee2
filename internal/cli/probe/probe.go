// Package probe verifies an installation in Kubernetes with real packets, for "kubectl bulkhead doctor --probe".
//
// [Run] starts a server and clients from Bulkhead's image in a temporary namespace. It tries each path between them
// without enforcement, then allowed, then denied, and compares the results with the daemon's explanations. The pods run
// [Serve] and [Dial].
package probe

import (
	"context"
	"errors"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// A change of Services, policies or the mode takes time to reach all nodes, so paths with an unexpected result are retried.
// The probe gives up once settleTimeout has passed and it has made settleRounds rounds, which may take longer on a busy cluster.
const (
	settleTimeout = 12 * time.Second
	settleRounds  = 6
)

// ExitBlocked is the exit code of the agent if a call fails.
const ExitBlocked = 3

// Cluster is the Kubernetes API.
type Cluster interface {
	Do(ctx context.Context, r restclient.Request, out any) error
	// Exec runs a command in a container and returns its output.
	Exec(ctx context.Context, namespace, pod, container string, command ...string) ([]byte, error)
	// Installation returns the daemons' image and some of their nodes, at least one.
	Installation(ctx context.Context) (image Image, nodes []string, err error)
	// DaemonOn reports whether a daemon runs on a node, and whether its pod is ready.
	DaemonOn(ctx context.Context, node string) (runs, ready bool, err error)
}

// Daemon is the API of any daemon of the cluster.
type Daemon interface {
	Explain(context.Context, api.ExplainRequest) (api.Explanation, error)
	ForgetEdges(context.Context, api.ForgetRequest) (api.ForgetResult, error)
}

// Options configure a probe.
type Options struct {
	Cluster  Cluster
	Daemon   Daemon
	Nodes    []string          // the first one gets the server; default: two that run a daemon
	Progress func(step string) // is called before each step
	Warn     func(format string, args ...any)
}

// Run probes the cluster and removes its namespace, even if ctx ends. A faulty installation is a result, not an
// error. The report is nil if the probe could not finish.
func Run(ctx context.Context, o Options) (report *Report, err error) {
	d := &deployment{Options: o}
	if err := d.locate(ctx); err != nil {
		return nil, err
	}
	if err := d.createNamespace(ctx); err != nil {
		return nil, err
	}
	defer func() {
		if ctx.Err() != nil { // a second interrupt would leave the namespace behind
			o.Warn("interrupted; removing namespace %s", d.namespace)
		}
		o.Progress("removing namespace " + d.namespace)
		err = errors.Join(err, d.remove(ctx))
	}()
	o.Progress("starting pods in namespace " + d.namespace)
	report = &Report{Image: d.image.Name, Paths: []Path{}, Findings: []Finding{}}
	for _, n := range d.nodes {
		report.Nodes = append(report.Nodes, n.name)
	}
	err = d.start(ctx)
	if err == nil {
		err = d.tryPhases(ctx, report)
	}
	if stuck, ok := errors.AsType[*startError](err); ok {
		report.add(startFinding(stuck), "")
	} else if err != nil {
		return nil, err
	}
	report.Omitted = d.omitted
	return report, nil
}

// pathTest is one path in one phase.
type pathTest struct {
	*path
	row       int // the index in Report.Paths
	phase     phase
	failure   string // the error of the call; empty if it passed
	explained api.Explanation
	unknown   error // why there is no explanation
}

func (t *pathTest) passed() bool { return t.failure == "" }

func (t *pathTest) explainedAsPassing() bool { return t.explained.Verdict != "deny" }

// settled reports whether the packets and the explanation are as expected. In the control phase, only the
// packets count.
func (t *pathTest) settled() bool {
	if t.phase == control {
		return t.passed()
	}
	expected := t.passes(t.phase)
	explainedAsExpected := t.unknown == nil && t.enforced() && t.explainedAsPassing() == expected
	return t.passed() == expected && explainedAsExpected
}

// enforced reports whether the daemon has the pods of the explanation in enforce mode.
func (t *pathTest) enforced() bool {
	return t.explained.Ingress.Mode == "enforce" || t.explained.Egress.Mode == "enforce"
}

func (d *deployment) tryPhases(ctx context.Context, report *Report) error {
	cause, err := d.diagnoseDaemons(ctx)
	if err != nil {
		return err
	}
	if cause != nil {
		report.add(cause, "")
	}
	paths := d.paths()
	for _, p := range paths {
		report.Paths = append(report.Paths, Path{Name: p.name, Results: map[string]Result{}})
	}
	for _, ph := range phases {
		d.Progress("trying the paths: " + ph.name)
		if err := d.enter(ctx, ph); err != nil {
			return err
		}
		var tests []*pathTest
		for i := range paths {
			// A path that is blocked without enforcement shows nothing about the policies.
			usable := ph == control || report.Paths[i].Results[control.name].Passed
			if usable && paths[i].runs(ph) {
				tests = append(tests, &pathTest{path: &paths[i], row: i, phase: ph})
			}
		}
		if err := d.try(ctx, tests); err != nil {
			return err
		}
		for _, t := range tests {
			report.record(t, cause)
		}
	}
	return nil
}
