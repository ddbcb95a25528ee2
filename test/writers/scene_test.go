package writers

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/alertcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/changecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/policycmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/protect"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/trafficcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/query"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// scene is a node without a kernel in mode enforce, its API, and a Kubernetes API server for routes.
type scene struct {
	*node.Node
	t      *testing.T
	random *rand.Rand
	kube   *livetest.Server
	dir    string

	beforeApply func() // runs before the daemon applies a request; may be nil
}

type backend struct {
	*query.Service
	unimplemented
	node  *node.Node
	scene *scene
}

type unimplemented struct {
	server.Backend
	server.LearningBackend
}

func (b backend) Generate(ctx context.Context, namespace, service, format string) (string, error) {
	return b.Service.Generate(ctx, api.GenerateRequest{Namespace: namespace, Service: service, Format: format})
}

func (b backend) History(ctx context.Context, limit int) ([]api.Generation, error) {
	return b.Desired.PolicyHistory(ctx, limit)
}

func (b backend) Apply(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	if b.scene.beforeApply != nil {
		b.scene.beforeApply()
	}
	return b.Service.Apply(ctx, r)
}

func (b backend) Learning(ctx context.Context) (api.Learning, error) {
	return b.node.Observer.Learning(ctx)
}

func (b backend) Decide(ctx context.Context, r api.ReviewRequest) (api.Review, error) {
	return b.node.Observer.Decide(ctx, r)
}

func (b backend) Alerts(ctx context.Context, kind string, limit int) ([]json.RawMessage, error) {
	return b.node.Alerting.Alerts(ctx, kind, limit)
}

func (b backend) MarkAlert(ctx context.Context, m api.AlertMark) (api.AlertMarked, error) {
	return b.node.Alerting.MarkAlert(ctx, m)
}

func newScene(t *testing.T, r *rand.Rand, withRoutes bool) *scene {
	s := &scene{t: t, random: r}
	var err error
	s.dir, err = os.MkdirTemp("", "writers") // the path of t.TempDir can be too long for a socket
	s.check(err)
	t.Cleanup(func() { _ = os.RemoveAll(s.dir) })

	s.Node = nodetest.Open(t, t.TempDir(), time.Now, func(c *config.Config) {
		c.DefaultMode = policy.Enforce
		if withRoutes {
			s.kube = &livetest.Server{}
			c.Kubernetes = &config.Kubernetes{Kubeconfig: livetest.Kubeconfig(t, s.kube.Start(t, nil))}
		}
	})
	modeltest.Populate(r, s.Index)

	served, err := server.Open(server.Config{Socket: s.path("api.sock"), Log: slog.New(slog.DiscardHandler)},
		backend{Service: s.Query, node: s.Node, scene: s})
	s.check(err)
	nodetest.Run(t, func(ctx context.Context) { _ = served.Run(ctx) })
	return s
}

func (s *scene) path(name string) string { return filepath.Join(s.dir, name) }

func (s *scene) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// run runs a command, and decodes its JSON into result unless that is nil. It returns the exit code.
func (s *scene) run(result any, args ...string) int {
	s.t.Helper()
	var out, messages bytes.Buffer
	env := cli.NewEnv(strings.NewReader(""), &out, &messages)
	root := &cobra.Command{Use: "bulkhead", SilenceErrors: true, SilenceUsage: true}
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return env.CheckGlobals(cmd) }
	env.GlobalFlags(root)
	policies := &cobra.Command{Use: "policy"}
	policies.AddCommand(changecmd.PolicyApply(env), policycmd.Simulate(env))
	root.AddCommand(policies, protect.Command(env), alertcmd.Alerts(env), trafficcmd.Review(env), trafficcmd.Explain(env))
	root.AddCommand(changecmd.Allow(env), changecmd.Deny(env), changecmd.Undo(env))

	root.SetArgs(append(args, "--socket", s.path("api.sock"), "-o", "json"))
	code := env.Exit(s.t.Context(), root.ExecuteContext(s.t.Context()))
	s.t.Logf("$ bulkhead %s\n%s\n%sexit code %d", strings.Join(args, " "), strings.Join(strings.Fields(out.String()), " "), &messages, code)
	if result != nil {
		s.check(json.Unmarshal(out.Bytes(), result))
	}
	return code
}

// succeeds runs a command that may be refused, and reports whether it was not.
func (s *scene) succeeds(result any, args ...string) bool {
	s.t.Helper()
	code := s.run(result, args...)
	if code != 0 && code != cli.ExitRefused {
		s.t.Fatalf("got exit code %d, want 0 or %d", code, cli.ExitRefused)
	}
	return code == 0
}

// applyFolder applies the folder with the policy files.
func (s *scene) applyFolder() {
	s.t.Helper()
	if !s.succeeds(nil, "policy", "apply", "-f", s.path("policies"), "--yes") {
		s.t.Fatal("the folder was refused")
	}
}

// start starts the services at the ends of a call.
func (s *scene) start(c call) {
	for _, end := range []string{c.client, c.server} {
		if isService(end) {
			s.Index.Upsert(modeltest.Workload(end))
		}
	}
}

// observe reports a connection at one of its ends.
func (s *scene) observe(c call, d policy.Direction, verdict policy.Verdict) {
	s.start(c)
	addr := func(end string) netip.Addr {
		if isService(end) {
			return modeltest.Workload(end).Addrs[0]
		}
		return netip.MustParseAddr(end)
	}
	r := flow.Record{
		Time: time.Now(), Event: flow.NewConnection, Workload: c.probe(d).Subject, Direction: d, Count: 1, Verdict: verdict,
		Client: addr(c.client), Server: addr(c.server), Protocol: identity.TCP, Port: c.port,
	}
	if verdict == policy.Deny {
		r.Event = flow.Denied
	}
	s.Observer.HandleRecord(r.Workload, r)
}

// alert raises an alert about a call, and returns its ID.
func (s *scene) alert(c call) string {
	now := time.Now()
	s.Alerts.Send(alert.Alert{
		Kind: alert.DeniedBy, Severity: alert.Medium, First: now, Last: now, Protocol: identity.TCP, Port: c.port,
		Client: alert.Party{Service: c.client}, Server: alert.Party{Service: c.server},
	})
	s.Alerts.Work()
	list := s.Alerts.List.Flush()
	return list[slices.IndexFunc(list, func(a alert.Alert) bool { return a.Kind == alert.DeniedBy })].ID
}
