package daemon

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/nri/pkg/adaptation"
	nri "github.com/containerd/nri/pkg/api"
	"google.golang.org/grpc"
	cri "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// nriRuntime is the part of containerd and CRI-O that talks to NRI plugins.
type nriRuntime struct {
	n      *node
	name   string
	socket string
	stop   func() // ends it as its process would end
	*adaptation.Adaptation

	mu         sync.Mutex
	pods       []*nri.PodSandbox
	containers []*nri.Container
}

// afterInit is the CRI of a runtime with at most one pod, whose only container has ended.
type afterInit struct {
	cri.UnimplementedRuntimeServiceServer
	pod     *pod
	created atomic.Int64 // 0 until the pod exists
}

func (r *afterInit) ListPodSandbox(context.Context, *cri.ListPodSandboxRequest) (*cri.ListPodSandboxResponse, error) {
	list := &cri.ListPodSandboxResponse{}
	if created := r.created.Load(); created != 0 {
		name := &cri.PodSandboxMetadata{Namespace: "shop", Name: r.pod.name}
		list.Items = []*cri.PodSandbox{{Id: r.pod.id, Metadata: name, CreatedAt: created}}
	}
	return list, nil
}

func (r *afterInit) PodSandboxStatus(context.Context, *cri.PodSandboxStatusRequest) (*cri.PodSandboxStatusResponse, error) {
	info := fmt.Sprintf(`{"runtimeSpec": {"linux": {"namespaces": [{"type": "network", "path": %q}]}}}`, r.pod.path())
	return &cri.PodSandboxStatusResponse{Info: map[string]string{"info": info}}, nil
}

func (r *afterInit) ListContainers(_ context.Context, req *cri.ListContainersRequest) (*cri.ListContainersResponse, error) {
	list := &cri.ListContainersResponse{}
	if req.GetFilter().GetPodSandboxId() == r.pod.id {
		list.Containers = []*cri.Container{{State: cri.ContainerState_CONTAINER_EXITED, CreatedAt: r.created.Load()}}
	}
	return list, nil
}

// The timeout of a real runtime is too short for a busy test machine.
func init() { adaptation.SetPluginRequestTimeout(wait.Patience) }

func (n *node) nriRuntime() *nriRuntime {
	dir, err := os.MkdirTemp("", "bhnri") // short, for a socket's path
	n.must(err)
	n.t.Cleanup(func() { os.RemoveAll(dir) })
	return &nriRuntime{n: n, name: "containerd", socket: filepath.Join(dir, "nri.sock")}
}

func (r *nriRuntime) key() string { return "nri: " + r.socket }

func (r *nriRuntime) start() {
	r.n.t.Helper()
	synchronize := func(ctx context.Context, send adaptation.SyncCB) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		_, err := send(ctx, r.pods, r.containers)
		return err
	}
	update := func(context.Context, []*nri.ContainerUpdate) ([]*nri.ContainerUpdate, error) { return nil, nil }
	none := filepath.Join(r.n.dir, "no-plugins")
	a, err := adaptation.New(r.name, "2.3.0", synchronize, update,
		adaptation.WithSocketPath(r.socket+"~"), adaptation.WithPluginPath(none), adaptation.WithPluginConfigPath(none))
	r.n.must(err)
	r.n.must(a.Start())
	r.Adaptation = a

	// The library leaves its connections open when it stops, so they pass through a relay.
	l, err := net.Listen("unix", r.socket)
	r.n.must(err)
	running, cancel := context.WithCancel(ctx)
	r.stop = func() { l.Close(); cancel(); a.Stop() }
	r.n.t.Cleanup(r.stop)
	go func() {
		for {
			plugin, err := l.Accept()
			if err != nil {
				return
			}
			go relayNRI(running, plugin, r.socket+"~")
		}
	}()
}

func relayNRI(ctx context.Context, plugin net.Conn, socket string) {
	defer plugin.Close()
	runtime, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer runtime.Close()
	ctx, cancel := context.WithCancel(ctx)
	go func() { _, _ = io.Copy(plugin, runtime); cancel() }()
	go func() { _, _ = io.Copy(runtime, plugin); cancel() }()
	<-ctx.Done()
}

