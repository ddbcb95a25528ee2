package story

import "github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"

// wireBPF returns a function that has BPF programs route a pod and translate its Services, as Cilium does. The next
// pod loads the programs of all hosts that lack them.
func wireBPF(variant bpfpath.Variant) func(*world, *pod) {
	return func(w *world, p *pod) {
		for _, h := range filter(w.hosts, func(h *host) bool { return h.datapath == nil }) {
			var err error
			h.datapath, err = bpfpath.Open(bpfpath.Config{Variant: variant, Netns: h.path(), Uplink: "up0"})
			must(err)
			h.open = append(h.open, h.datapath)
			clear(w.routes) // it has no Services yet
		}
		must(p.host.datapath.AddPod(bpfpath.Pod{Veth: p.veth, Addrs: p.addrs, Netns: p.path()}))
	}
}
