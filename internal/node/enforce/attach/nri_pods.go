package attach

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach/nri"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// The runtime asks about one pod at a time, so every wait delays all pods of the node, and is shorter than in an ADD.
const (
	nriLabelsWait = 400 * time.Millisecond // for each source of the pod's labels
	nriPeersWait  = 300 * time.Millisecond // until its peers on this and other nodes know it
)

// nriPods implements [nri.Handler].
type nriPods struct {
	h    *Handler
	life context.Context // of the work that continues after its answer
	work sync.WaitGroup

	mu        sync.Mutex
	attaching map[string]*podAttachment // by ID
	last      *podAttachment            // of the latest admission, which is the only one whose answer may have been lost
}

// podAttachment runs beside the wait for it, because it can block on the store or the kernel.
type podAttachment struct {
	pod        nri.Pod
	onlyLabels bool        // the chain has attached the pod, so it does not run without rules
	alerted    atomic.Bool // its open start has raised an alert
	done       chan struct{}

	// valid once done is closed
	err   error
	ended time.Time
}

// followNRI attaches the pods that the chain misses, until ctx ends.
func (h *Handler) followNRI(ctx context.Context) error {
	if h.cfg.NRI == "" {
		h.nri.settle()
		return nil
	}
	pods := &nriPods{h: h, life: ctx, attaching: map[string]*podAttachment{}}
	defer pods.work.Wait()
	return nri.Client{Socket: h.cfg.NRI, Handler: pods, Log: h.log}.Run(ctx)
}

func (p *nriPods) Connected(runtime string, pods []nri.Pod) {
	p.h.log.Info("registered with NRI", "runtime", runtime, "count", len(pods))
	p.h.nri.set(runtime, pods)
	routine.Wake(p.h.chain.Wake)
	routine.Wake(p.h.rescan)

	p.mu.Lock()
	defer p.mu.Unlock()
	if job := p.last; job != nil && !job.onlyLabels {
		p.work.Go(func() { p.h.alertIfOvertaken(p.life, job) })
	}
	p.last = nil
}

func (p *nriPods) Disconnected() {
	p.h.nri.set("", nil)
	routine.Wake(p.h.chain.Wake)
}

// FailsClosed follows the failure policy that the installer was given for the chain, and the emergency switch. The runtime
// keeps the answer for a whole connection, which may outlast a grace period, so auto counts as closed.
func (p *nriPods) FailsClosed() bool {
	return install.ReadRecord(p.h.cfg.StateDir).FailurePolicy != "open" && !downtime.Files(p.h.cfg.Socket).SwitchIsOn()
}

// Admit returns when a pod has its rules. As in the chain, the failure policy decides only if the daemon is late or not
// ready, and any other error refuses the pod. Once the answer is due, nothing that can block precedes it.
func (p *nriPods) Admit(ctx context.Context, pod nri.Pod) error {
	h := p.h
	due, _ := ctx.Deadline()
	job := p.attachOnce(pod, due)
	if job == nil {
		return nil
	}
	name := pod.Namespace + "/" + pod.Name
	noteStart := func(err error) { p.work.Go(func() { downtime.Files(h.cfg.Socket).NoteStart(name, err) }) }
	inGrace := h.inGrace()
	args := map[string]string{"K8S_POD_NAMESPACE": pod.Namespace, "K8S_POD_NAME": pod.Name}
	quarantined := downtime.Files(h.cfg.Socket).Quarantines().Cover(api.CNIRequest{ContainerID: pod.ID, Args: args, Labels: pod.Labels})
	failsClosed := p.FailsClosed() && !inGrace || quarantined
	err := apirow.Errorf(api.NotReady, "its rules were not active in time")
	if routine.Wait(ctx, job.done) && p.life.Err() == nil {
		err = job.err
	}
	if err == nil || errors.Is(err, hostnet.ErrHostNamespace) {
		noteStart(nil)
		return nil
	}

	if failsClosed || !api.HasCode(err, api.NotReady) {
		event := "pod refused through NRI"
		if errors.Is(ctx.Err(), context.Canceled) { // the connection has ended, so the refusal does not arrive
			event = "the runtime stopped waiting for the rules of a pod"
		}
		p.work.Go(func() { h.log.Warn(event, "workload", name, "err", err) })
		noteStart(err)
		remedy := "try again later"
		if quarantined {
			remedy = downtime.QuarantineRefusal(name).Error()
		} else if api.HasCode(err, api.NotReady) {
			remedy += ", or allow all traffic with the emergency switch: kubectl bulkhead mode --all learn"
		}
		return fmt.Errorf("bulkheadd: pod %s would start without its rules: %w; %s", name, err, remedy)
	}
	if !job.alerted.Swap(true) && !inGrace {
		p.work.Go(func() { h.alertLetThrough(pod, err) })
	}
	return nil
}

// attachOnce returns the attachment of a pod, which it starts unless it is in progress. It returns nil if none is needed.
func (p *nriPods) attachOnce(pod nri.Pod, due time.Time) *podAttachment {
	p.mu.Lock()
	defer p.mu.Unlock()
	job := p.attaching[pod.ID]
	if needsRules := p.needsRules(pod.ID); job == nil && (needsRules || p.needsLabels(pod)) {
		job = &podAttachment{pod: pod, onlyLabels: !needsRules, done: make(chan struct{})}
		p.attaching[pod.ID] = job
		p.work.Go(func() { p.run(job, due) })
	}
	p.last = job
	return job
}

