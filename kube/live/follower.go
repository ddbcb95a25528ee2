package live

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// follower passes the changes of one kind from a reflector to the store.
type follower struct {
	source   *Source
	kind     Kind
	resource resource
	client   *restclient.Client
	store    Store
	order    []string // the labels that name a pod's service; see Config.LabelOrder
	size     int      // number of objects in the latest streamed list; used only by the reflector

	mu     sync.Mutex
	synced bool      // a list was read since the start
	last   time.Time // time of the server's latest response or event
	err    error     // error of the latest request, or nil
}

// errListFirst makes a reflector send a list request. A reflector first asks for a watch that begins with all objects. That
// would bypass [follower.list], which detects undefined kinds and streams to the store.
var errListFirst = errors.New("a watch cannot replace the list")

// run lists and watches one kind until ctx ends.
func (f *follower) run(ctx context.Context) {
	var undefined atomic.Bool // the cluster does not define the kind, according to the latest list
	lw := &cache.ListWatch{
		// An undefined kind is reported as an empty list, and its watch waits until the kind is defined.
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			out, err := f.list(ctx, o)
			err = f.noteResult(err)
			undefined.Store(apierrors.IsNotFound(err) && f.resource.custom)
			if undefined.Load() {
				return &list{}, nil
			}
			return out, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			if o.SendInitialEvents != nil {
				return nil, errListFirst
			}
			if undefined.Load() {
				return nil, f.awaitDefinition(ctx)
			}
			out, err := f.watch(ctx, o)
			return out, f.noteResult(err)
		},
	}
	backoff := &fastBackoffClock{source: f.source}
	options := cache.ReflectorOptions{
		Name:            string(f.kind),
		TypeDescription: f.kind.String(),
		Clock:           backoff,
	}
	runReflector(ctx, cache.NewReflectorWithOptions(lw, &item{}, f, options), backoff)
}

// noteResult records the result of a request and returns its error.
func (f *follower) noteResult(err error) error {
	f.mu.Lock()
	oldRefusal, _ := f.refused()
	f.err = err
	refusal, _ := f.refused()
	f.mu.Unlock()
	if err == nil {
		f.noteContact()
	}
	switch {
	case refusal == oldRefusal: // only changes are logged
	case refusal != "":
		f.source.log.Warn("Kubernetes API denies access; using cached objects", "reason", refusal)
	case err == nil:
		f.source.log.Info("Kubernetes API refuses no more", "kind", f.kind.String())
	}
	f.source.updateReachability(err)
	return err
}

func (f *follower) noteContact() {
	f.mu.Lock()
	f.last = time.Now()
	f.mu.Unlock()
}

// Replace implements cache.ReflectorStore.
func (f *follower) Replace(all []any, _ string) error {
	objects := make([]*Object, 0, len(all))
	for _, x := range all {
		objects = append(objects, x.(*item).object)
	}
	if f.streamer() == nil { // a streamer has already received the objects; see follower.list
		f.store.Replace(f.kind, objects)
	}
	f.mu.Lock()
	f.synced = true
	f.mu.Unlock()
	return nil
}

// Add implements cache.ReflectorStore.
func (f *follower) Add(x any) error { return f.Update(x) }

// Update implements cache.ReflectorStore.
func (f *follower) Update(x any) error {
	f.store.Put(x.(*item).object)
	return nil
}

// Delete implements cache.ReflectorStore.
func (f *follower) Delete(x any) error {
	o := x.(*item).object
	f.store.Delete(f.kind, o.Namespace, o.Name)
	return nil
}

// Resync implements cache.ReflectorStore. It is never called, because no resync period is set.
func (f *follower) Resync() error { return nil }

// refused returns why the server refuses the kind, or "". absent is true if the cluster does not
// define the kind, which is not an error.
func (f *follower) refused() (why string, absent bool) {
	switch {
	case f.err == nil || apierrors.IsUnauthorized(f.err): // Status.Why reports rejected credentials
		return "", false
	case apierrors.IsNotFound(f.err):
		if f.resource.custom {
			return "", true
		}
		return fmt.Sprintf("%s: the API server does not have them", f.kind), false
	case apierrors.IsForbidden(f.err):
		return missingPermission(f.kind.String(), "list and watch", f.err), false
	case isClientError(f.err) && !isTransient(f.err):
		return fmt.Sprintf("%s: %s", f.kind, errorText(f.err)), false
	}
	return "", false
}

// isClientError reports whether err is a response of the API server with a status below 500.
func isClientError(err error) bool {
	var status apierrors.APIStatus
	return errors.As(err, &status) && status.Status().Code < http.StatusInternalServerError
}

// isTransient reports whether a request was throttled or its resource version has expired.
func isTransient(err error) bool {
	return apierrors.IsTooManyRequests(err) || apierrors.IsResourceExpired(err) || apierrors.IsGone(err)
}

// errorText returns the text of an error without the URL of the request.
func errorText(err error) string {
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	return err.Error()
}
