package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/backends"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/helddenial"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/logguard"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/names"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/probes"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sockets"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/usage"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet/topology"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ErrWithdrawn is returned to callers that wait for a workload that has ended.
var ErrWithdrawn = errors.New("workload ended")

// workload is the network namespace of one local container. Its goroutine is the only writer of the rules; others
// send it requests.
type workload struct {
	dp     *Manager
	log    *slog.Logger
	id     string
	cookie uint64

	adopted     bool // a previous daemon managed the workload
	interrupted bool // that daemon was killed while it created or deleted the tables

	reconciles chan struct{}    // size 1: a reconcile is due
	wakes      chan struct{}    // size 1: a monitor has work
	rounds     chan monitor.Due // size 1: periodic checks are due
	calls      chan func()      // run by the goroutine
	ctx        context.Context  // ended by end, or when the daemon stops
	end        context.CancelCauseFunc
	done       chan struct{} // closed when the goroutine has ended

	handle nsHandle

	scope    monitor.Scope
	monitors []monitor.Monitor // flowLog, usage, names, tamper and probes
	flowLog  *logguard.Log
	usage    *usage.Meter
	names    *names.Tracker
	lookups  *lookups.Watcher
	tamper   *tamper.Detector
	probes   *probes.Endpoint
	*sockets.Inspector

	legacy    legacyWatch
	untouched atomic.Pointer[untouched]
	dns       atomic.Pointer[dnsInputs] // of the latest reconcile
	clients   backends.DeniedClients
	denied    atomic.Pointer[[]ruleset.Access] // the denied clients of the latest reconcile
	refused   atomic.Pointer[state.Refusals]   // of the active rules
	basis     atomic.Pointer[basis]            // nil until the first compilation
	denials   atomic.Pointer[sharedDenials]    // nil before the first reconcile
	copies    atomic.Int64                     // CIDRs of large groups in the active rules
	overflow  atomic.Uint64                    // packets that found a set of peers full
	formed    formedSources

	nodeAccess    atomic.Pointer[nodefilter.NodeAccess] // as the node filter has it; nil before the first reconcile
	listed        atomic.Bool                           // a Pod object describes the workload
	probesUnknown atomic.Bool                           // its node is not closed for the lack of that object

	deniedPeers  deniedPeers
	countedPeers countedPeers
	held         helddenial.Holder
	recent       recentChanges
	revoked      revokedConnections
	sessions     earlySessions
	needsPolling atomic.Bool   // the goroutine has something to check every second
	inode        atomic.Uint64 // of the namespace; 0 until it is open
	rewirings    atomic.Int32  // network changes about which the engine is being queried
	leaving      atomic.Int32  // DELs that wait for their turn; the runtime may continue meanwhile

	mu       sync.Mutex
	record   store.Workload
	cause    string    // the cause of the latest call of schedule
	behind   time.Time // time of the oldest change that the rules do not reflect yet, or zero
	applying time.Time // the value of behind while a reconcile is applying that change
	changing time.Time // the start of the reconcile whose result the history has not received yet, or zero
	waiters  []chan error
	state    activeRules
	inputs   *inputs                 // the inputs of state; nil during a reconcile and after a failed one
	places   map[string]tamper.Place // the locations of the interfaces, by their CNI name; replaced, never modified
	found    map[string]time.Time    // when each interface without an ADD was discovered
	attached time.Time               // time of the last ADD; zero if it was before this daemon started
	rewired  time.Time               // when an ADD, a DEL or the engine last changed the interfaces

	layout     topology.Layout
	hookChecks map[int]hookCheck // by the index of the host end
}

// activeRules describes the rules in the namespace of a workload.
type activeRules struct {
	Spec    firewall.Spec
	Valid   bool // spec is active
	applied time.Time
	Update  [2]time.Time // the start and end of the latest update
	err     error        // of the latest reconcile

	policies *policy.Set // of the latest successful reconcile
	isolated bool        // the policies are those of a quarantine
}