func (p *nriPods) run(job *podAttachment, due time.Time) {
	_, existed := p.h.nri.lookup(job.pod.ID)
	connected := p.h.nri.connectedAt()
	if job.onlyLabels {
		job.err = p.h.labelPod(p.life, job.pod, due)
	} else {
		job.err = p.h.attachPod(p.life, job.pod, due)
	}
	job.ended = time.Now()
	p.mu.Lock()
	delete(p.attaching, job.pod.ID)
	p.mu.Unlock()
	close(job.done)

	if existed && job.err == nil && !job.onlyLabels {
		p.h.alertIfMissed(p.life, job, connected)
	}
}

func (p *nriPods) needsRules(id string) bool {
	existing, listed := p.h.nri.lookup(id)
	if existing.Running {
		return false // rules could close its connections, so the search for unprotected containers decides
	}
	w := p.h.dataplane.Lookup(id)
	if w == nil {
		return true
	}
	// Its adoption may be in progress. CRI-O does not list a pod that it is still creating, which the search finds later.
	return !w.Active().Valid && (listed || !w.Record().StartSeen)
}

// needsLabels reports whether only NRI has the labels of a pod that the chain attached. CRI-O passes none to CNI plugins,
// so no policy would select the pod by them until the API server or the inventory describes it.
func (p *nriPods) needsLabels(pod nri.Pod) bool {
	w := p.h.dataplane.Lookup(pod.ID)
	existing, _ := p.h.nri.lookup(pod.ID)
	if w == nil || existing.Running || len(pod.Labels) == 0 || pod.Source == "containerd" { // the chain reads its record
		return false
	}
	known := p.h.index.View().Workload(pod.ID)
	return len(w.Record().RuntimeLabels) == 0 && known != nil && len(known.Labels) == 0
}

// Release removes a pod however it was attached: the runtime sends its DEL to the current chain, which may lack the plugin.
func (p *nriPods) Release(ctx context.Context, id string) {
	p.h.nri.forget(id)
	p.mu.Lock()
	late := p.attaching[id]
	p.mu.Unlock()
	done := make(chan struct{})
	p.work.Go(func() {
		defer close(done)
		if late != nil {
			<-late.done
		}
		p.h.dataplane.Remove(p.life, id, "", "NRI")
	})
	routine.Wait(ctx, done)
}

// attachPod attaches a pod that has no running container. It stops waiting for peers before the answer is due.
func (h *Handler) attachPod(ctx context.Context, pod nri.Pod, due time.Time) error {
	if pod.NetNS == "" {
		if slices.ContainsFunc(pod.Addrs, func(a netip.Addr) bool { return h.index.View().Peer(a).Kind == identity.Node }) {
			return hostnet.ErrHostNamespace
		}
		path, err := h.locate(pod.Addrs)
		if err != nil { // like a late answer, this follows the failure policy
			return apirow.Errorf(api.NotReady, "%w", err)
		}
		pod.NetNS = path
	}
	pod.Labels = h.podLabels(ctx, pod, min(nriLabelsWait, time.Until(due)/4))
	ifcs, err := podInterfaces(pod)
	if err != nil {
		return err
	}
	req := api.CNIRequest{Command: "ADD", ContainerID: pod.ID, NetNS: pod.NetNS, Interfaces: ifcs}
	existing, _ := h.nri.lookup(pod.ID)
	return h.attach(ctx, attachment{CNIRequest: req, container: pod.Container, startSeen: !existing.Ran, answerDue: due})
}

// labelPod gives an attached pod the labels of its runtime, and returns when the rules that follow from them are active.
func (h *Handler) labelPod(ctx context.Context, pod nri.Pod, due time.Time) error {
	w := h.dataplane.Lookup(pod.ID)
	if w == nil {
		return nil // it has ended
	}
	before := h.index.Generation()
	h.dataplane.Update(w, "labels", func(r *store.Workload) bool {
		h.nameByRuntime(r, api.CNIRequest{}, pod.Found)
		return true
	})
	awaitNodes := h.hooks.NotifyNodes(w, before)
	awaitPeers, err := h.dataplane.Activate(ctx, w, before)
	if err != nil {
		return apirow.Errorf(api.NotReady, "apply the labels of %s: %w", w, err)
	}

	ctx, cancel := context.WithTimeout(ctx, nriWaitForPeers(due))
	defer cancel()
	awaitPeers(ctx)
	awaitNodes(ctx)
	return nil
}

func nriWaitForPeers(due time.Time) time.Duration { return min(nriPeersWait, time.Until(due)/2) }

// podLabels waits for the object of a pod, and returns the labels that apply until it exists. Each source gets wait.
func (h *Handler) podLabels(ctx context.Context, pod nri.Pod, wait time.Duration) map[string]string {
	forObject, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	hasObject := h.hooks.AwaitPod(forObject, resolve.PodKey(pod.Namespace, pod.Name), pod.UID)
	if hasObject || pod.Source != "containerd" {
		return pod.Labels
	}

	// In NRI, containerd mixes in labels of its own and of the pause image. Its record has only those of the pod.
	forRecord, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if found, _ := h.runtimes.Labels(forRecord, pod.ID); found.Source != "" { // after an error, the mixed labels serve
		return found.Labels
	}
	return pod.Labels
}

// podInterfaces finds the interfaces of a pod. The sandbox has started, and one with its own network stack, such as
// gVisor, has taken the addresses from the kernel. They are then those that the runtime reports.
func podInterfaces(pod nri.Pod) ([]api.CNIInterface, error) {
	ifcs, err := hostnet.EngineInterfaces(pod.NetNS, pod.Addrs)
	if err != nil || len(ifcs) != 1 {
		return ifcs, err
	}
	inKernel, err := globalAddrs(pod.NetNS)
	if err == nil && len(inKernel) == 0 {
		for _, addr := range pod.Addrs {
			ifcs[0].Addrs = append(ifcs[0].Addrs, addr.String())
		}
	}
	return ifcs, err
}
