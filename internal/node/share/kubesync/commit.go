package kubesync

import (
	"maps"
	"strings"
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
// takes something from a policy. The writes of others do not extend it, and do not wait for it. They end it only if they
// take something that it may have gained.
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

	due := func(source string) time.Time {
		return now.Add(min(commitPause-now.Sub(lastWrite[source]), maxCommitWait-now.Sub(began[source])))
	}
	maps.DeleteFunc(began, func(source string, _ time.Time) bool { return !due(source).After(now) })
	for source := overtaken(queue, began, losesPart); source != ""; source = overtaken(queue, began, losesPart) {
		delete(began, source)
	}

	b := batch{objects: map[string]*live.Object{}}
	for source := range began {
		if b.next.IsZero() || due(source).Before(b.next) {
			b.next = due(source)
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

// overtaken returns a waiting source that a loss would overtake, or "". A rule may have moved from the object that is due to
// one of that source, if both can select the same pod.
func overtaken(queue map[string]*live.Object, waiting map[string]time.Time, losesPart func(*live.Object) bool) string {
	if len(waiting) == 0 {
		return ""
	}
	losing := map[string]bool{} // by namespace, which is empty for the cluster
	for key, o := range queue {
		if o == nil || waiting[o.Source].IsZero() && losesPart(o) {
			losing[namespaceIn(key)] = true
		}
	}

	for key, o := range queue {
		namespace := namespaceIn(key)
		overlaps := losing[""] || losing[namespace] || namespace == "" && len(losing) > 0
		if overlaps && o != nil && !waiting[o.Source].IsZero() {
			return o.Source
		}
	}
	return ""
}

// namespaceIn returns the namespace in an [objectKey], which is a Namespace's own name, or "" for another cluster-wide object.
func namespaceIn(key string) string {
	kind, rest, _ := strings.Cut(key, "/")
	if namespace, _, isNamespaced := strings.Cut(rest, "/"); isNamespaced || kind == string(live.Namespaces) {
		return namespace
	}
	return ""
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
