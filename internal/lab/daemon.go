package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/holder"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// configure writes what a node's daemon reads: its configuration, the inventory with every address
// filled in, the policies.
func (s *State) configure(n *Node, inv *kube.Inventory, more map[string]any) error {
	for _, dir := range []string{"inventory", "policies", "state"} {
		if err := os.MkdirAll(filepath.Join(n.Dir, dir), 0o755); err != nil {
			return err
		}
	}
	config := map[string]any{
		"socket": n.Socket(), "node": n.Name,
		"stateDir": filepath.Join(n.Dir, "state"), "policyDir": n.policyDir(), "inventoryDir": filepath.Join(n.Dir, "inventory"),
		"holder":   n.holder(),
		"alertLog": filepath.Join(n.Dir, "alerts.jsonl"), "defaultMode": s.Mode, "allowDNS": s.AllowDNS,
		"containerd": "", "podman": "", "docker": "", "crio": "", // never attach the machine's own containers
	}
	if len(s.Resolvers) > 0 {
		config["resolvers"] = s.Resolvers
	}
	maps.Copy(config, more)
	if s.Joined {
		config["cluster"] = s.cluster(n, more["cluster"])
	}
	b, err := yaml.Marshal(config)
	if err != nil {
		return err
	}
	errs := []error{
		os.WriteFile(n.config(), b, 0o644),
		s.writeInventory(n, inv, false),
	}
	for i, d := range inv.Policies {
		// Blank lines in front keep the line numbers of the file that the user wrote.
		name := fmt.Sprintf("%03d-%s.yaml", i+1, strings.TrimSuffix(filepath.Base(d.File), filepath.Ext(d.File)))
		text := strings.Repeat("\n", max(d.Line-1, 0)) + d.Text
		errs = append(errs, os.WriteFile(filepath.Join(n.policyDir(), name), []byte(text), 0o644))
	}
	return errors.Join(errs...)
}

func (n *Node) config() string    { return filepath.Join(n.Dir, "config.yaml") }
func (n *Node) policyDir() string { return filepath.Join(n.Dir, "policies") }
func (n *Node) holder() string    { return filepath.Join(n.Dir, "holder.sock") }
func (n *Node) log() string       { return filepath.Join(n.Dir, "bulkheadd.log") }

// inventory is the manifests as the daemons shall see them: the pods that run with the addresses
// that they have, and nothing that a daemon does not read.
func (s *State) inventory(n *Node, inv *kube.Inventory, allPods bool) ([]byte, error) {
	var items []any
	for _, name := range slices.Sorted(maps.Keys(inv.Namespaces)) {
		items = append(items, &corev1.Namespace{
			TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"},
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: inv.Namespaces[name]},
		})
	}
	for _, other := range s.Nodes {
		items = append(items, node(other, inv.Nodes[other.Name].Labels))
	}
	running := map[string]*Pod{}
	for _, p := range s.Pods {
		running[p.String()] = p
	}
	for i := range inv.Pods {
		p := inv.Pods[i].DeepCopy()
		p.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}
		if pod := running[p.Namespace+"/"+p.Name]; pod != nil {
			if !allPods && !s.inInventory(n, pod) {
				continue
			}
			p.Spec.NodeName = pod.Node
			p.UID = ""
			p.Status.PodIP = pod.Addrs[0].String()
			p.Status.PodIPs = nil
			for _, a := range pod.Addrs {
				p.Status.PodIPs = append(p.Status.PodIPs, corev1.PodIP{IP: a.String()})
			}
		}
		items = append(items, p)
	}
	for _, svc := range inv.Services {
		items = append(items, service(svc))
		items = append(items, endpointSlices(svc)...)
	}
	return json.MarshalIndent(map[string]any{"apiVersion": "v1", "kind": "List", "items": items}, "", " ")
}

