package main

import (
	"fmt"
	"time"
)

const meshPods = 100

var httpsAnywhere = shape{"port 443 anywhere", `{policyTypes: [Egress], egress: [{ports: [{port: 443}]}]}`}

// measureMesh measures 100 local pods with 500 policies, and then with one more that allows a port of every address.
func measureMesh() {
	const title = "`mesh`, 100 local pods"
	n := startNode(newCluster(1), "enforce")
	n.addPods(meshPods)
	for i := range meshPods {
		for _, s := range meshShapes(i) {
			n.cluster.put(s.objectNamed(s.name))
		}
	}
	n.settle()
	n.verify()
	n.awaitFreedMemory()
	n.reportMemory(title)

	added := title + ", with " + httpsAnywhere.name
	cost := n.cost(func() { n.apply(httpsAnywhere) })
	n.awaitFreedMemory()
	n.reportMemory(added)
	row("CPU for the change: "+added, "%s", ms(cost))
	record("CPU for the change: "+added, cost.Seconds()*1000, "ms")
}

// meshShapes returns the policies of one pod. It has two local clients, two local servers, and a client on another node.
func meshShapes(pod int) (out []shape) {
	app := func(number int) string { return fmt.Sprintf("{matchLabels: {app.kubernetes.io/name: app%d}}", number) }
	neighbor := func(distance int) string { return app((pod+distance+meshPods)%meshPods + 1) }
	from := func(peer string) string {
		return "policyTypes: [Ingress], ingress: [{from: [{podSelector: " + peer + "}], ports: [{port: 8080}]}]"
	}
	to := func(peer string) string {
		return "policyTypes: [Egress], egress: [{to: [{podSelector: " + peer + "}], ports: [{port: 8080}]}]"
	}
	for i, rule := range []string{from(neighbor(-1)), from(neighbor(-2)), to(neighbor(1)), to(neighbor(2)), from(app(0))} {
		out = append(out, shape{fmt.Sprintf("p%d-%d", pod, i), "{podSelector: " + neighbor(0) + ", " + rule + "}"})
	}
	return out
}

// awaitFreedMemory waits until the kernel has freed replaced rules and sets, which it does in the background.
func (n *node) awaitFreedMemory() {
	n.await("kernel memory to stop falling", func() bool {
		before := n.kernelMiB()
		time.Sleep(3 * time.Second)
		return n.kernelMiB() >= before
	})
}
