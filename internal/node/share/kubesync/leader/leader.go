// Package leader elects one daemon of a cluster, with a Kubernetes Lease, for work that should be done only once.
//
// The election does not compare clocks: a candidate takes a Lease that it has seen unchanged for a full term. Two
// daemons can lead for a moment if one is paused, so the leader's writes must be safe to repeat. The election of
// client-go is not used because it links every API group and makes all nodes poll at a fixed rate.
package leader

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

const (
	// term is how long a Lease is valid without a renewal.
	term = 30 * time.Second
	// renewEvery is the interval of renewals, and the shortest interval at which other candidates read the Lease.
	renewEvery = 5 * time.Second
	// pollPerCandidate lengthens the interval of the other candidates, so that together they send at most 10 requests
	// per second.
	pollPerCandidate = 100 * time.Millisecond
)

// Elector is one candidate. Set its exported fields before Run.
type Elector struct {
	Client          *restclient.Client
	Namespace, Name string // of the Lease
	// Identity is unique among the candidates. A leader that restarts with the same identity resumes immediately.
	Identity   string
	Candidates func() int // their approximate number
	// Owners returns the owners of a new Lease, so that it is deleted with them.
	Owners func(context.Context) ([]metav1.OwnerReference, error)
	Report func(error) // receives the result of each attempt
	Now    func() time.Time

	renewed atomic.Pointer[time.Time] // start of the last successful renewal; nil while another candidate leads

	version string    // resourceVersion of another candidate's Lease
	since   time.Time // when that version was first read
}

// Leading reports whether this candidate is the leader. It turns false well before another one can take over.
func (e *Elector) Leading() bool {
	at := e.renewed.Load()
	return at != nil && e.Now().Sub(*at) < term-2*renewEvery
}

// Run takes part in the election until ctx ends.
func (e *Elector) Run(ctx context.Context) {
	defer e.renewed.Store(nil)
	for {
		err := e.attempt(ctx)
		if ctx.Err() != nil {
			return
		}
		e.Report(err)
		wait := renewEvery
		if !e.Leading() {
			wait += rand.N(2*pollPerCandidate*time.Duration(e.Candidates()) + 1) // rand.N panics for 0
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// attempt renews the Lease, or acquires it if it is missing or expired. Losing a race is not an error.
func (e *Elector) attempt(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, renewEvery)
	defer cancel()
	begin := e.Now()
	leases := path.Join("/apis/coordination.k8s.io/v1/namespaces", e.Namespace, "leases")
	lease := coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: e.Namespace, Name: e.Name}}
	write := restclient.Request{Method: http.MethodPut, Path: leases + "/" + e.Name, Body: &lease}
	err := e.Client.Get(ctx, write.Path, &lease)
	if apierrors.IsNotFound(err) {
		write.Method = http.MethodPost
		write.Path = leases
		lease.OwnerReferences, err = e.Owners(ctx)
	}
	if err == nil && !e.available(&lease) {
		e.renewed.Store(nil)
		return nil
	}
	if err == nil {
		e.claim(&lease, begin)
		err = e.Client.Do(ctx, write, nil)
	}
	switch {
	case err == nil:
		e.renewed.Store(&begin)
	case apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err):
		e.renewed.Store(nil)
	default:
		return fmt.Errorf("lease %s/%s: %w", e.Namespace, e.Name, err)
	}
	return nil
}

// available reports whether this candidate may write a Lease that it has just read. It records when it first saw each
// version of another candidate's Lease, whose term starts then.
func (e *Elector) available(lease *coordinationv1.Lease) bool {
	if holder := ptr.Deref(lease.Spec.HolderIdentity, ""); holder == "" || holder == e.Identity {
		return true
	}
	if lease.ResourceVersion != e.version {
		e.version = lease.ResourceVersion
		e.since = e.Now()
	}
	return e.Now().Sub(e.since) >= term
}

// claim makes this candidate the holder of a Lease.
func (e *Elector) claim(lease *coordinationv1.Lease, at time.Time) {
	now := metav1.NewMicroTime(at)
	spec := &lease.Spec
	if ptr.Deref(spec.HolderIdentity, "") != e.Identity {
		spec.HolderIdentity = &e.Identity
		spec.AcquireTime = &now
	}
	spec.RenewTime = &now
	spec.LeaseDurationSeconds = new(int32(term / time.Second))
	lease.APIVersion = "coordination.k8s.io/v1"
	lease.Kind = "Lease"
}
