package main

import (
	"fmt"
	"strings"
)

// measureBlocks measures the kernel memory that one more egress rule adds to each pod.
func measureBlocks() {
	const pods = 30
	n := startNode(newCluster(500), "enforce")
	n.addPods(pods)
	n.apply(tenPeers)
	n.awaitFreedMemory()
	before := n.kernelMiB()

	toBlocks := func(count int, format string) string {
		var peers []string
		for i := range count {
			peers = append(peers, fmt.Sprintf("{ipBlock: {cidr: '"+format+"'}}", 2*i))
		}
		return "{to: [" + strings.Join(peers, ", ") + "], ports: [{port: 443}]}"
	}
	for _, added := range []struct{ name, rule string }{
		{"one IPv4 block", toBlocks(1, "198.18.%d.0/24")},
		{"8 IPv4 blocks", toBlocks(8, "198.18.%d.0/24")},
		{"9 IPv4 blocks", toBlocks(9, "198.18.%d.0/24")},
		{"one IPv6 block", toBlocks(1, "2001:db8:%x::/48")},
		{"9 IPv6 blocks", toBlocks(9, "2001:db8:%x::/48")},
		{"a port range of one IPv4 peer", "{to: [{ipBlock: {cidr: 198.18.0.1/32}}], ports: [{port: 8000, endPort: 9000}]}"},
	} {
		n.cluster.put(shape{spec: "{policyTypes: [Egress], egress: [" + added.rule + "]}"}.objectNamed("added"))
		n.settle()
		n.verify()
		n.awaitFreedMemory()
		row("kernel memory per pod for "+added.name, "%.0f KiB", (n.kernelMiB()-before)*1024/pods)
	}
}
