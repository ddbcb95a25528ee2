package clusterconn

import (
	"cmp"
	"context"
	"iter"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	// widening is the factor by which the concurrent attempts grow while no daemon answers.
	widening = 4
	// maxPending limits the concurrent attempts.
	maxPending = 256
)

// attempt is the result of opening a tunnel to one of the candidates.
type attempt struct {
	rank   int
	pod    *corev1.Pod
	tunnel *tunnel
	err    error
}

// open opens a tunnel to the first of the candidates that answers. If none does, it returns the error of the preferred one.
//
// The pod of a machine that has ended stays Ready for a while, and an attempt may then hang. So the attempts widen each
// time that d.patience passes, and the delay grows only with the logarithm of the number of such pods.
func (d *Daemon) open(ctx context.Context) (*tunnel, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next, stop := iter.Pull2(d.candidates(ctx))
	defer stop()
	widen := time.NewTicker(d.patience)
	defer widen.Stop()

	results := make(chan attempt)
	started, pending, width := 0, 0, 1
	var failure, listErr error
	for {
		for ; pending < width; pending++ {
			pod, err, more := next()
			if err != nil || !more {
				listErr = cmp.Or(listErr, err)
				break
			}
			go d.try(ctx, attempt{rank: started, pod: pod}, results)
			started++
		}
		if pending == 0 {
			return nil, cmp.Or(listErr, failure)
		}

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-widen.C:
			width = min(width*widening, maxPending)
		case a := <-results:
			pending--
			switch {
			case a.err == nil:
				d.mu.Lock()
				defer d.mu.Unlock()
				d.pod, d.daemonVersion = a.pod, a.tunnel.hello.Version
				return a.tunnel, nil
			case api.HasCode(a.err, api.Denied):
				return nil, a.err
			case a.rank == 0:
				failure = a.err
			}
		}
	}
}

// try makes an attempt and sends its result. It ends with ctx, and then closes a tunnel that nobody has received.
func (d *Daemon) try(ctx context.Context, a attempt, results chan<- attempt) {
	a.tunnel, a.err = d.client.openTunnel(ctx, a.pod, d.version)
	select {
	case results <- a:
	case <-ctx.Done():
		if a.err == nil {
			a.tunnel.Close()
		}
	}
}

// candidates yields the pod that answered last, then those of a short list, and then all others. An error ends it.
func (d *Daemon) candidates(ctx context.Context) iter.Seq2[*corev1.Pod, error] {
	return func(yield func(*corev1.Pod, error) bool) {
		d.mu.Lock()
		last := d.pod
		d.mu.Unlock()
		tried := map[string]bool{}
		offer := func(pod *corev1.Pod) bool {
			isNew := !tried[pod.Name]
			tried[pod.Name] = true
			return !isNew || yield(pod, nil)
		}
		if last != nil && !offer(last) {
			return
		}

		for _, limit := range []string{fewPods, allPods} {
			pods, err := d.client.daemonPods(ctx, d.node, limit)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range pods {
				if !offer(&pods[i]) {
					return
				}
			}
		}
	}
}
