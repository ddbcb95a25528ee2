package protect_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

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
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/query"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// scene is a node without a kernel, and its API. Connections get the verdicts that its rules would give them.
type scene struct {
	*node.Node
	t      testing.TB
	state  string // the daemon's directory
	socket string
	client *api.Client
	addrs  map[string]netip.Addr // by service
	clock  atomic.Int64          // Unix seconds

	accept   string // the risks that each run accepts
	atPrompt func() // runs before the user's input is read; may be nil

	lookedUp map[string][]string // the outside names of each service; nil if no lookup was seen

	observed, down time.Duration // see [backend.Records]
	notRun         string        // a service without such records

	afterApply func() // runs after each change of policies; may be nil

	failsPreview func(api.ApplyRequest) bool // may be nil

	proposals atomic.Int64 // counts the requests, each of which surveys all nodes
}

// keyboard is the input of a terminal.
type keyboard struct {
	io.Reader
	before func()
}

func (k keyboard) Read(p []byte) (int, error) {
	if k.before != nil {
		k.before()
	}
	return k.Reader.Read(p)
}

// backend serves the calls that protect makes.
type backend struct {
	*query.Service
	unimplemented
	observer *observe.Observer
	node     *node.Node
	scene    *scene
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
	result, err := b.Service.Apply(ctx, r)
	if b.scene.afterApply != nil {
		b.scene.afterApply()
	}
	return result, err
}

func (b backend) Preview(ctx context.Context, r api.ApplyRequest) (api.Preview, error) {
	if b.scene.failsPreview != nil && b.scene.failsPreview(r) {
		return api.Preview{}, api.Errorf(api.Internal, "no preview")
	}
	return b.Service.Preview(ctx, r)
}

func (b backend) Propose(ctx context.Context, r api.ProposalRequest) (api.Proposal, error) {
	b.scene.proposals.Add(1)
	return b.Service.Propose(ctx, r)
}

func (b backend) Learning(ctx context.Context) (api.Learning, error) { return b.observer.Learning(ctx) }

func (b backend) Decide(ctx context.Context, r api.ReviewRequest) (api.Review, error) {
	return b.observer.Decide(ctx, r)
}

func (b backend) Alerts(ctx context.Context, kind string, limit int) ([]json.RawMessage, error) {
	return b.node.Alerting.Alerts(ctx, kind, limit)
}

func newScene(t testing.TB, services ...string) *scene {
	s := &scene{t: t, accept: "traffic,start", observed: time.Hour, addrs: map[string]netip.Addr{}}
	s.clock.Store(time.Now().Add(-time.Hour).Unix())
	s.state = t.TempDir()
	s.open(services...)
	return s
}

