package kubesync

import (
	"context"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact/declared"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

const (
	// manifestsAge is how long results from the API server are reused: an editor requests previews continuously.
	manifestsAge = 30 * time.Second
	// manifestsWait limits one request.
	manifestsWait = 3 * time.Second
)

// declarations is all that is kept of pod specifications. Environment values and arguments are discarded.
type declarations struct {
	workloads  []identity.Workload
	references []declared.Reference
}

type manifestCache struct {
	mu      sync.Mutex
	fetched time.Time
	result  declarations
	err     error
}

// LocalReferences returns the Services that the pods of this node name.
func (in *Inventory) LocalReferences(ctx context.Context) ([]declared.Reference, error) {
	d, err := in.declarations(ctx, &in.localPods,
		func(inv *kube.Inventory) []corev1.Pod {
			return slices.DeleteFunc(slices.Clone(inv.Pods), func(p corev1.Pod) bool { return p.Spec.NodeName != "" && p.Spec.NodeName != in.cfg.Node })
		},
		func(ctx context.Context) ([]corev1.Pod, error) {
			return in.kubernetes.source.NodePods(ctx, in.cfg.Node)
		})
	return d.references, err
}

// CronJobs returns a workload for each CronJob, and the Services that they name.
func (in *Inventory) CronJobs(ctx context.Context) ([]identity.Workload, []declared.Reference, error) {
	d, err := in.declarations(ctx, &in.cronJobs, (*kube.Inventory).CronJobPods,
		func(ctx context.Context) ([]corev1.Pod, error) { return in.kubernetes.source.CronJobPods(ctx) })
	return d.workloads, d.references, err
}

// declarations combines pods from the inventory's files and from the API server.
func (in *Inventory) declarations(ctx context.Context, cache *manifestCache, inFile func(*kube.Inventory) []corev1.Pod,
	fetch func(context.Context) ([]corev1.Pod, error)) (declarations, error) {
	var pods []corev1.Pod
	in.change.Lock()
	for _, file := range in.inventoryFiles.Good {
		pods = append(pods, inFile(file.Value)...)
	}
	in.change.Unlock()
	out := in.declarationsOf(pods)
	if in.kubernetes == nil {
		return out, nil
	}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if time.Since(cache.fetched) > manifestsAge {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), manifestsWait) // later callers share the result
		defer cancel()
		pods, cache.err = fetch(ctx)
		cache.result, cache.fetched = in.declarationsOf(pods), time.Now()
	}
	return declarations{append(out.workloads, cache.result.workloads...), append(out.references, cache.result.references...)}, cache.err
}

func (in *Inventory) declarationsOf(pods []corev1.Pod) declarations {
	out := declarations{references: declared.References(pods, in.index.View(), in.cfg.LabelOrder)}
	for i := range pods {
		out.workloads = append(out.workloads, kube.Workload(&pods[i], in.cfg.LabelOrder))
	}
	return out
}
