package changecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clusterconn"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// The emergency switch reaches a node whose daemon does not answer through "bulkheadd switch": on a host directly, and in
// Kubernetes in the holder's pod. That needs the same permission as the tunnel to a daemon.

const (
	// probeAfter is how long a request may take before the daemon is tested with a trivial one.
	probeAfter = time.Second
	// probeWait is how long that may take before the daemon counts as frozen.
	probeWait = 2 * time.Second
	// maxDirect limits the nodes that are switched at a time.
	maxDirect = 32
)

var errFrozen = errors.New("the daemon does not answer")

// isDown reports whether an error is a failure of the daemon, and no refusal.
func (a *app) isDown(ctx context.Context, err error) bool {
	var refusal *api.Error
	switch {
	case err == nil || ctx.Err() != nil || a.Lab != "" || errors.Is(err, os.ErrPermission):
		return false
	case errors.As(err, &refusal):
		return refusal.Code == api.NotReady || refusal.Code == api.Stopping
	}
	return true
}

// probe returns an error if the daemon is down or frozen.
func (a *app) probe(ctx context.Context, wait time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	_, err := a.RawClient().Generation(limited, 0)
	switch {
	case limited.Err() != nil && ctx.Err() == nil:
		return errFrozen
	case a.isDown(ctx, err):
		return err
	}
	return nil
}

// applyUnlessFrozen sends a request. A daemon that waits for other nodes still answers a probe, and gets more time.
func (a *app) applyUnlessFrozen(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	var prober sync.WaitGroup
	defer prober.Wait()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	prober.Go(func() {
		if cli.Sleep(ctx, probeAfter) && (a.probe(ctx, probeWait) != nil || cli.Sleep(ctx, 2*switchWait)) {
			giveUp(errFrozen)
		}
	})

	result, err := a.Client().Apply(ctx, r)
	if err != nil && errors.Is(context.Cause(ctx), errFrozen) {
		err = errFrozen
	}
	return result, err
}

// directResult is the result of "bulkheadd switch" on one node.
type directResult struct {
	downtime.Outcome
	err error
}

func decodeOutcome(node string, output []byte, err error) (r directResult) {
	r.err = err
	if err == nil {
		r.err = json.Unmarshal(output, &r.Outcome)
	}
	if node != "" {
		r.Node = node
	}
	r.Node = quote.Text(r.Node)
	return r
}

// switchDirectly runs "bulkheadd switch" with some flags on every node that can be reached without a daemon. cause is why
// no daemon took the request, and is returned if there is no such node.
func (a *app) switchDirectly(ctx context.Context, cause error, flags ...string) ([]directResult, error) {
	if a.Kube != nil {
		results, err := a.switchInHolders(ctx, nil, flags...)
		if len(results) == 0 && !api.HasCode(err, api.Denied) {
			err = cause
		}
		return results, err
	}

	r := a.switchHere(ctx, flags...)
	switch {
	case r.err != nil:
		return nil, fmt.Errorf("%w; %w", cause, r.err)
	case r.Unused:
		return nil, cause
	}
	return []directResult{r}, nil
}

// switchHere runs the bulkheadd that was installed with this program.
func (a *app) switchHere(ctx context.Context, flags ...string) directResult {
	program := "bulkheadd"
	if own, err := os.Executable(); err == nil {
		if sibling, err := exec.LookPath(filepath.Join(filepath.Dir(own), program)); err == nil {
			program = sibling
		}
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"switch", "--socket", a.SocketPath()}, flags...)...)
	cmd.Stderr = a.Err // its progress, or the cause of its failure
	output, err := cmd.Output()
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		err = fmt.Errorf("bulkheadd switch: %w", err)
		if exit.ExitCode() == downtime.ExitNotStarted {
			err = nil // the outcome names the containers
		}
	}
	return decodeOutcome("", output, err)
}

// switchInHolders switches the named nodes, or all if nodes is nil. It omits those without a holder's pod.
func (a *app) switchInHolders(ctx context.Context, nodes []string, flags ...string) ([]directResult, error) {
	namespace, pods, err := a.Kube.Holders(ctx)
	if nodes != nil {
		maps.DeleteFunc(pods, func(node, _ string) bool { return !slices.Contains(nodes, node) })
	}
	if err != nil || len(pods) == 0 {
		return nil, err
	}

	command := append([]string{"bulkheadd", "switch", "--who", a.Kube.User(ctx)}, flags...)
	results := make([]directResult, len(pods))
	slots := make(chan struct{}, maxDirect)
	var running sync.WaitGroup
	for i, node := range slices.Sorted(maps.Keys(pods)) {
		if pods[node] == "" {
			results[i] = decodeOutcome(node, nil, errors.New("its holder's pod does not run"))
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			output, err := a.Kube.Exec(ctx, namespace, pods[node], clusterconn.CleanupContainer, command...)
			results[i] = decodeOutcome(node, output, err)
			<-slots
		})
	}
	running.Wait()
	return results, nil
}
