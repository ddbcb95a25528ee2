//go:build e2e && nri

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"
)

// TestBesideExclusiveBPFNetwork installs the chart on nodes like those of an unchanged Cilium: BPF programs route the pods
// and translate Services, and the network tolerates no other CNI plugin. It needs containerd 2 and KUBE_NETWORK=ptp.
func TestBesideExclusiveBPFNetwork(t *testing.T) {
	built := t.TempDir()
	if err := build("../..", runtime.GOARCH, built); err != nil {
		t.Fatal(err)
	}
	admin := newWorkstation(t, built)
	routeWithBPF(t, "1", "2")
	keepChainExclusive(t, "1", "2")

	admin.run("helm install bulkhead " + load(t, built, "v0.0.1") + " --namespace bulkhead-system --create-namespace --set config.defaultMode=alert")
	t.Cleanup(func() { uninstall(admin) })
	awaitRollout(t)
	admin.await("kubectl bulkhead doctor", "warn  attachment NRI: new pods start open while the daemon is down", "another program keeps removing it")
	admin.run("kubectl bulkhead status --details", "attachment NRI: new pods start open while the daemon is down\n")

	t.Run("quick start", func(t *testing.T) { followQuickStart(admin.in(t)) })
	t.Run("first packets", func(t *testing.T) { countFirstPackets(admin.in(t)) })
}

// keepChainExclusive restores the list of each node whenever it differs, and removes all other files beside it.
func keepChainExclusive(t *testing.T, nodes ...string) {
	const script = `cd /etc/cni/net.d; list=10-pods.conflist; cp $list /run/$list
		while sleep 0.5; do
			cmp -s $list /run/$list || { cp /run/$list new~; mv new~ $list; }
			rm -f *.bulkhead.conflist
		done`
	for _, node := range nodes { // the loop ends with its node
		if err := exec.Command("../../test/kube/cluster", "start", node, "exclusive", "sh", "-c", script).Run(); err != nil {
			t.Fatal(err)
		}
	}
}

// routeWithBPF gives nodes the BPF datapath, and keeps its Services current until the test ends.
func routeWithBPF(t *testing.T, nodes ...string) {
	ctx, cancel := context.WithCancel(context.Background())
	var routines sync.WaitGroup
	var datapaths []*bpfpath.Node
	t.Cleanup(func() {
		cancel()
		routines.Wait()
		for _, d := range datapaths {
			d.Close()
		}
	})
	report := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
	for _, node := range nodes {
		d, err := bpfpath.Open(bpfpath.Config{Variant: bpfpath.Packet, Netns: "/run/netns/" + os.Getenv("KUBE_CLUSTER") + "-" + node, Uplink: "eth0"})
		if err != nil {
			t.Fatal(err)
		}
		datapaths = append(datapaths, d)
		if services, ok := clusterServices(); ok {
			report(d.SetServices(services))
		}
		routines.Go(func() { report(d.Follow(ctx)) })
	}
	routines.Go(func() {
		for ctx.Err() == nil {
			if services, ok := clusterServices(); ok {
				for _, d := range datapaths {
					report(d.SetServices(services))
				}
			}
			time.Sleep(time.Second)
		}
	})
}

// clusterServices returns the cluster IPs with their ready backends, or false if the API server does not respond.
func clusterServices() (out []bpfpath.Service, ok bool) {
	var services corev1.ServiceList
	var slices discoveryv1.EndpointSliceList
	for path, into := range map[string]any{"/api/v1/services": &services, "/apis/discovery.k8s.io/v1/endpointslices": &slices} {
		if json.Unmarshal([]byte(kubectl("", "get", "--raw", path)), into) != nil {
			return nil, false
		}
	}

	backends := map[[3]string][]netip.AddrPort{} // by namespace, Service and name of the port
	for _, slice := range slices.Items {
		for _, port := range slice.Ports {
			key := [3]string{slice.Namespace, slice.Labels[discoveryv1.LabelServiceName], *port.Name}
			for _, e := range slice.Endpoints {
				if e.Conditions.Ready == nil || *e.Conditions.Ready {
					backends[key] = append(backends[key], netip.AddrPortFrom(netip.MustParseAddr(e.Addresses[0]), uint16(*port.Port)))
				}
			}
		}
	}
	for _, s := range services.Items {
		addr, err := netip.ParseAddr(s.Spec.ClusterIP)
		if err != nil {
			continue // headless
		}
		for _, port := range s.Spec.Ports {
			protocol, _ := identity.ParseProtocol(string(port.Protocol)) // the API server has validated it
			out = append(out, bpfpath.Service{
				Addr: netip.AddrPortFrom(addr, uint16(port.Port)), Protocol: protocol, Backends: backends[[3]string{s.Namespace, s.Name, port.Name}],
			})
		}
	}
	return out, true
}

// eagerPods call a denied port of the machine outside the cluster as their first act, and then an allowed one.
const eagerPods = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: eager}
spec: {podSelector: {}, policyTypes: [Egress], egress: [{ports: [{port: 9998}]}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: eager}
spec:
  replicas: 0
  selector: {matchLabels: {app: eager}}
  template:
    metadata: {labels: {app: eager}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - {name: a, image: "localhost/pause:1", command: [/bin/sh, -c, 'for port in 9999 9998; do nc -w 1 172.30.0.100 $port; done; sleep 1200']}
`

// countFirstPackets starts pods under enforcement, and counts their packets outside the cluster.
func countFirstPackets(w *workstation) {
	const pods = 10
	w.write("count.nft", `table ip first {
		set denied { type ipv4_addr; flags dynamic; }
		set allowed { type ipv4_addr; flags dynamic; }
		chain input { type filter hook prerouting priority raw; tcp dport 9999 add @denied { ip saddr }; tcp dport 9998 add @allowed { ip saddr }; }
	}`+"\n")
	w.write("eager.yaml", eagerPods)
	w.run("nft -f count.nft; kubectl create namespace eager; kubectl label namespace eager bulkhead.dev/mode=enforce")
	w.t.Cleanup(func() { w.run("nft delete table ip first; kubectl delete namespace eager") })
	w.run(fmt.Sprintf("kubectl -n eager apply -f eager.yaml; kubectl -n eager scale deployment/eager --replicas=%d", pods))

	senders := func(out string) int { return strings.Count(out, "10.244.") }
	w.awaitMatch("nft list set ip first allowed", "all pods", func(out string) bool { return senders(out) >= pods })
	if out := w.run("nft list set ip first denied"); senders(out) > 0 {
		w.t.Errorf("denied packets left these pods:\n%s", out)
	}
}