// startHolder starts a node's socket holder and waits until it listens.
func (l *Lab) startHolder(ctx context.Context, n *Node) error {
	name := "holder " + n.Name
	log := filepath.Join(n.Dir, "holder.log")
	if err := l.spawn(n.NetNS, name, log, filepath.Join(l.Bin, "bulkheadd"), "holder", "--socket", n.holder()); err != nil {
		return err
	}
	return l.awaitProcess(ctx, name, log, func() error { return ProbeHolder(n.holder()) })
}

// ProbeHolder returns nil if a holder accepts connections. The socket file exists before it does.
func ProbeHolder(socket string) error {
	c, err := holder.Dial(socket)
	if err != nil {
		return err
	}
	return c.Close()
}

// startDaemon starts a node's bulkheadd; ready waits for it.
func (l *Lab) startDaemon(n *Node) error {
	return l.spawn(n.NetNS, "bulkheadd "+n.Name, n.log(), filepath.Join(l.Bin, "bulkheadd"), "--config", n.config())
}

// StartDaemon starts a node's daemon again, after StopDaemon or KillDaemon, and waits until it
// answers.
func (l *Lab) StartDaemon(ctx context.Context, node string) error {
	n := l.node(node)
	if n == nil {
		return fmt.Errorf("node %s: not in lab %s", node, l.Name)
	}
	if err := l.startDaemon(n); err != nil {
		return err
	}
	return l.ready(ctx, n)
}

// Holding says whether a node's daemon, which is not touched, finds a holder when it starts the next
// time, and ends or starts that holder. What one held is nobody's when it ends.
func (l *Lab) Holding(ctx context.Context, node string, held bool) error {
	n := l.node(node)
	if n == nil {
		return fmt.Errorf("node %s: not in lab %s", node, l.Name)
	}
	runs := l.processes("holder " + node)
	switch {
	case held && len(runs) == 0:
		return l.startHolder(ctx, n)
	case !held:
		return errors.Join(end(runs), os.RemoveAll(n.holder()))
	}
	return nil
}

// StopDaemon ends a node's daemon with SIGTERM; its rules stay.
func (l *Lab) StopDaemon(node string) error { return end(l.daemon(node)) }

// KillDaemon ends a node's daemon with SIGKILL, as a crash would; its rules stay.
func (l *Lab) KillDaemon(node string) error { return l.signal(node, unix.SIGKILL) }

// FreezeDaemon stops a node's daemon where it is (SIGSTOP): its sockets are open and nobody answers.
func (l *Lab) FreezeDaemon(node string) error { return l.signal(node, unix.SIGSTOP) }

// ThawDaemon lets a frozen daemon go on.
func (l *Lab) ThawDaemon(node string) error { return l.signal(node, unix.SIGCONT) }

// signal sends a signal to a node's daemon; after SIGKILL it waits until the process is gone.
func (l *Lab) signal(node string, sig unix.Signal) error {
	pids := l.daemon(node)
	if len(pids) == 0 {
		return fmt.Errorf("node %s: no daemon runs", node)
	}
	for _, pid := range pids {
		if err := unix.Kill(pid, sig); err != nil {
			return fmt.Errorf("node %s: pid %d: %w", node, pid, err)
		}
	}
	if sig == unix.SIGKILL {
		return end(pids)
	}
	return nil
}

// DaemonPID is the process of a node's daemon; 0 when none runs.
func (l *Lab) DaemonPID(node string) int {
	for _, pid := range l.daemon(node) {
		return pid
	}
	return 0
}

func (l *Lab) daemon(node string) []int { return l.processes("bulkheadd " + node) }

// processes are those that were recorded under a name.
func (s *State) processes(name string) []int {
	var out []int
	for pid, what := range recorded(s.Dir) {
		if what == name {
			out = append(out, pid)
		}
	}
	return out
}

// ready waits until the node's daemon responds on its socket, or has ended.
func (l *Lab) ready(ctx context.Context, n *Node) error {
	c := api.NewClient(n.Socket())
	defer c.Close()
	return l.awaitDaemon(ctx, n, func() error {
		_, err := c.Status(ctx)
		return err
	})
}

