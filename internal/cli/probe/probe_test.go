package probe

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// installation simulates a cluster of two nodes. Its exported fields break it.
type installation struct {
	NoDaemon, Unready, NoSandbox, NoRules, Emergency, NoPolicies, Restricted, GlobalDeny, OpenLookups bool
	// Packet, if set, returns whether a call passes, given the verdict of correct rules.
	Packet func(i *installation, pod string, c call, verdict bool) bool

	cancel    func() // is called when enforcement begins
	enforcing bool
	billed    bool            // a cloud provider has created a load balancer
	denies    map[string]bool // by policy
	pods      map[string]*corev1.Pod
	secrets   []*corev1.Secret // in the probe's namespace
	removed   []string
}

func (i *installation) Installation(context.Context) (Image, []string, error) {
	image := Image{Name: "bulkhead:1", Namespace: "system", PullSecrets: []corev1.LocalObjectReference{{Name: "registry"}, {Name: "unreadable"}}}
	return image, []string{"n1", "n2", "n3"}, nil
}

func (i *installation) DaemonOn(_ context.Context, node string) (runs, ready bool, err error) {
	return !i.NoDaemon || node != "n2", !i.Unready, nil
}

func (i *installation) Do(ctx context.Context, r restclient.Request, out any) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	answer, name := any(object{}), r.Path[strings.LastIndexByte(r.Path, '/')+1:]
	switch pod, isPod := r.Body.(*corev1.Pod); {
	case strings.HasPrefix(r.Path, "/api/v1/nodes/"):
		answer = corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2." + name[1:]}}}}
	case name == "namespaces":
		answer = object{"metadata": object{"name": "bulkhead-probe-1"}}
	case r.Path == "/api/v1/namespaces/system/secrets/registry":
		answer = corev1.Secret{Type: corev1.SecretTypeDockerConfigJson, Data: map[string][]byte{corev1.DockerConfigJsonKey: []byte("{}")}}
	case name == "secrets":
		i.secrets = append(i.secrets, r.Body.(*corev1.Secret))
	case !strings.Contains(r.Path, "/namespaces/bulkhead-probe-1"):
		return errors.New("outside of the namespace: " + r.Path)
	case r.Method == http.MethodDelete:
		i.removed = append(i.removed, name)
	case name == "services" && r.Body.(*corev1.Service).Spec.Type == corev1.ServiceTypeLoadBalancer:
		if r.Body.(*corev1.Service).Spec.LoadBalancerClass == nil {
			i.billed = true
		}
		if i.Restricted {
			return errors.New("exceeded quota")
		}
	case name == "status", name == "endpointslices":
	case name == "services":
		answer = corev1.Service{Spec: corev1.ServiceSpec{ClusterIPs: []string{"10.96.0.9"}, Ports: []corev1.ServicePort{{NodePort: 30001}}}}
	case isPod:
		return i.start(pod)
	case strings.Contains(r.Path, "/pods/"):
		answer = i.pods[name]
	case name == "events":
		answer = corev1.EventList{Items: []corev1.Event{{Message: `failed to find plugin "bulkhead-cni"`}}}
	case strings.Contains(r.Path, "/policies/"):
		text, _ := json.Marshal(r.Body)
		i.denies[name] = !bytes.Contains(text, []byte(`"nodes"`)) && !i.NoPolicies
	case r.Patch != "":
		if i.enforcing = !i.Emergency; i.cancel != nil {
			i.cancel()
		}
	}
	if out == nil {
		return nil
	}
	text, _ := json.Marshal(answer)
	return json.Unmarshal(text, out)
}

func (i *installation) start(pod *corev1.Pod) error {
	c := pod.Spec.Containers[0]
	if refs := pod.Spec.ImagePullSecrets; len(refs) != 1 || len(i.secrets) != 1 || i.secrets[0].Name != refs[0].Name || len(i.secrets[0].Data) == 0 {
		return errors.New("pull access denied")
	}
	if c.Resources.Requests.Cpu().IsZero() || c.Resources.Requests.Memory().IsZero() {
		return errors.New("must specify requests")
	}
	if i.Restricted && len(c.Ports) > 0 && c.Ports[0].HostPort != 0 {
		return errors.New("violates PodSecurity")
	}
	i.pods[pod.Name], pod.Status.Phase = pod, corev1.PodPending
	if i.NoSandbox {
		return nil
	}
	pod.Status.Phase, pod.Status.PodIPs = corev1.PodRunning, []corev1.PodIP{{IP: "10.8.0.2"}}
	if c.Command[2] == "dial" {
		end := &corev1.ContainerStateTerminated{}
		if out, _ := i.Exec(context.Background(), "", pod.Name, "", c.Command...); string(out) != `[""]` {
			end.ExitCode = ExitBlocked
		}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: container, State: corev1.ContainerState{Terminated: end}}}
	}
	return nil
}

