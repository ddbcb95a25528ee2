package kubesync

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Argo CD and Flux write the policies of a commit one by one, and no annotation can put a new policy before a changed one.
// If a rule moves between them, it may be in neither for a moment. The API does not show where a commit ends, so a pause
// stands for that.

const (
	// commitPause is the longest pause between the writes of a commit. It is the timeout of our webhook.
	commitPause = 2 * time.Second
	// maxCommitWait limits the delay that a busy controller causes.
	maxCommitWait = 10 * time.Second
)

// commits decides which queued objects wait for the rest of a commit. Each source has its own wait, which begins when it
// takes something from a policy. The writes of others neither end nor extend it, and do not wait for it.
type commits struct {
	sources map[string]string    // the controller that last wrote each policy and Namespace, by objectKey
	began   map[string]time.Time // when the wait of a source began
	ended   map[string]bool      // the sources whose queued objects must wait no longer
}

func newCommits() commits {
	return commits{sources: map[string]string{}, began: map[string]time.Time{}, ended: map[string]bool{}}
}

// note records an object that enters the queue, where it may replace another. A nil object is a deletion.
func (c *commits) note(key string, o, replaced *live.Object) {
	// A deletion or an edit must not become active before the writes that preceded it in the commit.
	if o == nil {
		c.ended[c.sources[key]] = true
		delete(c.sources, key)
		return
	}
	if replaced != nil && replaced.Source != o.Source {
		c.ended[replaced.Source] = true
	}

	if o.Source != "" {
		c.sources[key] = o.Source
	}
	if o.Seen.IsZero() { // a list does not tell when it was written
		c.ended[o.Source] = true
	}
}

// batch is the part of the queue that becomes active as one change.
type batch struct {
	objects map[string]*live.Object
	waited  bool      // it ends the wait of a source
	next    time.Time // when more of the queue is due; zero if nothing remains
}

// take removes the objects that are due from a queue.
func (c *commits) take(queue map[string]*live.Object, now time.Time, losesPart func(*live.Object) bool) batch {
	lastWrite := map[string]time.Time{}
	began := map[string]time.Time{}
	for _, o := range queue {
		if o == nil || o.Source == "" || c.ended[o.Source] {
			continue
		}
		lastWrite[o.Source] = ordered.Later(lastWrite[o.Source], o.Seen)
		if since, waits := c.began[o.Source]; waits {
			began[o.Source] = since
		} else if began[o.Source].IsZero() && losesPart(o) {
			began[o.Source] = now
		}
	}

	b := batch{objects: map[string]*live.Object{}}
	for source, since := range began {
		left := min(commitPause-now.Sub(lastWrite[source]), maxCommitWait-now.Sub(since))
		if left <= 0 {
			delete(began, source)
		} else if due := now.Add(left); b.next.IsZero() || due.Before(b.next) {
			b.next = due
		}
	}

	for key, o := range queue {
		if o == nil || began[o.Source].IsZero() {
			b.objects[key] = o
			delete(queue, key)
		}
	}
	for source := range c.began {
		b.waited = b.waited || began[source].IsZero()
	}
	c.began = began
	clear(c.ended)
	return b
}

// losesPart reports whether an object changes an active policy by more than further rules or a stricter mode.
func (k *API) losesPart(o *live.Object) bool {
	if !o.Kind.HoldsPolicies() {
		return false
	}
	next, usable, _ := ReadPolicy(o)
	active, exists := k.desired.Snapshot().Policies.ByRef[store.PolicyRefOf(&next)]
	if !usable || !exists {
		return false
	}

	old := &active.Policy
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		if len(policytext.Minus(old.Rules(d), next.Rules(d))) > 0 {
			return true
		}
		policytext.SetRules(&next, d, old.Rules(d))
	}
	return !policytext.SameRules(old, &next) || next.WorkloadMode() < old.WorkloadMode()
}