func (p *pod) nriSandbox() *nri.PodSandbox {
	return &nri.PodSandbox{
		Id: p.id, Name: p.name, Namespace: "shop", Uid: "uid-" + p.id,
		Labels: map[string]string{"app": strings.TrimRight(p.name, "-0123456789"), "io.kubernetes.pod.uid": "uid-" + p.id},
		Linux:  &nri.LinuxPodSandbox{Namespaces: []*nri.LinuxNamespace{{Type: "ipc"}, {Type: "network", Path: p.path()}}},
	}
}

// runPod creates a sandbox, without a container.
func (r *nriRuntime) runPod(ctx context.Context, sandbox *nri.PodSandbox) error {
	defer r.BlockPluginSync().Unblock()
	if err := r.RunPodSandbox(ctx, &nri.RunPodSandboxRequest{Pod: sandbox}); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pods = append(r.pods, sandbox)
	return nil
}

func (r *nriRuntime) createContainer(p *pod) error {
	defer r.BlockPluginSync().Unblock()
	c := &nri.Container{Id: "in-" + p.id, PodSandboxId: p.id, CreatedAt: time.Now().UnixNano()}
	_, err := r.CreateContainer(ctx, &nri.CreateContainerRequest{Pod: p.nriSandbox(), Container: c})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.containers = append(r.containers, c)
	return err
}

// list adds a pod and its containers without an event.
func (r *nriRuntime) list(p *pod, containers ...nri.ContainerState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pods = append(r.pods, p.nriSandbox())
	for _, state := range containers {
		r.containers = append(r.containers, &nri.Container{Id: "in-" + p.id, PodSandboxId: p.id, State: state, CreatedAt: time.Now().UnixNano()})
	}
}

func (r *nriRuntime) stopPod(p *pod) {
	r.n.t.Helper()
	defer r.BlockPluginSync().Unblock()
	r.n.must(r.StopPodSandbox(ctx, &nri.StopPodSandboxRequest{Pod: p.nriSandbox()}))
}

func (p *process) awaitNRI(want bool) {
	p.n.t.Helper()
	eventually(p.n.t, "the NRI connection", func() error {
		s, err := p.client.Status(ctx)
		if err == nil && s.NRI != want {
			err = fmt.Errorf("connected: %t, want %t", s.NRI, want)
		}
		return err
	})
}

