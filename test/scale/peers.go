package main

import (
	"fmt"
	"time"
)

// measureSize measures a node with a narrow policy.
func measureSize(pods, local int) {
	n := startNode(newCluster(pods), "enforce")
	n.addPods(local)
	n.apply(tenPeers)
	n.reportMemory(fmt.Sprintf("`narrow`, %d local pods of %s", local, thousands(pods)))
}

// measurePeers measures a wide policy in a cluster of 5,000 pods.
func measurePeers(s shape, local int) {
	n := startNode(newCluster(5000), "enforce")
	n.addPods(local)
	n.apply(s)
	title := fmt.Sprintf("`%s`, %d local pods of 5,000", s.name, local)
	churn := n.churnCost(title)
	unrelated := n.unrelatedCost(title)
	add := n.addCost(title)
	n.reportMemory(title)
	row("CPU per replaced peer: "+title, "%s", churn)
	row("CPU for an unrelated object: "+title, "%s", unrelated)
	row("CPU for an ADD: "+title, "%s", ms(add))
}

// measurePodRanges measures the widest policy in a cluster whose Node objects have the ranges of their pods.
func measurePodRanges() {
	n := startNode(newCluster(5000).withPodRanges(), "enforce")
	n.addPods(110)
	n.apply(allNamespaces)
	const title = "`all` with pod ranges, 110 local pods of 5,000"
	churn := n.meanCost("CPU per replaced peer: "+title, func() { n.cluster.replacePod(n.cluster.next() % homePods) }, nil)
	n.reportMemory(title)
	row("CPU per replaced peer: "+title, "%s", ms(churn))
}

// measureLarge measures a cluster of 50,000 pods.
func measureLarge() {
	const title = "50 local pods of 50,000"
	n := startNode(newCluster(50000), "enforce")
	first := n.cpu()
	n.addPods(50)
	peak := n.peakMiB()
	n.restart()
	restart, restartPeak := n.cpu(), n.peakMiB()
	lists := n.cluster.podLists.Load()
	n.cluster.Expire("Pod")
	n.await("the second list", func() bool { return n.cluster.podLists.Load() > lists })
	n.settle()
	row("peak RSS: no policy, "+title, "first start %.0f, restart %.0f, second list %.0f MiB", peak, restartPeak, n.peakMiB())
	row("CPU for a start: no policy, "+title, "first start %.1f s, restart %.1f s", first.Seconds(), restart.Seconds())

	n.apply(tenPeers)
	narrow := n.addCost("`narrow`, " + title)
	n.apply(prodNamespaces)
	churn := n.churnCost("`prod`, " + title)
	unrelated := n.unrelatedCost("`prod`, " + title)
	n.reportMemory("`prod`, " + title)
	row("CPU per replaced peer: `prod`, "+title, "%s", churn)
	row("CPU for an unrelated object: `prod`, "+title, "%s", unrelated)

	n.config["podBlocks"] = []string{podBlock}
	n.restart()
	n.reportMemory("restart under `prod`, " + title)
	n.apply(allNamespaces)
	blocks := n.addCost("`all` with `podBlocks`, " + title)
	row("CPU for an ADD: `all` with `podBlocks`, "+title, "%s, %.1f× the %s of `narrow`", ms(blocks), blocks.Seconds()/narrow.Seconds(), ms(narrow))
}

// churnCost replaces peers of all local pods, and compares the daemon's CPU time with the floor for the same number
// of transactions. The floor is measured between the replacements, under the same load.
func (n *node) churnCost(title string) string {
	floor, before := newFloor(len(n.pods)+1, homePods), n.transactions()
	var transaction []time.Duration
	daemon := n.meanCost("CPU per replaced peer: "+title,
		func() { n.cluster.replacePod(len(transaction) * homePods / costSamples) },
		func() { transaction = append(transaction, (floor.round()+floor.round())/2) })
	count := (n.transactions() - before + costSamples/2) / costSamples
	kernel := median(transaction) * time.Duration(count)
	n.verify()
	return fmt.Sprintf("%s, %.1f× the kernel's %s for %d transactions", ms(daemon), daemon.Seconds()/kernel.Seconds(), ms(kernel), count)
}

func (n *node) unrelatedCost(title string) string {
	c := n.cluster
	addService := func() { i := c.next(); c.put(serviceObject("team21", fmt.Sprint("new", i), i)) }
	addNode := func() { i := c.next(); c.put(nodeObject(fmt.Sprint("new", i), i)) }
	service := n.meanCost("CPU for an unrelated Service: "+title, addService, nil)
	node := n.meanCost("CPU for an unrelated Node: "+title, addNode, nil)
	return fmt.Sprintf("Service %s, Node %s", ms(service), ms(node))
}

// addCost measures the start of one more pod.
func (n *node) addCost(title string) time.Duration {
	before := len(n.pods)
	return n.meanCost("CPU for an ADD: "+title, func() { n.addPods(1) }, func() {
		n.stopPod(n.pods[before])
		n.pods = n.pods[:before]
		n.settle()
	})
}
