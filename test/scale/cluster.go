package main

import (
	_ "embed"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// The layout of the cluster.
const (
	podBlock    = "10.128.0.0/11"
	remoteBlock = "10.128.0.0/12" // a /24 for each other node
	gateway     = "10.144.0.1"    // the node's own pods follow it
	stranger    = "198.51.100.1"

	homeNamespace = "shop" // of the local pods
	homePods      = 2000   // remote pods in it
	namespacePods = 100    // pods in each other namespace
	servicePods   = 10
	nodePods      = 50
)

// podYAML is a pod of a Deployment as an API server returns it, with a sidecar and managed fields.
//
//go:embed testdata/pod.yaml
var podYAML []byte

var podTemplate = sync.OnceValue(func() (p corev1.Pod) {
	check(yaml.UnmarshalStrict(podYAML, &p))
	return p
})

// podSpec is what differs between pods.
type podSpec struct {
	namespace, app, node string
	serial               int
	addr                 netip.Addr
}

func (p podSpec) name() string { return fmt.Sprintf("%s-7d4b9c8f6d-%05x", p.app, p.serial) }
func (p podSpec) uid() string  { return fmt.Sprintf("6f1c0a52-3b7e-4d19-9a55-%012x", p.serial) }

func (p podSpec) object() object {
	started := metav1.NewTime(time.Now())
	return object{kind: "Pod", build: func() livetest.Message {
		o := podTemplate()
		o.Namespace, o.Name, o.UID, o.Labels = p.namespace, p.name(), types.UID(p.uid()), maps.Clone(o.Labels)
		o.Labels["app.kubernetes.io/name"], o.Labels["app.kubernetes.io/instance"] = p.app, p.app
		o.OwnerReferences = []metav1.OwnerReference{o.OwnerReferences[0]}
		o.OwnerReferences[0].Name, o.Spec.NodeName, o.Status.StartTime = p.app+"-7d4b9c8f6d", p.node, &started
		if p.addr.IsValid() {
			o.Status.PodIP, o.Status.PodIPs = p.addr.String(), []corev1.PodIP{{IP: p.addr.String()}}
		}
		return &o
	}}
}

// offset returns the nth address after base.
func offset(base string, n int) netip.Addr {
	a := netip.MustParseAddr(base).As4()
	binary.BigEndian.PutUint32(a[:], binary.BigEndian.Uint32(a[:])+uint32(n))
	return netip.AddrFrom4(a)
}

func namespaceObject(name, env string) object {
	return object{kind: "Namespace", build: func() livetest.Message {
		return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"env": env}}}
	}}
}

func nodeObject(name string, number int, podRanges ...string) object {
	return object{kind: "Node", build: func() livetest.Message {
		return &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name, corev1.LabelOSStable: "linux",
				corev1.LabelArchStable: "amd64", corev1.LabelTopologyZone: fmt.Sprint("zone-", number%3), corev1.LabelInstanceTypeStable: "large"}},
			Spec:   corev1.NodeSpec{PodCIDRs: podRanges},
			Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: offset("172.16.0.1", number).String()}}},
		}
	}}
}

func serviceObject(namespace, app string, number int) object {
	return object{kind: "Service", build: func() livetest.Message {
		addr := offset("10.96.0.10", 3*number).String()
		return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: app}, Spec: corev1.ServiceSpec{
			Selector: map[string]string{"app.kubernetes.io/name": app}, ClusterIP: addr, ClusterIPs: []string{addr},
			Ports: []corev1.ServicePort{{Name: "http", Protocol: corev1.ProtocolTCP, Port: 80, TargetPort: intstr.FromInt32(serverPort)}}}}
	}}
}

// cluster is the objects of the other nodes. The home namespace and every second other one are labeled env=prod.
type cluster struct {
	*apiServer
	pods   []podSpec
	slots  []int // unused places for pods, shuffled so that the addresses of a service are not adjacent
	serial int   // of the latest object
}

func newCluster(pods int) *cluster {
	c := &cluster{apiServer: newAPIServer(), slots: rand.New(rand.NewPCG(1, 1)).Perm(pods + 4*nodePods)}
	c.put(namespaceObject(homeNamespace, "prod"))
	c.put(nodeObject(nodeName, c.next()))
	for i := range len(c.slots) / nodePods {
		c.put(nodeObject(fmt.Sprint("worker-", i), c.next()))
	}
	for i := range pods {
		namespace, app := homeNamespace, fmt.Sprint("app", i/servicePods)
		if i >= homePods {
			namespace = fmt.Sprint("team", i/namespacePods)
		}
		if i >= homePods && i%namespacePods == 0 {
			c.put(namespaceObject(namespace, []string{"prod", "dev"}[i/namespacePods%2]))
		}
		if i%servicePods == 0 {
			c.put(serviceObject(namespace, app, i/servicePods))
		}
		c.pods = append(c.pods, c.startPod(namespace, app))
	}
	return c
}

// withPodRanges adds the range of each node's pods to its object, as most network plugins do.
func (c *cluster) withPodRanges() *cluster {
	c.put(nodeObject(nodeName, c.next(), offset(gateway, -1).String()+"/24"))
	for i := range (len(c.pods) + len(c.slots)) / nodePods {
		c.put(nodeObject(fmt.Sprint("worker-", i), c.next(), offset("10.128.0.0", i<<8).String()+"/24"))
	}
	return c
}

func (c *cluster) next() int {
	c.serial++
	return c.serial
}

func (c *cluster) startPod(namespace, app string) podSpec {
	slot := c.slots[0]
	c.slots = c.slots[1:]
	p := podSpec{namespace, app, fmt.Sprint("worker-", slot/nodePods), c.next(), offset("10.128.0.2", slot/nodePods<<8+slot%nodePods*5)}
	c.put(p.object())
	return p
}

// replacePod deletes a pod and starts another of its service.
func (c *cluster) replacePod(i int) {
	c.delete(c.pods[i].object())
	c.pods[i] = c.startPod(c.pods[i].namespace, c.pods[i].app)
}
