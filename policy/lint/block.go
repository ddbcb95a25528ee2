package lint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// block checks an ipBlock.
func (l *linter) block(r *rule, path string, x policy.Peer, p peer) {
	path += ".ipBlock"
	block, err := netip.ParsePrefix(x.IPBlock.CIDR)
	if err != nil {
		return
	}
	l.hostBits(r, path+".cidr", x.IPBlock.CIDR)
	for i, e := range x.IPBlock.Except {
		l.hostBits(r, fmt.Sprintf("%s.except[%d]", path, i), e)
	}
	if len(p.ranges) == 0 {
		l.add(r.owner, path+".except", checkExcept, "the exceptions cover all of %s; the peer matches nothing", x.IPBlock.CIDR).
			fix("remove the exception that is too wide, or the peer")
		return
	}
	l.podBlock(r, path+".cidr", block.Masked(), p)
	l.serviceBlock(r, path+".cidr", block.Masked())
	l.metadataRedirect(r, path+".cidr", block)
	l.metadata(r, path+".cidr", block, p)
}

func (l *linter) hostBits(r *rule, path, text string) {
	if p, err := netip.ParsePrefix(text); err == nil && p != p.Masked() {
		l.add(r.owner, path, checkHostBits, "%s has host bits set; it is read as %s", text, p.Masked()).
			fix("write %s, or %s for a single address", p.Masked(), identity.Single(p.Addr())).replace(text, p.Masked().String())
	}
}

// podBlock reports a block that lies in the cluster's pod ranges or contains the address of a pod.
func (l *linter) podBlock(r *rule, path string, block netip.Prefix, p peer) {
	if l.view == nil || p.narrowed {
		return
	}
	if w := l.view.Owner(block.Addr()); block.IsSingleIP() && w != nil {
		l.add(r.owner, path, checkPodBlock, "%s is the address of pod %s/%s, which changes when it restarts",
			block.Addr(), w.Namespace, w.Name).
			fix("select it by its labels")
		return
	}
	if block.Bits() > 0 && covered(block, identity.Union(l.view.PodBlocks)) {
		l.add(r.owner, path, checkPodBlock, "%s is in the cluster's pod CIDRs, where addresses are reassigned", block).
			fix("select the pods by labels")
		return
	}
	if block.Bits() < smallBlock(block) {
		return
	}
	if w := l.firstIn(block); w != nil {
		l.add(r.owner, path, checkPodBlock, "%s contains pods, such as %s/%s, and pod addresses are reassigned",
			block, w.Namespace, w.Name).
			fix("select the pods by labels")
	}
}

// serviceBlock reports egress to a Service address or to the Service range, whose first address is the API server's.
func (l *linter) serviceBlock(r *rule, path string, block netip.Prefix) {
	if l.view == nil || r.dir != policy.Egress {
		return
	}
	a := block.Addr()
	if !block.IsSingleIP() {
		startsWithAPIServer := l.view.VIPNames[a.Next()] == "default/kubernetes"
		if startsWithAPIServer && l.firstIn(block) == nil {
			l.add(r.owner, path, checkServiceBlock,
				"%s is the cluster's Service range; connections to a Service are evaluated against its backends", block).
				fix("select the workloads by labels, on their own ports")
		}
		return
	}
	if l.view.Peer(a).Kind != identity.VIP { // a Service's external address may also be a node's address
		return
	}
	pods, others := l.backendTargets(a)
	const format = "%s is the address of Service %s; connections to it are evaluated against its backends"
	switch {
	case len(pods) > 0:
		l.add(r.owner, path, checkServiceBlock, format, a, l.view.VIPNames[a]).fix("select them by labels, on %s", firstFew(pods))
	case len(others) > 0:
		l.add(r.owner, path, checkServiceBlock, format, a, l.view.VIPNames[a]).fix("write %s", firstFew(others))
	}
}

// backendTargets describes the backends of a Service address: the ports of those that labels can select, and the
// addresses and ports of the others.
func (l *linter) backendTargets(service netip.Addr) (pods, others []string) {
	for _, key := range l.view.PortsOf(service) {
		for _, b := range l.view.Backends(key) {
			port := fmt.Sprintf("%s/%d", key.Protocol, b.Port)
			if w := b.Workload; w.HostNetwork || len(w.Labels) == 0 {
				for _, addr := range w.Addrs {
					others = append(others, fmt.Sprintf("%s on %s", identity.Single(addr), port))
				}
			} else if !slices.Contains(pods, port) {
				pods = append(pods, port)
			}
		}
	}
	return pods, others
}

