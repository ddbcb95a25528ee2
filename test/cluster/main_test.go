package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// TestMain builds the programs that labs are made of, unless BULKHEAD_BIN names them, and takes the
// fixture down that the tests share.
func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) (code int) {
	remove, err := lab.Programs()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer remove()
	defer func() {
		for _, s := range []*shared{&five, &three} {
			if s.fixture == nil {
				continue
			}
			if err := s.fixture.Down(); err != nil {
				fmt.Fprintln(os.Stderr, err)
				code = 1
			}
		}
	}()
	// Tests that wait for their fixture must not keep those of another from running.
	flag.Parse()
	if err := flag.Set("test.parallel", "32"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// shared is a fixture that tests use one after the other.
type shared struct {
	lock    sync.Mutex // held by the test that uses it
	once    sync.Once
	fixture *Fixture
	err     error
}

var (
	five  shared // as a cluster is by default
	three shared // with a cluster.grace of shortClusterGrace, and no wait at starts
)

// shortClusterGrace is how long the nodes of three keep a dead node's containers known.
const shortClusterGrace = 3 * time.Second

// patience is how long a test may take, and what cleans up after it: a busy disk holds up each write by seconds.
const patience = 4 * time.Minute

// soon bounds a test.
func soon(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func fiveNodes(t *testing.T) *Fixture { return five.use(t, 5, nil) }

func threeNodes(t *testing.T) *Fixture {
	return three.use(t, 3, map[string]any{"grace": shortClusterGrace.String(), "startWait": "0s"})
}

// use gives the fixture, whole, healthy and without policies, and brings it back to that after the test.
func (s *shared) use(t *testing.T, nodes int, config map[string]any) *Fixture {
	t.Helper()
	roottest.Need(t)
	t.Parallel() // with tests of other fixtures: most of the time they wait for something
	s.lock.Lock()
	t.Cleanup(s.lock.Unlock)
	s.once.Do(func() {
		var progress strings.Builder
		s.fixture, s.err = Up(context.Background(), nodes, lab.Options{Progress: &progress, Config: map[string]any{"cluster": config}})
		if s.err != nil {
			s.err = errors.Join(s.err, errors.New(progress.String()))
		}
	})
	if s.err != nil {
		t.Fatal(s.err)
	}
	t.Cleanup(func() { restore(t, s.fixture) })
	return s.fixture
}

// restore undoes the faults of a test, removes its policies, and waits until all nodes have converged.
func restore(t *testing.T, fixture *Fixture) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	must(t, fixture.Heal())
	for _, n := range fixture.Names() {
		if fixture.DaemonPID(n) == 0 {
			must(t, fixture.StartDaemon(ctx, n))
		} else {
			must(t, fixture.ThawDaemon(n))
		}
	}
	for _, p := range fixture.Pods {
		if p.Detached {
			must(t, fixture.Attach(ctx, p.String()))
		}
	}
	must(t, fixture.Known(ctx))
	must(t, fixture.AwaitAgreement(ctx))
	list, err := fixture.Policies(ctx, "n1")
	must(t, err)
	deletion := api.ApplyRequest{Do: api.DoDelete}
	for name := range list {
		name = strings.TrimPrefix(name, "NetworkPolicy shop/")
		deletion.Names = append(deletion.Names, api.PolicyName{Kind: "NetworkPolicy", Namespace: "shop", Name: name})
	}
	if len(list) > 0 {
		_, err = fixture.API("n1").Apply(ctx, deletion)
		must(t, err)
	}
	must(t, fixture.AwaitAgreement(ctx))
	if t.Failed() {
		for _, n := range fixture.Nodes {
			t.Logf("%s: %s", n.Name, logOf(n))
		}
	}
}

// logOf is the end of a daemon's log.
func logOf(n *lab.Node) string {
	text, err := os.ReadFile(n.Dir + "/bulkheadd.log")
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-3000):])
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
