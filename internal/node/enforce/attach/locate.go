package attach

import (
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// podNamespaces matches the files on which containerd and CRI-O mount the network namespaces of pods.
const podNamespaces = "/run/netns/*"

// fromAPI is the source of a pod that only the Kubernetes API lists.
const fromAPI = "kubernetes"

const (
	// listedDelay is how long a pod that only the API lists is left to its runtime, which may be attaching or removing it.
	listedDelay = 5 * time.Second
	// unlocatedDelay is how long the API may list a pod whose namespace is gone. The kubelet reports that late.
	unlocatedDelay = 30 * time.Second
)

var errNotLocated = errors.New("its runtime reports no network namespace, and none in /run/netns has its address")

// locate finds the network namespace of a pod by its addresses. It considers only namespaces that are connected to this
// node and have no rules, and fails unless exactly one matches, because a privileged pod can assign itself any address.
func (h *Handler) locate(addrs []netip.Addr) (string, error) {
	seen := map[uint64]bool{}
	for _, w := range h.dataplane.Workloads() {
		seen[w.Record().Cookie] = true
	}

	var found []string
	paths, _ := filepath.Glob(podNamespaces) // the pattern is valid
	for _, path := range paths {
		cookie, err := netns.Cookie(path)
		if err != nil || seen[cookie] {
			continue
		}
		seen[cookie] = true
		inside, _ := globalAddrs(path) // it may have ended
		if !slices.ContainsFunc(inside, func(a netip.Addr) bool { return slices.Contains(addrs, a) }) {
			continue
		}
		if ifcs, err := hostnet.EngineInterfaces(path, nil); err == nil && len(ifcs) > 0 {
			found = append(found, path)
		}
	}
	if len(found) != 1 {
		return "", errNotLocated
	}
	return found[0], nil
}

// onlyListed remembers since when the API has listed the pods that no runtime reports.
type onlyListed struct {
	mu    sync.Mutex
	since map[string]time.Time // by ID; limited by the pods of the node
}

// update replaces the pods, and returns for how long each has been among them.
func (l *onlyListed) update(pods []*identity.Workload, now time.Time) map[string]time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	since, ages := map[string]time.Time{}, map[string]time.Duration{}
	for _, w := range pods {
		first, known := l.since[w.ID]
		if !known {
			first = now
		}
		since[w.ID], ages[w.ID] = first, now.Sub(first)
	}
	l.since = since
	return ages
}

// withListed adds the pods that the Kubernetes API has running on this node, and that neither have rules nor are in the
// runtimes' list. One whose namespace is not found has no NetNS.
func (h *Handler) withListed(list []runtimes.Container) []runtimes.Container {
	var missed []*identity.Workload
	for _, w := range h.index.View().Workloads {
		runsHere := w.Source == identity.SourceKube && w.Node == h.cfg.Node && len(w.Addrs) > 0 && !w.HostNetwork
		isSame := func(c runtimes.Container) bool { return c.Namespace == w.Namespace && c.Name == w.Name }
		if runsHere && !w.Local && h.dataplane.Find(w.Namespace+"/"+w.Name) == nil && !slices.ContainsFunc(list, isSame) {
			missed = append(missed, w)
		}
	}

	ages := h.onlyListed.update(missed, h.now())
	for _, w := range missed {
		if ages[w.ID] < listedDelay {
			continue
		}
		c := runtimes.Container{Found: runtimes.Found{Namespace: w.Namespace, Name: w.Name, Labels: w.Labels, Source: fromAPI}}
		c.ID, c.Addrs, c.Since = w.ID, w.Addrs, w.Since
		path, err := h.locate(w.Addrs)
		if err == nil {
			c.ID, c.NetNS = filepath.Base(path), path // w.ID stays that of its object
		}
		if err == nil || ages[w.ID] >= unlocatedDelay && !w.Unready { // a pod that is shutting down is unready
			list = append(list, c)
		}
	}
	return list
}