// smallBlock returns the minimum prefix length of a block that is probably meant to select the pods
// in it.
func smallBlock(p netip.Prefix) int {
	if p.Addr().Is4() {
		return 16
	}
	return 48
}

// firstIn returns the first pod in a block by namespace and name, or nil.
func (l *linter) firstIn(block netip.Prefix) *identity.Workload {
	var first *identity.Workload
	for _, o := range l.podsIn(block) {
		if w := o.pod; first == nil || w.Namespace+"/"+w.Name < first.Namespace+"/"+first.Name {
			first = w
		}
	}
	return first
}

var (
	metadataServer = netip.MustParseAddr("169.254.169.254")
	httpPort       = singlePort(identity.TCP, 80)
)

// metadata reports an egress block for all addresses that does not exclude the cloud's metadata
// server.
func (l *linter) metadata(r *rule, path string, block netip.Prefix, p peer) {
	if r.dir != policy.Egress || r.Action != policy.ActionAllow || block.Bits() != 0 {
		return
	}
	if !httpPort.within(r.ports) || !p.contains(metadataServer) {
		return
	}
	f := l.add(r.owner, path, checkMetadata, "%s reaches the cloud's metadata server %s, which hands out the node's credentials",
		block, metadataServer)
	if r.owner.Native() {
		f.fix("use network: world, which leaves it out, or add except: [%s/32]", metadataServer)
	} else {
		f.fix("add except: [%s/32]", metadataServer)
	}
}

// noResolver reports a DNS name peer if no resolver is known.
func (l *linter) noResolver(r *rule, path, name string) {
	if l.view == nil || len(l.view.KnownResolvers()) > 0 {
		return
	}
	l.add(r.owner, path+".dnsName", checkNoResolver, "no resolver is known, so %s may never be allowed", name).
		fix("add the resolver's Service to the inventory, or check that bulkhead status lists the workload's resolvers; " +
			"if it does not, set resolvers in the daemon's configuration")
}

// clusterName reports a DNS name peer that is the cluster-internal name of a Service.
func (l *linter) clusterName(r *rule, path, name string) {
	if !strings.HasSuffix(name, ".svc.cluster.local") {
		return
	}
	f := l.add(r.owner, path+".dnsName", checkClusterName, "%s is a cluster-internal name", name)
	if parts := strings.Split(name, "."); len(parts) == 5 && parts[0] != "*" {
		f.fix("write service: {name: %s, namespace: %s}", parts[0], parts[1])
	} else {
		f.fix("select the workloads by labels")
	}
}

// redundantItems reports peers and ports that are covered by other items of the same rule.
func (l *linter) redundantItems(r *rule) {
	for i := range r.Peers {
		if emptyBlock(r.peers[i]) {
			continue
		}
		// An earlier item may make item i redundant. A later one may do so only if it is wider, so that of two equal
		// items only the later one is reported.
		takesPrecedence := func(j int) bool { return j < i || (j > i && !r.peers[j].within(r.peers[i])) }
		j := r.covering(r.peers[i], takesPrecedence)
		if j >= 0 {
			l.add(r.owner, r.peerPath(i), checkRedundant, "%s is covered by item %d of the same list, %s", r.Peers[i], j, r.Peers[j]).
				fix("remove it").as(Note)
		}
	}
	for i := range r.Ports {
		others := slices.Delete(slices.Clone(r.ports), i, i+1)
		if !r.ports[i].within(others) {
			continue
		}
		isFirstCopy := slices.Index(r.ports, r.ports[i]) == i
		if isFirstCopy && slices.Contains(r.ports[i+1:], r.ports[i]) {
			continue // the later duplicate is reported
		}
		if !l.strayPort(r, i-1) && !l.strayPort(r, i) { // strayPorts reports both items of such a pair
			l.add(r.owner, r.portPath(i), checkRedundant, "%s is covered by other items of the same list", r.Ports[i]).
				fix("remove it").as(Note)
		}
	}
}

func emptyBlock(p peer) bool { return p.kind == policy.PeerIPBlock && len(p.ranges) == 0 }
