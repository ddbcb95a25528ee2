package story

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"
)

const (
	firstNodePort   = 31000
	lastServiceSlot = 255 // Services with a node port take their cluster IPs from the end of the range
)

// expose creates the Services of a pod.
func (c *cniHost) expose(p *pod) {
	s, f := p.service, c.w.families()[0]
	put := func(name, clusterIP string, ports ...object) {
		spec := object{"clusterIP": clusterIP, "selector": object{"app": s.app}, "ports": ports}
		if ports[0]["nodePort"] != nil {
			spec["type"] = "NodePort"
		}
		c.objects.put(object{"apiVersion": "v1", "kind": "Service", "metadata": object{"name": name, "namespace": s.project}, "spec": spec})
	}

	if s.resolves {
		put("resolver", f.dnsService, object{"protocol": "UDP", "port": dnsPort, "targetPort": c.w.resolverPort()})
	}
	if s.exposed && !s.clusterIP.IsValid() {
		s.clusterIP, s.firstBackend = netip.MustParseAddr(fmt.Sprintf(f.services, p.serial)), p
		put(s.serviceName(), s.clusterIP.String(), object{"name": "web", "port": webPort},
			object{"name": "data", "port": dataPort}, object{"name": "echo", "protocol": "UDP", "port": echoPort})
	}
	if s.forwarded && c.w.kubernetes && !s.entry.IsValid() {
		s.entry = netip.AddrPortFrom(netip.MustParseAddr(fmt.Sprintf(f.services, lastServiceSlot-p.serial)), uint16(firstNodePort+p.serial))
		put(fmt.Sprint("entry", p.serial), s.entry.Addr().String(), object{"port": webPort, "nodePort": s.entry.Port()})
	}
}

// serviceName returns the name of the Service of an exposed service.
func (s *service) serviceName() string { return fmt.Sprint("balancer", s.firstBackend.serial) }

// isReachedByService reports whether a call to a service also goes through its Service. Datagrams do so only while that
// has its first backend: unlike kube-proxy, the story does not delete the translations that lead to a former one.
func (s *service) isReachedByService(c call) bool {
	return s.clusterIP.IsValid() && (c.isTCP() || s.pods[len(s.pods)-1] == s.firstBackend)
}

// routeServices does the work of kube-proxy, and of a BPF datapath. It leads each Service to its newest pod.
func (w *world) routeServices() {
	changed := false
	route := func(protocol identity.Protocol, addr netip.Addr, port uint16, s *service, targetPort uint16) {
		from, to := netip.AddrPortFrom(addr, port), []netip.AddrPort{netip.AddrPortFrom(w.newest(s.id).addrs[0], targetPort)}
		changed = changed || !slices.Equal(w.routes[from].Backends, to)
		w.routes[from] = bpfpath.Service{Addr: from, Protocol: protocol, Backends: to}
		if !slices.Contains(w.backends, to[0].Addr()) {
			w.backends = append(w.backends, to[0].Addr())
		}
	}
	for _, s := range w.running() {
		if s.resolves && !w.compose {
			route(identity.UDP, netip.MustParseAddr(w.zone.family.dnsService), dnsPort, s, w.resolverPort())
		}
		if s.clusterIP.IsValid() {
			route(identity.TCP, s.clusterIP, webPort, s, webPort)
			route(identity.TCP, s.clusterIP, dataPort, s, dataPort)
			route(identity.UDP, s.clusterIP, echoPort, s, echoPort)
		}
		if s.entry.IsValid() {
			route(identity.TCP, s.entry.Addr(), webPort, s, webPort)
		}
	}
	if !changed {
		return
	}

	version := map[family]string{ipv4: "ip", ipv6: "ip6"}[w.zone.family]
	rules := []string{"table " + version + " proxy { chain services { type nat hook prerouting priority -100; }; }", "flush table " + version + " proxy"}
	for _, r := range w.routes {
		rules = append(rules, fmt.Sprintf("add rule %s proxy services %[1]s daddr %s %s dport %d dnat to %s",
			version, r.Addr.Addr(), strings.ToLower(r.Protocol.String()), r.Addr.Port(), r.Backends[0]))
	}
	rules = append(rules, w.nodePortRules(version)...)
	for _, h := range w.hosts {
		h.run("nft -f -", rules...)
		h.sysctl("netfilter/nf_conntrack_udp_timeout", "180") // a late response must find its translation, also on a busy machine
		if h.datapath != nil {
			must(h.datapath.SetServices(slices.Collect(maps.Values(w.routes))))
		}
	}
}

// nodePortRules forward the node ports. Like those of kube-proxy, they masquerade every client.
func (w *world) nodePortRules(version string) (rules []string) {
	const mark = "0x4000"
	for _, s := range filter(w.running(), func(s *service) bool { return s.entry.IsValid() }) {
		rules = append(rules, fmt.Sprintf("add rule %s proxy services fib daddr type local tcp dport %d meta mark set %s dnat to %s",
			version, s.entry.Port(), mark, netip.AddrPortFrom(w.newest(s.id).addrs[0], webPort)))
	}
	if len(rules) == 0 {
		return nil
	}
	return append(rules, "table "+version+" proxy { chain sources { type nat hook postrouting priority 100; meta mark "+mark+" masquerade; }; }")
}

// forgetEndedBackends removes the translations that lead to no running pod. A denied attempt leaves one for two minutes,
// and a later connection that happens to get its port would follow it.
func (w *world) forgetEndedBackends() {
	var alive []netip.Addr
	for _, s := range w.running() {
		for _, p := range s.pods {
			alive = append(alive, p.addrs...)
		}
	}
	isAlive := func(a netip.Addr) bool { return slices.Contains(alive, a) }
	ended := translatedTo(slices.DeleteFunc(slices.Clone(w.backends), isAlive))
	w.backends = filter(w.backends, isAlive)
	addressFamily := map[family]netlink.InetFamily{ipv4: unix.AF_INET, ipv6: unix.AF_INET6}[w.zone.family]

	for _, h := range w.hosts {
		if h.datapath != nil {
			must(h.datapath.KeepBackends(alive))
		}
		if len(ended) > 0 {
			h.enter(func() error {
				_, err := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, addressFamily, ended)
				return err
			})
		}
	}
}

// translatedTo matches the TCP connections that a Service has led to one of its addresses.
type translatedTo []netip.Addr

func (backends translatedTo) MatchConntrackFlow(f *netlink.ConntrackFlow) bool {
	backend, _ := netip.AddrFromSlice(f.Reverse.SrcIP) // the zero address matches nothing
	return f.Forward.Protocol == unix.IPPROTO_TCP && !f.Forward.DstIP.Equal(f.Reverse.SrcIP) && slices.Contains(backends, backend.Unmap())
}
