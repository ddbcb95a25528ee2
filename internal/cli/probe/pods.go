package probe

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// startError reports a pod that does not start.
type startError struct{ pod, node, cause string }

func (e *startError) Error() string {
	return fmt.Sprintf("pod %s does not start on %s: %s", e.pod, e.node, e.cause)
}

// createPods creates the server and the clients. If the server is refused, it tries again without a host port.
func (d *deployment) createPods(ctx context.Context) error {
	d.hostPort = 20000 + rand.Int32N(10000) // below the ranges of node ports and ephemeral ports
	if err := d.create(ctx, "pods", newServer(d.nodes[0].name, d.image, d.hostPort), nil); err != nil {
		d.hostPort = 0
		d.omitted = append(d.omitted, Omission{"host port", err.Error()})
		if err := d.create(ctx, "pods", newServer(d.nodes[0].name, d.image, 0), nil); err != nil {
			return err
		}
	}
	for i, n := range d.nodes {
		if err := d.create(ctx, "pods", newPod(clientPod(i), "client", n.name, d.image, "serve"), nil); err != nil {
			return err
		}
	}
	return nil
}

// awaitPods waits until all pods run, and records the addresses to call.
func (d *deployment) awaitPods(ctx context.Context) error {
	running := func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning && len(p.Status.PodIPs) > 0 }
	server, err := d.await(ctx, serverPod, running)
	if err != nil {
		return err
	}
	for i := range d.nodes {
		if _, err := d.await(ctx, clientPod(i), running); err != nil {
			return err
		}
	}
	for _, ip := range server.Status.PodIPs {
		d.serverAddrs = append(d.serverAddrs, parseAddrs(ip.IP)...)
	}
	for i := range d.nodes {
		d.nodes[i].addrs = slices.DeleteFunc(d.nodes[i].addrs, func(a netip.Addr) bool { return !hasFamily(d.clusterIPs, a) })
	}
	if len(d.serverAddrs) == 0 {
		return fmt.Errorf("pod %s/%s has no valid address", d.namespace, serverPod)
	}
	return nil
}

// await returns a pod once it is done. If it ends or times out before that, the error is a *startError.
func (d *deployment) await(ctx context.Context, name string, done func(*corev1.Pod) bool) (*corev1.Pod, error) {
	var pod *corev1.Pod
	var getErr error
	_ = poll(ctx, startTimeout, func() bool { // a timeout is detected below, from the state of the pod
		pod = &corev1.Pod{}
		getErr = d.get(ctx, d.path("pods/"+name), pod)
		return getErr != nil || done(pod) || pod.Status.Phase == corev1.PodFailed
	})
	if err := cmp.Or(ctx.Err(), getErr); err != nil {
		return pod, err
	}
	if done(pod) {
		return pod, nil
	}
	return nil, &startError{name, pod.Spec.NodeName, d.whyNotRunning(ctx, pod)}
}

func (d *deployment) whyNotRunning(ctx context.Context, pod *corev1.Pod) string {
	if end := ended(pod); end != nil {
		return strings.TrimSpace(fmt.Sprintf("exit code %d: %s", end.ExitCode, end.Message))
	}
	var events corev1.EventList
	query := url.Values{"fieldSelector": {"type=Warning,involvedObject.name=" + pod.Name}}
	err := d.Cluster.Do(ctx, restclient.Request{Path: d.path("events"), Query: query}, &events)
	if err == nil && len(events.Items) > 0 {
		return events.Items[len(events.Items)-1].Message
	}
	return cmp.Or(pod.Status.Message, "still "+string(pod.Status.Phase)+" after "+startTimeout.String())
}

func ended(pod *corev1.Pod) *corev1.ContainerStateTerminated {
	for _, s := range pod.Status.ContainerStatuses {
		if s.Name == container {
			return s.State.Terminated
		}
	}
	return nil
}