func (s *State) awaitDaemon(ctx context.Context, n *Node, check func() error) error {
	return s.awaitProcess(ctx, "bulkheadd "+n.Name, n.log(), check)
}

// awaitProcess polls until check succeeds. It fails as soon as the process that was recorded under name has ended.
func (s *State) awaitProcess(ctx context.Context, name, log string, check func() error) error {
	err := wait.Every(ctx, 20*time.Millisecond, func() error {
		err := check()
		if err != nil && len(s.processes(name)) == 0 {
			return wait.Abort(errors.New("the process has ended"))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w; its log ends:\n%s", name, err, tail(log))
	}
	return nil
}

// inForce waits until every daemon has taken every policy and every pod holds a ruleset.
func (s *State) inForce(ctx context.Context) error {
	for _, n := range s.Nodes {
		if err := s.nodeInForce(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

func (s *State) nodeInForce(ctx context.Context, n *Node) error {
	c := api.NewClient(n.Socket())
	defer c.Close()
	pods := 0
	for _, p := range s.Pods {
		if p.Node == n.Name && !p.HostNetwork {
			pods++
		}
	}
	return s.awaitDaemon(ctx, n, func() error {
		st, err := c.Status(ctx)
		var list []api.Workload
		if err == nil {
			list, err = c.Workloads(ctx)
		}
		switch {
		case err != nil:
			return err
		case len(st.PolicyErrors) > 0:
			return wait.Abort(fmt.Errorf("policies refused:\n%s", strings.Join(st.PolicyErrors, "\n")))
		case st.Policies < s.Policies:
			return fmt.Errorf("%d of %d active policies", st.Policies, s.Policies)
		}
		return asError(s.unsettled(list, pods))
	})
}

// asError returns nil for an empty message.
func asError(message string) error {
	if message == "" {
		return nil
	}
	return errors.New(message)
}

// unsettled says what is still missing on a node; empty when nothing is.
func (s *State) unsettled(list []api.Workload, pods int) string {
	local := 0
	for _, w := range list {
		if !w.Local {
			continue
		}
		if w.Error != "" {
			return fmt.Sprintf("workload %s/%s: %s", w.Namespace, w.Name, w.Error)
		}
		if !w.Applied.IsZero() && w.Mode == s.Mode {
			local++
		}
	}
	if local < pods {
		return fmt.Sprintf("%d of %d workloads have their rules", local, pods)
	}
	return ""
}

// node writes a Node back as a manifest, with the addresses that it has in the lab.
func node(n *Node, labels identity.Labels) *corev1.Node {
	out := &corev1.Node{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Node"}, ObjectMeta: metav1.ObjectMeta{Name: n.Name, Labels: labels}}
	for _, a := range n.Known {
		out.Status.Addresses = append(out.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a.String()})
	}
	return out
}

// service writes a Service back as a manifest. Load balancer addresses become external IPs.
func service(svc identity.KubeService) *corev1.Service {
	out := &corev1.Service{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Service"},
		ObjectMeta: metav1.ObjectMeta{Namespace: svc.Namespace, Name: svc.Name},
		Spec:       corev1.ServiceSpec{Selector: svc.Selector},
	}
	if svc.LocalTraffic {
		out.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	}
	for _, a := range svc.Addrs {
		if len(svc.ClusterIPs) == 0 || slices.Contains(svc.ClusterIPs, a) {
			out.Spec.ClusterIPs = append(out.Spec.ClusterIPs, a.String())
		} else {
			out.Spec.ExternalIPs = append(out.Spec.ExternalIPs, a.String())
		}
	}
	for _, p := range svc.Ports {
		target := intstr.FromInt32(int32(p.Target))
		if p.TargetName != "" {
			target = intstr.FromString(p.TargetName)
		}
		out.Spec.Ports = append(out.Spec.Ports, corev1.ServicePort{
			Name: p.Name, Protocol: corev1.Protocol(p.Protocol.String()), Port: int32(p.Port), TargetPort: target, NodePort: int32(p.NodePort),
		})
	}
	return out
}
