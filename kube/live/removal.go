package live

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/kuberest"
)

// removalPause lies between the two times that the API is asked, and before it is followed again after a failure.
var removalPause = 3 * time.Second

// removalTries are the most questions: with their timeouts, well within the pod's terminationGracePeriodSeconds.
const removalTries = 6

// Removal tells whether a DaemonSet was deleted, or only one of its pods.
//
// Whoever deletes everything at once takes our rights as well, often before a pod is told to end. So the DaemonSet is
// followed all the time: its deletion is heard on a connection that is open already.
type Removal struct {
	// Node, if set, names the caller's node. A DaemonSet that no longer selects it counts as deleted.
	Node string

	client          *kuberest.Client
	namespace, name string
	log             *slog.Logger
	followed        chan struct{} // closed when it is for the first time
	once            sync.Once

	mu      sync.Mutex
	deleted bool // the API said so last
}

// NewRemoval asks the server nothing before Run.
func NewRemoval(c Config, namespace, name string, log *slog.Logger) (*Removal, error) {
	connection, err := c.connect()
	return &Removal{client: kuberest.New(connection, requestTimeout), namespace: namespace, name: name, log: log, followed: make(chan struct{})}, err
}

// Followed is closed when a deletion would be heard.
func (r *Removal) Followed() <-chan struct{} { return r.followed }

// Run follows the DaemonSet until ctx ends. A connection that has lasted is renewed at once.
func (r *Removal) Run(ctx context.Context) {
	told := ""
	for ctx.Err() == nil {
		failed := time.After(removalPause)
		text := ""
		if err := r.follow(ctx); err != nil {
			text = plain(err)
		}
		if text != "" && text != told && ctx.Err() == nil {
			r.log.Warn("DaemonSet not followed: if it is deleted now, this node may keep its rules", "daemonset", r.namespace+"/"+r.name, "err", text)
		}
		told = text
		select {
		case <-failed:
		case <-ctx.Done():
		}
	}
}

func (r *Removal) daemonSets() string {
	return "/apis/apps/v1/namespaces/" + r.namespace + "/daemonsets"
}

// follow asks how things are and reads events from then on, until the server or ctx ends the connection. Version 0 is
// answered at once: without one the server first waits until its cache is as new as etcd, and gives up after three
// seconds.
func (r *Removal) follow(ctx context.Context) error {
	var now struct {
		Metadata metav1.ListMeta                `json:"metadata"`
		Items    []metav1.PartialObjectMetadata `json:"items"`
	}
	query := url.Values{"resourceVersion": {"0"}, "fieldSelector": {"metadata.name=" + r.name}}
	if err := r.client.Do(ctx, kuberest.Request{Path: r.daemonSets(), Query: query}, &now); err != nil {
		return err
	}
	r.heard(len(now.Items) == 0 || now.Items[0].DeletionTimestamp != nil)
	stream, err := r.client.Watch(ctx, r.daemonSets(), r.name, now.Metadata.ResourceVersion)
	if err != nil {
		return err
	}
	r.once.Do(func() { close(r.followed) })
	_ = kuberest.Events(stream, func(o *metav1.PartialObjectMetadata, deleted bool) error { // every watch ends eventually
		r.heard(deleted || o.DeletionTimestamp != nil)
		return nil
	})
	return nil
}

func (r *Removal) heard(deleted bool) {
	r.mu.Lock()
	r.deleted = deleted
	r.mu.Unlock()
}

// answer is what the API says of the DaemonSet.
type answer int

const (
	away    answer = iota // nothing, or an error of its own
	there                 // it is there, and stays
	gone                  // it is not there, or about to go
	refused               // we have no right to ask any more
)

func (r *Removal) ask(ctx context.Context) answer {
	ctx, cancel := context.WithTimeout(ctx, removalPause)
	defer cancel()
	var o daemonSet
	err := r.client.Do(ctx, kuberest.Request{Path: r.daemonSets() + "/" + r.name, NoRetry: true}, &o)
	switch {
	case apierrors.IsNotFound(err):
		return gone
	case apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err):
		return refused
	case err != nil:
		return away
	case o.DeletionTimestamp != nil || r.withNamespace(ctx) || r.excludesNode(ctx, &o.Spec.Template.Spec):
		return gone
	}
	return there
}

// withNamespace says whether the whole namespace is being deleted: its pods may go before their DaemonSet.
func (r *Removal) withNamespace(ctx context.Context) bool {
	var o metav1.PartialObjectMetadata
	err := r.client.Do(ctx, kuberest.Request{Path: "/api/v1/namespaces/" + r.namespace, NoRetry: true}, &o)
	return err == nil && o.DeletionTimestamp != nil
}

// Removed says whether the DaemonSet was deleted, when a pod is told to end; an error says why that is not known. It
// wants to hear it twice, a few seconds apart: a DaemonSet that is replaced is there again. A server that is away,
// or that refuses us while nobody deleted anything, means no. Where it told of the deletion before, it is asked for
// half a minute: an API server with much to do answers late.
func (r *Removal) Removed(ctx context.Context) (bool, error) {
	for try, heard := 1, 0; ; try++ {
		a := r.ask(ctx)
		r.mu.Lock()
		r.deleted = r.deleted || a == gone
		deleted := r.deleted
		r.mu.Unlock()
		switch {
		case a == there:
			return false, nil
		case a == away && (try == removalTries || try == 2 && !deleted):
			return false, errors.New("the API server does not say")
		case a != away && heard == 1:
			if !deleted {
				return false, errors.New("the API server refuses to say")
			}
			return true, nil
		case a != away:
			heard++
		}
		select {
		case <-time.After(removalPause):
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}
