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
	n.reportMemory(title)
	row("CPU per replaced peer: "+title, "%s", churn)
	row("CPU for an unrelated object: "+title, "%s", unrelated)
	row("CPU for an ADD: "+title, "%s", recordCPU("CPU for an ADD: "+title, n.addCost()))
}

// measurePodRanges measures the widest policy in a cluster whose Node objects have the ranges of their pods.
func measurePodRanges() {
	n := startNode(newCluster(5000).withPodRanges(), "enforce")
	n.addPods(110)
	n.apply(allNamespaces)
	const title = "`all` with pod ranges, 110 local pods of 5,000"
	churn := n.medianCost(func() { n.cluster.replacePod(n.cluster.next() % homePods) })
	n.reportMemory(title)
	row("CPU per replaced peer: "+title, "%s", recordCPU("CPU per replaced peer: "+title, churn))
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
	narrow := n.addCost()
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
	blocks := n.addCost()
	row("CPU for an ADD: `all` with `podBlocks`, "+title, "%s, %.1f× the %s of `narrow`", ms(blocks), blocks.Seconds()/narrow.Seconds(), ms(narrow))
}

// churnCost replaces peers of all local pods, and compares the daemon's CPU time with the floor for the same number
// of transactions. The floor is measured between the replacements, under the same load.
func (n *node) churnCost(title string) string {
	const replaced = 15
	floor, before := newFloor(len(n.pods)+1, homePods), n.transactions()
	var daemon, transaction []time.Duration
	for i := range replaced {
		daemon = append(daemon, n.cost(func() { n.cluster.replacePod(i * homePods / replaced) }))
		transaction = append(transaction, (floor.round()+floor.round())/2)
	}
	count := (n.transactions() - before + replaced/2) / replaced
	kernel := median(transaction) * time.Duration(count)
	n.verify()
	cpu := recordCPU("CPU per replaced peer: "+title, median(daemon))
	return fmt.Sprintf("%s, %.1f× the kernel's %s for %d transactions", cpu, median(daemon).Seconds()/kernel.Seconds(), ms(kernel), count)
}

func (n *node) unrelatedCost(title string) string {
	c := n.cluster
	service := n.medianCost(func() { i := c.next(); c.put(serviceObject("team21", fmt.Sprint("new", i), i)) })
	node := n.medianCost(func() { i := c.next(); c.put(nodeObject(fmt.Sprint("new", i), i)) })
	return fmt.Sprintf("Service %s, Node %s",
		recordCPU("CPU for an unrelated Service: "+title, service), recordCPU("CPU for an unrelated Node: "+title, node))
}

// addCost measures the start of a pod, and removes the new pods afterwards.
func (n *node) addCost() time.Duration {
	before := len(n.pods)
	cost := n.medianCost(func() { n.addPods(1) })
	for _, p := range n.pods[before:] {
		n.stopPod(p)
	}
	n.pods = n.pods[:before]
	return cost
}