// open starts the daemon and some services.
func (s *scene) open(services ...string) {
	t := s.t
	s.Node = nodetest.Open(t, s.state, s.now, withResponse)
	clear(s.addrs)
	for _, service := range services {
		s.start(service)
	}
	dir, err := os.MkdirTemp("", "api") // the path of t.TempDir can be too long for a socket
	s.check(err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s.socket = filepath.Join(dir, "api.sock")
	b := backend{Service: s.Query, observer: s.Observer, node: s.Node, scene: s}
	served, err := server.Open(server.Config{Socket: s.socket, Log: slog.New(slog.DiscardHandler)}, b)
	s.check(err)
	nodetest.Run(t, func(ctx context.Context) { _ = served.Run(ctx) })
	s.client = api.NewClient(s.socket)
	t.Cleanup(s.client.Close)
}

func (s *scene) now() time.Time { return time.Unix(s.clock.Load(), 0) }

func (s *scene) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// start starts a workload of "namespace/name".
func (s *scene) start(service string, edits ...func(*identity.Workload)) {
	id, err := identity.ParseService(service)
	s.check(err)
	s.addrs[service] = netip.AddrFrom4([4]byte{10, 88, byte(len(s.addrs) / 250), byte(2 + len(s.addrs)%250)})
	w := identity.Workload{
		ID: service, Namespace: id.Namespace, Name: id.Name + "-1", Service: id, Labels: identity.Labels{"app": id.Name},
		Addrs: []netip.Addr{s.addrs[service]}, Local: true, Source: identity.SourceCNI, Since: s.now(),
	}
	for _, edit := range edits {
		edit(&w)
	}
	s.Index.Upsert(w)
}

// call is a TCP connection. Each end is a service or an outside address.
type call struct {
	client, server string
	port           uint16
}

func (c call) String() string { return fmt.Sprintf("%s → %s TCP/%d", c.client, c.server, c.port) }

func (s *scene) connection(c call) policy.Connection {
	peer := func(end string) identity.Peer {
		a, isService := s.addrs[end]
		if !isService {
			a = netip.MustParseAddr(end)
		}
		return s.Index.View().Peer(a)
	}
	return policy.Connection{Client: peer(c.client), Server: peer(c.server), Protocol: identity.TCP, Port: c.port}
}

// decide returns the decision of the active policies, whatever the modes are.
func (s *scene) decide(c call) policy.Decision {
	return s.Desired.Snapshot().Policies.Set.Evaluate(s.Index.View(), s.connection(c))
}

// dial reports a connection at each end that it reaches, and returns whether it passed.
func (s *scene) dial(c call) bool {
	s.clock.Add(1)
	conn := s.connection(c)
	decision := s.decide(c)
	for _, end := range []struct {
		dir  policy.Direction
		peer identity.Peer
	}{{policy.Egress, conn.Client}, {policy.Ingress, conn.Server}} {
		if end.peer.Workload == nil {
			continue
		}
		r := flow.Record{
			Time: s.now(), Event: flow.NewConnection, Workload: end.peer.Workload.ID, Direction: end.dir, Count: 1,
			Client: conn.Client.Addr, Server: conn.Server.Addr, Protocol: identity.TCP, Port: c.port,
			Verdict: decision.Side(end.dir).Under(s.Desired.Snapshot().ModeOf(end.peer)),
		}
		if r.Verdict == policy.Deny {
			r.Event = flow.Denied
		}
		s.Observer.HandleRecord(r.Workload, r)
		if r.Verdict == policy.Deny {
			return false
		}
	}
	return true
}

// expect verifies whether the active policies allow calls.
func (s *scene) expect(allowed bool, calls ...call) {
	s.t.Helper()
	for _, c := range calls {
		if got := s.decide(c).Verdict == policy.Allow; got != allowed {
			s.t.Errorf("%s: allowed is %v", c, got)
		}
	}
}

func (s *scene) apply(mode, policies string) {
	s.t.Helper()
	_, err := s.client.Apply(s.t.Context(), api.ApplyRequest{Mode: mode, Files: []api.File{{Name: "test.yaml", Data: policies}}})
	s.check(err)
}

// run runs "bulkhead protect" and returns its output and its error. Unless input is empty, it runs as if on a terminal.
func (s *scene) run(input string, args ...string) (string, error) {
	return s.execute(input, append([]string{"protect", "--accept", s.accept}, args...))
}

// command runs a remedy, which must succeed.
func (s *scene) command(line string) {
	s.t.Helper()
	if out, err := s.execute("", strings.Fields(line)); err != nil {
		s.t.Fatalf("bulkhead %s: %v\n%s", line, err, out)
	}
}

func (s *scene) execute(input string, args []string) (string, error) {
	var out bytes.Buffer
	err := s.executeWith(keyboard{strings.NewReader(input), s.atPrompt}, input != "", &out, args)
	return out.String(), err
}

func (s *scene) executeWith(in io.Reader, onTerminal bool, out io.Writer, args []string) error {
	env := cli.NewEnv(in, out, out)
	env.Interactive = onTerminal
	return s.executeIn(env, args)
}

func (s *scene) executeIn(env *cli.Env, args []string) error {
	root := &cobra.Command{Use: "bulkhead", SilenceErrors: true, SilenceUsage: true}
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return env.CheckGlobals(cmd) }
	env.GlobalFlags(root)
	root.AddCommand(protect.Command(env), changecmd.Allow(env), changecmd.Deny(env), changecmd.Undo(env), changecmd.Mode(env))
	policies := &cobra.Command{Use: "policy"}
	policies.AddCommand(policycmd.Simulate(env), changecmd.PolicyGenerate(env), changecmd.PolicyApply(env), changecmd.PolicyPromote(env))
	policies.AddCommand(changecmd.PolicyGet(env), changecmd.PolicyDelete(env))
	policycmd.AddFileCommands(policies, env)
	root.AddCommand(policies, trafficcmd.Review(env), alertcmd.Alerts(env), policycmd.Exposure(env))
	cli.Namespaced(root, "protect")
	root.SetArgs(append([]string{"--socket", s.socket}, args...))
	return root.ExecuteContext(s.t.Context())
}