// written returns the sides whose entries are in the kernel.
func (a activeRules) written() policy.Sides {
	if a.Spec.Mode == policy.Learn {
		return policy.Sides{}
	}
	return a.Spec.Sides
}

// The causes of a workload's end.
var (
	errStopping  = errors.New("the daemon stops") // the rules stay
	errRulesKept = errors.New("left")             // the rules stay: another workload takes them over, or the kernel deletes them
	errRemoved   = errors.New("removed")          // the rules are removed
)

func (w *workload) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.record.Namespace + "/" + w.record.Name
}

// Record returns the current record. Callers must not modify its slices or maps.
func (w *workload) Record() store.Workload {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.record
}

func (w *workload) replace(r store.Workload) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.EqualFunc(announcedInterfaces(w.record), announcedInterfaces(r), tamper.SameInterface) {
		w.rewired = time.Now()
	}
	w.record = r
}

// Active returns the state of the applied rules.
func (w *workload) Active() activeRules {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

// Spec returns the specification of the active rules.
func (w *workload) Spec() firewall.Spec { return w.Active().Spec }

// Adopted reports whether a previous daemon had the workload.
func (w *workload) Adopted() bool { return w.adopted }

// HasInterface reports whether the workload has an interface of that name.
func (w *workload) HasInterface(ifname string) bool {
	return slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool { return i.Name == ifname })
}

// schedule schedules a reconcile and does not wait.
func (w *workload) schedule(cause string) {
	w.mu.Lock()
	w.cause = cause
	if w.behind.IsZero() {
		w.behind = time.Now()
	}
	w.mu.Unlock()
	routine.Wake(w.reconciles)
}

// requestSync schedules a reconcile. The channel receives its result unless the workload ends.
func (w *workload) requestSync(cause string) <-chan error {
	result := make(chan error, 1)
	w.mu.Lock()
	w.waiters = append(w.waiters, result)
	w.mu.Unlock()
	w.schedule(cause)
	return result
}

// sync schedules a reconcile and waits for its result.
func (w *workload) sync(ctx context.Context, cause string) error {
	return w.await(ctx, w.requestSync(cause))
}

// await waits for the result of a requested reconcile.
func (w *workload) await(ctx context.Context, result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-w.done:
		return ErrWithdrawn
	case <-ctx.Done():
		return ctx.Err()
	}
}

// withNamespace runs f on the workload's goroutine and waits for it. The namespace is nil if it could not be opened.
func (w *workload) withNamespace(ctx context.Context, f func(*firewall.Namespace) error) error {
	result := make(chan error, 1)
	run := func() { result <- f(w.handle.ns) }
	select {
	case w.calls <- run:
	case <-w.done:
		return ErrWithdrawn
	case <-ctx.Done():
		return ctx.Err()
	}
	return w.await(ctx, result)
}

// identity returns the workload for the index, which fills in missing labels, service and ports from the inventory.
// listed means that the inventory has the pod. If the Kubernetes API has it, only its labels count.
func (w *workload) identity(listed, inAPI bool) identity.Workload {
	r := w.Record()
	switch {
	case inAPI:
		r.Labels = nil
		listed = true
	case len(r.Labels) == 0 && !listed:
		r.Labels = r.RuntimeLabels
	}
	me := identity.Workload{
		ID:        r.ID,
		Namespace: r.Namespace,
		Name:      r.Name,
		Node:      w.dp.cfg.Node,
		Labels:    r.Labels,
		Addrs:     store.AddrsOf(r.Interfaces),
		Local:     true,
		Source:    identity.SourceCNI,
		Since:     r.Since,
		Adopted:   !r.StartSeen && !r.JustStarted,
		Resolvers: r.Resolvers,
	}
	me.ClusterDomain = identity.ClusterDomainOf(r.Search)
	me.OpenLookups = r.OpenLookups
	interfaces, _ := w.interfaces() // the reconcile reports the error
	me.BypassesNode = bypassesNode(interfaces)
	me.Networks = networksOf(r.Interfaces)
	for _, p := range r.Published {
		me.HostPorts = append(me.HostPorts, identity.HostPort{
			Addr:      p.Host.Addr(),
			Protocol:  p.Protocol,
			Port:      p.Host.Port(),
			Target:    p.Port,
			Published: true,
		})
	}
	if r.Service != "" && !listed {
		me.Service = identity.Service{Namespace: r.Namespace, Name: r.Service}
		me.ServiceAccount = identity.AccountNamed(r.ServiceAccount)
	} else if len(r.Labels) > 0 || !listed {
		me.Service = identity.ServiceOfPod(r.Namespace, r.Name, identity.Owner{}, r.Labels, w.dp.cfg.LabelOrder)
	}
	return me
}