const badSendsNothing = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: bad, namespace: shop}
spec: {podSelector: {matchLabels: {app: bad}}, policyTypes: [Egress]}`

// nriNode starts a runtime, and a daemon under which pods named bad may not call the pod cart.
func nriNode(t *testing.T) (r *nriRuntime, start func(keys ...string) *process, cart *pod) {
	n := newNode(t)
	n.must(os.WriteFile(filepath.Join(n.dir, "policies", "bad.yaml"), []byte(badSendsNothing), 0o600))
	r = n.nriRuntime()
	r.start()
	cart = n.pod("cart-1")
	cart.serve(8080)
	return r, func(keys ...string) *process {
		d := n.start(append(keys, r.key(), "defaultMode: enforce", "onDeny: Reject")...)
		d.awaitNRI(true)
		return d
	}, cart
}

func TestNRIAttachesMissedPods(t *testing.T) {
	t.Parallel()
	r, start, cart := nriNode(t)
	n, d := r.n, start()

	// A pod that the chain attached stays as it is.
	d.add(cart)
	before, err := d.workload(cart.id)
	n.must(err)
	relabelled := cart.nriSandbox()
	relabelled.Labels["app"] = "other"
	n.must(r.runPod(ctx, relabelled))
	if after, err := d.workload(cart.id); err != nil || after.Service != before.Service || !after.Applied.Equal(before.Applied) {
		t.Errorf("the chained pod is now %+v, %v; want %+v", after, err, before)
	}

	// Each of many pods has its verdict as soon as the runtime has the answer.
	var pods []*pod
	for i := range 30 {
		pods = append(pods, n.pod(fmt.Sprintf("%s-%d", []string{"bad", "web"}[i%2], i)))
	}
	var starting sync.WaitGroup
	for i, p := range pods {
		starting.Go(func() {
			if err := r.runPod(ctx, p.nriSandbox()); err != nil {
				t.Errorf("%s: %v", p.name, err)
			} else if err := p.reaches(cart.v4, 8080); (err == nil) != (i%2 == 1) {
				t.Errorf("the first call of %s: %v", p.name, err)
			}
		})
	}
	starting.Wait()
	if w, err := d.workload(pods[0].id); err != nil || !w.Guarded || !w.StartSeen || len(w.Addrs) != 2 || len(w.Labels) != 1 {
		t.Errorf("got %+v, %v; want a guard, a seen start, both addresses and only the label app", w, err)
	}

	n.must(r.runPod(ctx, &nri.PodSandbox{Id: "agent", Name: "agent", Namespace: "shop", Linux: &nri.LinuxPodSandbox{}}))
	if _, err := d.workload("agent"); err == nil {
		t.Error("a pod on the host network became a workload")
	}
	broken := pods[0].nriSandbox()
	broken.Id, broken.Linux.Namespaces[1].Path = "broken", filepath.Join(n.dir, "missing")
	if err := r.runPod(ctx, broken); err == nil || !strings.Contains(err.Error(), "would start without its rules") {
		t.Errorf("a pod that cannot get rules: got %v, want a refusal", err)
	}

	r.stopPod(pods[0])
	if _, err := d.workload(pods[0].id); err == nil || strings.Contains(n.in(n.name, "nft", "list", "tables"), "bulkhead-"+pods[0].host+"\n") {
		t.Error("a stopped pod kept its workload or its guard")
	}
	d.stop()
	n.must(d.err) // no goroutine is left
}

func TestNRIAfterRestarts(t *testing.T) {
	t.Parallel()
	r, start, cart := nriNode(t)
	n, d := r.n, start()
	n.must(r.runPod(ctx, cart.nriSandbox()))

	// While the daemon is down, one pod starts open. Another gets only its sandbox, as with required_plugins.
	d.kill()
	ran, held := n.pod("bad-1"), n.pod("bad-2")
	eventually(t, "the runtime to notice", func() error { return r.runPod(ctx, ran.nriSandbox()) })
	n.must(r.createContainer(ran))
	n.must(r.runPod(ctx, held.nriSandbox()))
	n.must(ran.reaches(cart.v4, 8080))

	d = start()
	n.must(r.createContainer(held))
	n.must(held.isDenied(cart.v4, 8080))
	d.wantAlert(alert.Tamper, "for the open start", func(a alert.Alert) bool {
		return strings.Contains(a.Reason, "bad-1 ran without rules") && strings.Contains(a.Advice, "required_plugins")
	})
	n.must(ran.isDenied(cart.v4, 8080))
	if all := d.alertsOf(alert.Tamper); len(all) != 1 {
		t.Errorf("got %+v, want no alert for the pod in which nothing ran", all)
	}
}

// Where the list keeps being rewritten, some pods are chained, and CRI-O passes no labels to the chain.
func TestNRILabelsChainedPods(t *testing.T) {
	t.Parallel()
	r, start, cart := nriNode(t)
	r.stop()
	r.name = "cri-o"
	r.start()
	n, d := r.n, start()
	d.add(cart)

	chained := n.pod("bad-1")
	d.cni(chained.kubelet())
	n.must(chained.reaches(cart.v4, 8080))
	n.must(r.runPod(ctx, chained.nriSandbox()))
	n.must(chained.isDenied(cart.v4, 8080))
}

// A runtime that gets no answer in time starts the pod and drops the daemon, which then still reads the request.
func TestNRIAfterALateAnswer(t *testing.T) {
	t.Parallel()
	r, start, cart := nriNode(t)
	n, d := r.n, start()
	n.must(r.runPod(ctx, cart.nriSandbox()))

	late := n.pod("bad-1")
	n.must(d.cmd.Process.Signal(syscall.SIGSTOP))
	waiting, giveUp := context.WithCancel(ctx)
	time.AfterFunc(time.Second, giveUp) // a deadline would be sent to the daemon
	if err := r.runPod(waiting, late.nriSandbox()); err == nil {
		t.Fatal("a stopped daemon answered")
	}
	r.list(late, nri.ContainerState_CONTAINER_RUNNING)
	n.must(late.reaches(cart.v4, 8080))
	n.must(d.cmd.Process.Signal(syscall.SIGCONT))
	eventually(t, "the late attachment", func() error { return late.isDenied(cart.v4, 8080) })
	r.stop()
	r.start()
	d.wantAlert(alert.Tamper, "for the open start", func(a alert.Alert) bool {
		return strings.Contains(a.Reason, "bad-1 ran without rules") && strings.Contains(a.Reason, "in time")
	})
}

// Without a connection, a pod can get as far as a created container, or past an init container, which NRI does not list.
func TestNRIWithPodsBetweenContainers(t *testing.T) {
	t.Parallel()
	r, start, cart := nriNode(t)
	n, server := r.n, grpc.NewServer()
	created, initialized, idle := n.pod("bad-1"), n.pod("bad-2"), n.pod("bad-3")
	records := &afterInit{pod: initialized}
	l, err := net.Listen("unix", r.socket+".cri")
	n.must(err)
	cri.RegisterRuntimeServiceServer(server, records)
	go func() { _ = server.Serve(l) }() // until it is stopped
	defer server.Stop()
	d := start("crio: " + r.socket + ".cri")
	n.must(r.runPod(ctx, cart.nriSandbox()))

	r.stop()
	d.awaitNRI(false)
	r.list(created, nri.ContainerState_CONTAINER_CREATED)
	r.list(initialized)
	r.list(idle)
	records.created.Store(time.Now().UnixNano())
	r.start()
	d.awaitNRI(true)

	for _, p := range []*pod{created, idle} {
		block := r.BlockPluginSync()
		n.must(r.StartContainer(ctx, &nri.StartContainerRequest{Pod: p.nriSandbox(), Container: &nri.Container{Id: "in-" + p.id}}))
		block.Unblock()
		n.must(p.isDenied(cart.v4, 8080))
	}
	for _, p := range []*pod{created, initialized} {
		d.wantAlert(alert.Tamper, "for "+p.name, func(a alert.Alert) bool { return strings.Contains(a.Reason, p.name+" ran without rules") })
	}
	if all := d.alertsOf(alert.Tamper); len(all) != 2 {
		t.Errorf("got %+v, want one alert for each pod that had a container", all)
	}
}

func TestNRIReadiness(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	_, kubernetes := n.serveAPI()
	list := filepath.Join(n.dir, "10-pods.conflist")
	n.must(os.WriteFile(list, []byte(`{"cniVersion":"1.0.0","name":"pods","plugins":[{"type":"cilium-cni"}]}`), 0o600))
	r := n.nriRuntime()
	d := n.start(strings.Replace(kubernetes, "{", "{cniConfDir: "+n.dir+", ", 1), r.key(), "metrics: 127.0.0.1:10270")
	browser := n.browser()
	want := func(attachment string, code int, metric string) {
		t.Helper()
		eventually(t, "the attachment "+attachment, func() error {
			s, _ := d.client.Status(ctx)
			ready, _, _ := fixture.Get(browser, "http://127.0.0.1:10270/readyz")
			_, metrics, _ := fixture.Get(browser, "http://127.0.0.1:10270/metrics")
			if s.Attachment != attachment || ready != code || !strings.Contains(metrics, "\nbulkhead_attached_through_nri "+metric) {
				return fmt.Errorf("got %q and status %d, want status %d and the metric %s", s.Attachment, ready, code, metric)
			}
			return nil
		})
	}

	want("", 503, "0")
	r.start()
	want(api.AttachmentNRI, 200, "1")
	r.stop()
	want("", 503, "0")
	r.start()
	want(api.AttachmentNRI, 200, "1")
	n.must(os.WriteFile(list, []byte(`{"cniVersion":"1.0.0","name":"pods","plugins":[{"type":"ptp"},{"type":"bulkhead-cni"}]}`), 0o600))
	want(api.AttachmentChain, 200, "0")
}