func (i *installation) allows(builtIn bool) bool {
	return builtIn || i.NoRules || !i.enforcing || !i.GlobalDeny && !i.denies["server"] && !i.denies["client"]
}

func (i *installation) restrictsLookups() bool { return i.enforcing && !i.NoRules && !i.OpenLookups }

func (i *installation) Exec(_ context.Context, _, pod, _ string, command ...string) ([]byte, error) {
	if command[2] == "domain" {
		return []byte("corp.internal\n"), nil
	}
	var calls []call
	if err := json.Unmarshal([]byte(command[3]), &calls); err != nil {
		return nil, err
	}
	failures := make([]string, len(calls))
	for n, c := range calls {
		passes := i.allows(pod == serverPod || c.Protocol == "DNS")
		switch c.Protocol {
		case api.ProtocolLookup:
			passes = !i.restrictsLookups()
		case protocolName:
			passes = passes && c.Address == "outside.bulkhead-probe-1.svc.corp.internal.:8080"
		}
		if i.Packet != nil {
			passes = i.Packet(i, pod, c, passes)
		}
		if !passes {
			failures[n] = "i/o timeout"
		}
	}
	return json.Marshal(failures)
}

func (i *installation) Explain(_ context.Context, r api.ExplainRequest) (api.Explanation, error) {
	x := api.Explanation{Verdict: "allow", Ingress: api.ExplainSide{Mode: "learn"}}
	if i.enforcing {
		x.Ingress.Mode = "enforce"
	}
	if !i.allows(r.Server == "dns" || r.Client == "node" || r.Client == r.Server) {
		x.Verdict = "deny"
	}
	if r.Protocol == api.ProtocolLookup {
		x.Verdict = map[bool]string{true: "deny", false: "allow"}[i.restrictsLookups()]
	}
	if i.NoRules {
		x.Ingress.Protection.Status = api.ProtectionNone
	}
	if i.GlobalDeny {
		x.Ingress.Rule = "lockdown ingress[0]"
	}
	return x, nil
}

func (i *installation) ForgetEdges(_ context.Context, r api.ForgetRequest) (api.ForgetResult, error) {
	i.removed = append(i.removed, "edges of "+r.Namespace)
	return api.ForgetResult{}, nil
}

func (i *installation) probe(ctx context.Context, t *testing.T) (*Report, error) {
	t.Helper()
	i.pods, i.denies = map[string]*corev1.Pod{}, map[string]bool{}
	begin := time.Now()
	report, err := Run(ctx, Options{Cluster: i, Daemon: i, Progress: func(string) {}, Warn: func(string, ...any) {}})
	if want := []string{"pods", "bulkhead-probe-1", "edges of bulkhead-probe-1"}; !slices.Equal(i.removed, want) {
		t.Errorf("removed %q, want %q", i.removed, want)
	}
	if i.billed {
		t.Error("a load balancer has no class")
	}
	if took := time.Since(begin); took > 2*time.Minute {
		t.Errorf("took %v", took)
	}
	return report, err
}

