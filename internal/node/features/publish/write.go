package publish

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
)

const (
	// writeEvery limits the rate of writes, and refreshEvery that of the writes that only refresh an object.
	writeEvery   = 100 * time.Millisecond
	refreshEvery = time.Second
)

type objectKey struct{ namespace, name string }

func (k objectKey) path() string { return servicegraph.Collection(k.namespace) + "/" + k.name }

// object is the state of one object in the API server.
type object struct {
	version
	namespaceUID string // the object is gone if its namespace was created again
	err          error  // of the last write
	failed       time.Time
}

// change is an object to write or delete.
type change struct {
	key          objectKey
	service      identity.Service // zero: delete the object
	namespaceUID string
	since        time.Time // of the last write
	turn         int       // among the changes of its namespace
	urgent       bool      // it is more than a refresh
	idle         bool      // it creates the object of a service without calls
	done         bool
}

func (c *change) isDeletion() bool { return c.service == (identity.Service{}) }

// changes compares the objects with a snapshot, and returns the changes in the order in which to make them.
// deferred is true if an object differs that is not worth writing yet.
func (p *Publisher) changes(s *snapshot) (out []*change, deferred bool) {
	namespaces := p.Kubernetes.Namespaces()
	wanted := map[objectKey]bool{}
	for svc := range s.published() {
		uid, exists := namespaces[svc.Namespace]
		if !exists {
			continue
		}
		c := &change{key: objectKey{svc.Namespace, servicegraph.ObjectName(svc.Name)}, service: svc, namespaceUID: uid}
		wanted[c.key] = true
		old := cmp.Or(p.objects[c.key], &object{})
		c.since = old.at
		if old.namespaceUID != uid { // there is no object to compare with
			c.urgent = true
			c.idle = len(s.edges[svc]) == 0
			out = append(out, c)
			continue
		}
		g, content := s.graphOf(svc) // not kept: all graphs together can be large
		next := versionOf(g, content, p.Now())
		c.urgent = old.shape != next.shape
		if c.urgent || old.needsRefresh(next) {
			out = append(out, c)
		} else if old.content != next.content {
			deferred = true
		}
	}
	for key, o := range p.objects {
		if !wanted[key] {
			out = append(out, &change{key: key, since: o.at, urgent: true})
		}
	}
	sortChanges(out)
	return out, deferred
}

// published returns the services that get an object. A team must be able to admit a route before its backend gets the first
// call, and its commands must not report that all services are protected while an idle one is not.
func (s *snapshot) published() map[identity.Service]bool {
	out := map[identity.Service]bool{}
	needsObject := func(e *edge) bool { return e.declared == "" || len(s.routed[e.Key]) > 0 }
	for svc, edges := range s.edges {
		if slices.ContainsFunc(edges, needsObject) {
			out[svc] = true
		}
	}
	for svc, members := range s.members {
		if slices.ContainsFunc(members, func(w *identity.Workload) bool { return !w.HostNetwork }) {
			out[svc] = true
		}
	}
	return out
}

// sortChanges puts urgent changes first, and among them the oldest objects. New calls precede idle services. Namespaces take
// turns, so that a busy one cannot delay the others.
func sortChanges(list []*change) {
	slices.SortFunc(list, func(a, b *change) int {
		return cmp.Or(ordered.CompareBool(b.urgent, a.urgent), ordered.CompareBool(a.idle, b.idle),
			a.since.Compare(b.since), strings.Compare(a.key.name, b.key.name))
	})
	queued := map[string]int{}
	for _, c := range list {
		c.turn = queued[c.key.namespace]
		queued[c.key.namespace]++
	}
	slices.SortStableFunc(list, func(a, b *change) int {
		return cmp.Or(ordered.CompareBool(b.urgent, a.urgent), cmp.Compare(a.turn, b.turn))
	})
}

// write makes as many changes as the rate limits allow in one interval.
func (p *Publisher) write(ctx context.Context, s *snapshot, changes []*change, interval time.Duration) {
	budget := interval
	for _, c := range changes {
		o := cmp.Or(p.objects[c.key], &object{})
		if o.err != nil && p.Now().Sub(o.failed) < retryAfter {
			continue
		}
		cost := refreshEvery
		if c.urgent {
			cost = writeEvery
		}
		budget -= cost
		if budget < 0 || ctx.Err() != nil || !p.leading() {
			return
		}
		pauseOver := time.After(p.pause) // the pause includes the time of the write
		if err := p.writeOne(ctx, s, c); err != nil {
			o.err = fmt.Errorf("%s/%s: %w", c.key.namespace, c.key.name, err)
			o.failed = p.Now()
			p.objects[c.key] = o
		} else {
			c.done = true
		}
		<-pauseOver
	}
}

func (p *Publisher) writeOne(ctx context.Context, s *snapshot, c *change) error {
	if c.isDeletion() {
		err := p.Kubernetes.Client().Do(ctx, restclient.Request{Method: http.MethodDelete, Path: c.key.path()}, nil)
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		delete(p.objects, c.key)
		return nil
	}
	g, content := s.graphOf(c.service)
	o := servicegraph.Object{
		TypeMeta: metav1.TypeMeta{APIVersion: servicegraph.APIVersion, Kind: servicegraph.Kind},
		Metadata: metav1.ObjectMeta{Namespace: c.key.namespace, Name: c.key.name},
		Graph:    *g,
	}
	o.Graph.Updated = p.Now().UTC()
	if err := p.apply(ctx, c.key.path(), o); err != nil && !apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		return err
	}
	p.objects[c.key] = &object{version: versionOf(g, content, o.Graph.Updated), namespaceUID: c.namespaceUID}
	return nil
}

// apply creates or replaces an object with server-side apply.
func (p *Publisher) apply(ctx context.Context, path string, object any) error {
	query := url.Values{"fieldManager": {"bulkheadd"}, "force": {"true"}}
	request := restclient.Request{Patch: types.ApplyPatchType, Path: path, Query: query, Body: object}
	return p.Kubernetes.Client().Do(ctx, request, nil)
}

func (p *Publisher) heartbeatName() string {
	return p.Kubernetes.LeaseName() + servicegraph.HeartbeatSuffix
}

func (p *Publisher) writeHeartbeat(ctx context.Context, heartbeat *servicegraph.Heartbeat) error {
	if !p.leading() {
		return nil
	}
	lease := heartbeat.Lease(p.heartbeatName())
	lease.OwnerReferences = p.owners
	return p.apply(ctx, servicegraph.LeasePath(p.heartbeatName()), lease)
}
