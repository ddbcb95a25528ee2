package live

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// removalPause is the interval between queries, and the delay before a failed watch is retried.
const removalPause = 3 * time.Second

// removalTries limits the queries for the DaemonSet, so that they end well within the pod's
// terminationGracePeriodSeconds.
const removalTries = 6

// removalWatch is the timeout of the watch. It is long, because a watch outlives the permission to open the next one.
const removalWatch = 365 * 24 * time.Hour

// Removal distinguishes the deletion of a DaemonSet from that of one of its pods.
//
// Deleting a whole installation also revokes the daemon's permissions, often before its pod is terminated. Removal
// therefore watches the DaemonSet continuously, so that the deletion arrives on a connection that is already open.
type Removal struct {
	// Node, if set, names the caller's node. A DaemonSet that no longer selects it counts as deleted.
	Node string

	client          *restclient.Client
	namespace, name string
	log             *slog.Logger
	followed        chan struct{} // closed when the first watch is open
	once            sync.Once

	mu       sync.Mutex
	deleted  bool // the DaemonSet is deleted, according to the latest response or event
	onlyHere bool // it still exists, but no longer selects Node
}

// NewRemoval returns a Removal for a DaemonSet. It sends no request before Run.
func NewRemoval(c Config, namespace, name string, log *slog.Logger) (*Removal, error) {
	connection, err := c.connectAt(500) // all statuses must be withdrawn before the pod is killed
	return &Removal{
		client:    restclient.New(connection, requestTimeout),
		namespace: namespace,
		name:      name,
		log:       log,
		followed:  make(chan struct{}),
	}, err
}

// Followed returns a channel that is closed once the DaemonSet is being watched.
func (r *Removal) Followed() <-chan struct{} { return r.followed }

// Run watches the DaemonSet until ctx ends. A watch that ends is restarted, at most once every few
// seconds.
func (r *Removal) Run(ctx context.Context) {
	logged := ""
	for ctx.Err() == nil {
		pause := time.After(removalPause)
		text := ""
		if err := r.follow(ctx); err != nil {
			text = errorText(err)
		}
		if text != "" && text != logged && ctx.Err() == nil {
			r.log.Warn("DaemonSet not followed: if it is deleted now, this node may keep its rules",
				"daemonset", r.namespace+"/"+r.name, "err", text)
		}
		logged = text
		select {
		case <-pause:
		case <-ctx.Done():
		}
	}
}

func (r *Removal) daemonSets() string {
	return "/apis/apps/v1/namespaces/" + r.namespace + "/daemonsets"
}

// follow lists the DaemonSet and then watches it until the server or ctx ends the connection. It lists at resource
// version 0, which the server answers immediately. Without a version, the server waits until its cache has caught up
// with etcd, and fails after three seconds.
func (r *Removal) follow(ctx context.Context) error {
	var current struct {
		Metadata metav1.ListMeta                `json:"metadata"`
		Items    []metav1.PartialObjectMetadata `json:"items"`
	}
	query := url.Values{"resourceVersion": {"0"}, "fieldSelector": {"metadata.name=" + r.name}}
	if err := r.client.Do(ctx, restclient.Request{Path: r.daemonSets(), Query: query}, &current); err != nil {
		return err
	}
	r.setDeleted(len(current.Items) == 0 || current.Items[0].DeletionTimestamp != nil)
	query.Set("watch", "true")
	query.Set("resourceVersion", current.Metadata.ResourceVersion)
	query.Set("timeoutSeconds", strconv.Itoa(int(removalWatch/time.Second)))
	stream, err := r.client.Stream(ctx, restclient.Request{Path: r.daemonSets(), Query: query})
	if err != nil {
		return err
	}
	r.once.Do(func() { close(r.followed) })
	// The error only says why the watch ended.
	_ = restclient.Events(stream, func(o *metav1.PartialObjectMetadata, deleted bool) error {
		r.setDeleted(deleted || o.DeletionTimestamp != nil)
		return nil
	})
	return nil
}

func (r *Removal) setDeleted(deleted bool) {
	r.mu.Lock()
	r.deleted = deleted
	r.onlyHere = r.onlyHere && !deleted
	r.mu.Unlock()
}

// presence is the result of a query for the DaemonSet.
type presence int

const (
	unreachable presence = iota // no response, or a server error
	present                     // the DaemonSet exists and is not being deleted
	gone                        // the DaemonSet is absent or being deleted
	excluded                    // the DaemonSet no longer selects the node
	refused                     // the permission to read the DaemonSet was revoked
)

func (r *Removal) query(ctx context.Context) presence {
	ctx, cancel := context.WithTimeout(ctx, removalPause)
	defer cancel()
	var o daemonSet
	err := r.client.Do(ctx, restclient.Request{Path: r.daemonSets() + "/" + r.name, NoRetry: true}, &o)
	switch {
	case apierrors.IsNotFound(err):
		return gone
	case apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err):
		return refused
	case err != nil:
		return unreachable
	case o.DeletionTimestamp != nil || r.namespaceDeleted(ctx):
		return gone
	case r.excludesNode(ctx, &o.Spec.Template.Spec):
		return excluded
	}
	return present
}

// namespaceDeleted reports whether the namespace is being deleted. Its pods may then be deleted
// before their DaemonSet.
func (r *Removal) namespaceDeleted(ctx context.Context) bool {
	var o metav1.PartialObjectMetadata
	err := r.client.Do(ctx, restclient.Request{Path: "/api/v1/namespaces/" + r.namespace, NoRetry: true}, &o)
	return err == nil && o.DeletionTimestamp != nil
}

// Removed reports whether the DaemonSet was deleted, or returns an error if that is unknown. Call
// it when the pod is terminated.
//
// It confirms a deletion with two queries a few seconds apart, because a DaemonSet that is being
// replaced reappears. If no deletion was seen, an unreachable server or a refused query is an
// error. If a deletion was seen, Removed retries for half a minute, because a busy server responds
// late.
func (r *Removal) Removed(ctx context.Context) (bool, error) {
	responses := 0 // queries that found the DaemonSet gone or were refused
	for try := 1; ; try++ {
		result := r.query(ctx)
		r.mu.Lock()
		if result == gone || result == excluded {
			r.deleted, r.onlyHere = true, result == excluded
		}
		deleted := r.deleted
		r.mu.Unlock()
		switch result {
		case present:
			return false, nil
		case unreachable:
			// Give up after the second try, unless a deletion was seen and still needs to be confirmed.
			if try >= removalTries || (try == 2 && !deleted) {
				return false, errors.New("the API server does not say")
			}
		case gone, excluded, refused:
			responses++
		}
		if responses == 2 {
			if !deleted {
				return false, errors.New("the API server refuses to say")
			}
			return true, nil
		}
		select {
		case <-time.After(removalPause):
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}