func TestNamesEachFault(t *testing.T) {
	packets := func(f func(i *installation, pod string, c call, verdict bool) bool) installation {
		return installation{Packet: f}
	}
	isNew := func(pod string) bool { return strings.HasPrefix(pod, "new-") }
	for _, tt := range []struct {
		name    string
		broken  installation
		finding string // the beginning of the only one
	}{
		{"healthy", installation{}, ""},
		{"no host ports or load balancers", installation{Restricted: true}, ""},
		{"plugin in the wrong directory", installation{NoSandbox: true}, `fail: pod server does not start on n1: failed to find plugin "bulkhead-cni"`},
		{"node without a daemon", installation{NoDaemon: true, NoRules: true}, "fail: no daemon runs on n2"},
		{"the daemon finds unchained pods in time", installation{Unready: true}, "fail: the daemon on n1 is not ready"},
		{"pods without rules", installation{NoRules: true}, "fail: pods of the probe run without rules"},
		{"emergency switch", installation{Emergency: true}, "fail: the namespace's label does not set enforce mode"},
		{"policies are not watched", installation{NoPolicies: true}, "fail: the daemons do not receive changes of policies"},
		{"cluster-wide Deny", installation{GlobalDeny: true}, "warn: not verified: a cluster-wide policy decides"},
		{"plugin not chained", packets(func(_ *installation, pod string, _ call, ok bool) bool { return ok || isNew(pod) }), "fail: a new pod sends before it has rules"},
		{"gossip blocked", packets(func(i *installation, pod string, _ call, ok bool) bool { return ok && !(i.enforcing && isNew(pod)) }), "fail: the first packet of a new pod is dropped"},
		{"no node filter", packets(func(_ *installation, _ string, c call, ok bool) bool {
			return ok || strings.HasPrefix(c.Address, "192.")
		}), "fail: denied connections pass through a node's ports"},
		{"egress is bypassed at the own node", packets(func(i *installation, pod string, c call, ok bool) bool {
			return ok || !i.denies["server"] && pod == clientPod(0) && strings.HasPrefix(c.Address, "192.")
		}), "fail: denied connections pass through a node's ports"},
		{"load balancers are unknown", packets(func(i *installation, _ string, c call, ok bool) bool {
			return ok && !(i.enforcing && strings.HasPrefix(c.Address, "203."))
		}), "fail: allowed connections through a node's ports or a load balancer are dropped"},
		{"lookups cannot be filtered", installation{OpenLookups: true}, "warn: not verified: the lookups"},
		{"the filter misses queries", packets(func(_ *installation, _ string, c call, ok bool) bool {
			return ok || c.Protocol == api.ProtocolLookup
		}), "fail: a denied DNS lookup leaves the pod"},
		{"answers are not read", packets(func(i *installation, _ string, c call, ok bool) bool {
			return ok && !(i.enforcing && c.Protocol == protocolName)
		}), "fail: a dnsName rule does not allow"},
		{"small MTU", packets(func(i *installation, _ string, c call, ok bool) bool { return ok && !(i.enforcing && c.Size > 1) }), "fail: allowed large packets are dropped"},
		{"unknown kubelet address", packets(func(i *installation, _ string, c call, ok bool) bool {
			return ok && !(i.enforcing && strings.HasPrefix(c.Address, "127."))
		}), "fail: the kubelet's probes are dropped"},
		{"another engine blocks node ports", packets(func(_ *installation, _ string, c call, ok bool) bool {
			return ok && !strings.HasPrefix(c.Address, "192.")
		}), "warn: not verified: another engine"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				report, err := tt.broken.probe(t.Context(), t)
				if err != nil {
					t.Fatal(err)
				}
				var got []string
				for _, f := range report.Findings {
					got = append(got, f.State+": "+f.Text)
				}
				if len(got) != min(len(tt.finding), 1) || !strings.HasPrefix(strings.Join(got, ""), tt.finding) || report.Failed() != strings.HasPrefix(tt.finding, "fail") {
					t.Errorf("findings %q, want %q", got, tt.finding)
				}
				want := []string{"n2 → load balancer (Local), UDP", "passed", "passed", "blocked", "blocked"}
				if tt.broken.Restricted {
					want = []string{"load balancer (Local)", "not offered", "-", "-", "-"}
				}
				if _, rows := report.Table(); tt.finding == "" && !slices.ContainsFunc(rows, func(row []string) bool { return slices.Equal(row, want) }) {
					t.Errorf("table: %q", rows)
				}
			})
		})
	}
}

func TestCleansUpWhenInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if report, err := (&installation{cancel: cancel}).probe(ctx, t); report != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, %v", report, err)
	}
}

func TestAgent(t *testing.T) {
	// The last port stays closed. Each has its own address, so that no other test takes it once it is released.
	var at [4]string
	for i := range at {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.77.%d:0", i+1))
		if err != nil {
			t.Fatal(err)
		}
		at[i] = l.Addr().String()
		l.Close()
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- serve(ctx, at[0], at[1], at[2]) }()
	defer func() {
		if cancel(); <-served != nil {
			t.Error("the server failed")
		}
	}()
	probe := func() bool {
		conn, err := net.Dial("tcp", at[1])
		return err == nil && conn.Close() == nil
	}
	if err := poll(ctx, 10*time.Second, probe); err != nil {
		t.Fatal(err)
	}
	calls, _ := json.Marshal([]call{{"TCP", at[0], largeStream}, {"UDP", at[0], largeDatagram}, {"TCP", at[2], 1}, {"TCP", at[3], 1}})
	var out bytes.Buffer
	dialed := make(chan bool, 1)
	go func() {
		ok, _ := Dial(ctx, string(calls), &out)
		dialed <- ok
	}()
	if err := poll(ctx, 10*time.Second, func() bool { return probe() && len(dialed) > 0 }); err != nil {
		t.Fatal(err)
	}
	if <-dialed || !strings.HasPrefix(out.String(), `["","","","dial tcp`) {
		t.Errorf("got %s", &out)
	}
}
