package kubesync

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

const (
	// manifestsAge is how long results from the API server are reused: an editor requests previews continuously.
	manifestsAge = 30 * time.Second
	// manifestsWait limits one request.
	manifestsWait = 3 * time.Second
	// definitionsAge and definitionsWait apply to CustomResourceDefinitions, which can take many megabytes.
	definitionsAge  = 10 * time.Minute
	definitionsWait = 10 * time.Second

	// maxKeptReferences limits the references that outlast failed lists, which add up until one succeeds.
	maxKeptReferences = 10_000
)

// declarations is all that is kept of pod specifications. Environment values and arguments are discarded.
type declarations struct {
	workloads  []identity.Workload
	references []declared.Reference
	routes     []routes.Object
}

type manifestCache struct {
	mu      sync.Mutex
	fetched time.Time
	result  declarations
	err     error
	covered map[identity.Service]bool // the services of this node at the last call of expireFor
}

// expireFor discards the result if a service has come to the node since the last call.
func (c *manifestCache) expireFor(v *identity.View, node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	local := map[identity.Service]bool{}
	for _, w := range v.Workloads {
		if w.Node == "" || w.Node == node {
			local[w.Service] = true
			if !c.covered[w.Service] {
				c.fetched = time.Time{}
			}
		}
	}
	c.covered = local
}

// LocalReferences returns the Services that the pods of this node name.
func (in *Inventory) LocalReferences(ctx context.Context) ([]declared.Reference, error) {
	in.localPods.expireFor(in.index.View(), in.cfg.Node)
	elsewhere := func(p corev1.Pod) bool { return p.Spec.NodeName != "" && p.Spec.NodeName != in.cfg.Node }
	inFile := func(inv *kube.Inventory) []corev1.Pod { return slices.DeleteFunc(slices.Clone(inv.Pods), elsewhere) }
	fetch := func(ctx context.Context) ([]corev1.Pod, error) {
		return in.kubernetes.source.NodePods(ctx, in.cfg.Node)
	}
	d, err := in.declarations(ctx, &in.localPods, inFile, fetch)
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
	listed, err := cache.get(ctx, manifestsAge, manifestsWait, func(ctx context.Context) (declarations, error) {
		pods, err := fetch(ctx)
		return in.declarationsOf(pods), err
	})
	out.workloads = append(out.workloads, listed.workloads...)
	out.references = append(out.references, listed.references...)
	return out, err
}

// Webhooks returns the Services of admission webhooks, APIServices and conversion webhooks.
func (in *Inventory) Webhooks(ctx context.Context) ([]declared.Reference, error) {
	if in.kubernetes == nil {
		return nil, nil
	}
	source := in.kubernetes.source
	hooks, hooksErr := in.webhooks.get(ctx, manifestsAge, manifestsWait, fetchReferences(source.Webhooks))
	conversions, conversionsErr := in.conversions.get(ctx, definitionsAge, definitionsWait, fetchReferences(source.ConversionWebhooks))
	return slices.Concat(hooks.references, conversions.references), cmp.Or(hooksErr, conversionsErr)
}

// fetchFunc reads declarations from the API server.
type fetchFunc func(context.Context) (declarations, error)

// fetchReferences adapts a function that visits the ports of Services.
func fetchReferences(list func(context.Context, func(identity.Service, uint16)) error) fetchFunc {
	return func(ctx context.Context) (out declarations, err error) {
		err = list(ctx, func(s identity.Service, port uint16) {
			out.references = append(out.references, declared.Reference{Service: s, Port: port})
		})
		return out, err
	}
}

// LacksNamespace reports whether the Kubernetes API is known not to have a namespace. Every cluster has the namespace
// default, so nothing is known while that is missing.
func (in *Inventory) LacksNamespace(name string) bool {
	k := in.kubernetes
	return k != nil && k.object(live.Namespaces, "", name) == nil && k.object(live.Namespaces, "", corev1.NamespaceDefault) != nil
}

// get returns the cached result, and fetches it again if it is older than age. An error is not kept beyond manifestsAge, and
// removes no reference: a policy that is generated meanwhile must still admit the API server to a webhook.
func (c *manifestCache) get(ctx context.Context, age, wait time.Duration, fetch fetchFunc) (declarations, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		age = min(age, manifestsAge)
	}
	if time.Since(c.fetched) > age {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait) // later callers share the result
		defer cancel()
		known := c.result.references[:min(len(c.result.references), maxKeptReferences)]
		c.result, c.err = fetch(ctx)
		c.fetched = time.Now()
		if c.err != nil {
			added := slices.DeleteFunc(c.result.references, func(r declared.Reference) bool { return slices.Contains(known, r) })
			c.result.references = slices.Concat(known, added)
		}
	}
	return c.result, c.err
}

func (in *Inventory) declarationsOf(pods []corev1.Pod) declarations {
	out := declarations{references: declared.References(pods, in.index.View(), in.cfg.LabelOrder)}
	for i := range pods {
		out.workloads = append(out.workloads, kube.Workload(&pods[i], in.cfg.LabelOrder))
	}
	return out
}