// networksOf returns the CNI network of each address that an ADD announced, or nil if there is none.
func networksOf(interfaces []store.Interface) (networks map[netip.Addr]string) {
	for _, i := range interfaces {
		if i.Found || i.Network == "" {
			continue
		}
		for _, a := range i.Addrs {
			if networks == nil {
				networks = map[netip.Addr]string{}
			}
			networks[a] = i.Network
		}
	}
	return networks
}

// interfaces converts the record's interfaces for package firewall.
func (w *workload) interfaces() ([]firewall.Interface, error) {
	var out []firewall.Interface
	w.mu.Lock()
	stored := w.record.Interfaces
	places := w.places
	bypassed := w.layout.Bypassed
	w.mu.Unlock()
	for _, i := range stored {
		p, located := places[i.Name]
		if located && p.Absent {
			continue
		}
		mac, err := net.ParseMAC(i.MAC)
		if err != nil && i.MAC != "" {
			return nil, fmt.Errorf("interface %s: %w", i.Name, err)
		}
		inNestedNamespace := located && p.Index == 0
		ifc := firewall.Interface{
			Name:      cmp.Or(p.Name, i.Name),
			Host:      i.Host,
			HostIndex: i.HostIndex,
			MAC:       mac,
			Addrs:     slices.Concat(i.Addrs, i.Formed),
			Machine:   inNestedNamespace || slices.Contains(bypassed, p.Index),
		}
		if i.HostIndex != 0 {
			redirect := w.dp.host.RedirectOf(i.HostIndex)
			ifc.Detour = redirect.Detour
			ifc.Gateways = redirect.Gateways
			ifc.Unseen = redirect.Unseen
			ifc.UnseenCause = redirect.UnseenCause
			if redirect.Unseen != "" { // a guard on the host end would not see the frames
				ifc.Host = ""
				ifc.HostIndex = 0
			}
		}
		out = append(out, ifc)
	}
	return out, nil
}

// Verify compares the rules of a workload in the kernel with the desired ones.
func (dp *Manager) Verify(ctx context.Context, target Workload) error {
	w := target.internal()
	if err := w.sync(ctx, "check"); err != nil {
		return err
	}
	return w.withNamespace(ctx, func(ns *firewall.Namespace) error {
		if ns == nil {
			return errors.New("not opened yet")
		}
		_, err := retryRead(ns.Check)
		return err
	})
}

// present reports whether the workload's namespace is still at its path. The inode of an open namespace cannot be
// reused, so comparing it is enough. The cookie is read only if the inode differs.
func (w *workload) present(g *nsHandle) bool {
	r := w.Record()
	var st unix.Stat_t
	if g.ns != nil && unix.Stat(r.NetNS, &st) == nil && st.Ino == g.inode {
		return true
	}
	cookie, err := netns.Cookie(r.NetNS)
	return err == nil && cookie == r.Cookie
}

// ID returns the container ID.
func (w *workload) ID() string { return w.id }

// Context returns a context that ends with the workload.
func (w *workload) Context() context.Context { return w.ctx }

// Log returns a logger that names the workload.
func (w *workload) Log() *slog.Logger { return w.log }

// Attached returns the time of the last ADD, or zero if that was before this daemon started.
func (w *workload) Attached() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.attached
}
