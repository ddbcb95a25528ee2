package live

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// Store receives every change. Calls for one kind are sequential, and calls for different kinds are concurrent.
type Store interface {
	// Replace sets all objects of a kind.
	Replace(kind Kind, all []*Object)
	// Put adds or updates an object.
	Put(o *Object)
	// Delete removes an object.
	Delete(kind Kind, namespace, name string)
}

// Source lists and watches the objects of an API server.
type Source struct {
	connection rest.Interface
	client     *restclient.Client
	log        *slog.Logger
	followers  []*follower
	server     string
	renew      string // the advice to give if the server rejects the credentials
	writes     permissions

	mu           sync.Mutex
	reached      bool
	unauthorized bool // the server responds, but rejects the credentials
	since        time.Time
	why          string // why the server is unreachable
	asked        bool
	retries      []*retryTimer // one for each kind that has had to retry
}

// New returns a Source. It sends no request before Run.
func New(c Config, store Store, log *slog.Logger) (*Source, error) {
	connection, err := c.connect()
	if err != nil {
		return nil, err
	}
	client := restclient.New(connection, requestTimeout)
	s := &Source{connection: connection, client: client, log: log, since: time.Now(), why: "not asked yet", server: connection.Get().URL().Host, renew: "renew " + c.Kubeconfig + " and restart the daemon"}
	if c.InCluster {
		s.renew = "if that lasts for minutes, delete the daemon's pod: the next one gets a new token"
	}
	for _, kind := range Kinds() {
		s.followers = append(s.followers, &follower{source: s, kind: kind, resource: resources[kind], client: client, store: store, order: c.LabelOrder})
	}
	return s, nil
}

// Client returns the connection to the API server, for requests about objects that the source does not follow.
func (s *Source) Client() rest.Interface { return s.connection }

// Run follows all kinds until ctx ends.
func (s *Source) Run(ctx context.Context) {
	ctx = klog.NewContext(ctx, klog.New(nil)) // errors are reported by Status instead of the log
	var all sync.WaitGroup
	for _, f := range s.followers {
		all.Go(func() { f.run(ctx) })
	}
	all.Wait()
}

// run lists and watches one kind until ctx ends.
func (f *follower) run(ctx context.Context) {
	var undefined atomic.Bool // the cluster does not define the kind, according to the latest list
	lw := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			out, err := f.list(ctx, o)
			undefined.Store(apierrors.IsNotFound(f.noteResult(err)) && f.resource.custom)
			if undefined.Load() {
				return &list{}, nil
			}
			return out, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			if undefined.Load() {
				return nil, f.awaitDefinition(ctx)
			}
			out, err := f.watch(ctx, o)
			return out, f.noteResult(err)
		},
	}
	cache.NewReflectorWithOptions(lw, &item{}, f, cache.ReflectorOptions{Name: string(f.kind), TypeDescription: f.kind.String(), Clock: fastBackoffClock{source: f.source}}).RunWithContext(ctx)
}

// follower passes the changes of one kind from a reflector to the store.
type follower struct {
	source   *Source
	kind     Kind
	resource resource
	client   *restclient.Client
	store    Store
	order    []string
	size     int // number of objects in the latest streamed list; used only by the reflector

	mu     sync.Mutex
	synced bool      // a list was read since the start
	last   time.Time // time of the server's latest response or event
	err    error     // error of the latest request, or nil
}

// noteResult records the result of a request and returns its error.
func (f *follower) noteResult(err error) error {
	f.mu.Lock()
	before, _ := f.refused()
	f.err = err
	now, _ := f.refused()
	f.mu.Unlock()
	if err == nil {
		f.noteContact()
	}
	switch {
	case now == before:
	case now != "":
		f.source.log.Warn("Kubernetes API denies access; using cached objects", "reason", now)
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

// updateReachability records whether the server is reachable, given the result of a request. A
// refused request counts as reachable; a server error or rejected credentials do not.
func (s *Source) updateReachability(err error) {
	status := apierrors.APIStatus(nil)
	unauthorized := apierrors.IsUnauthorized(err)
	reached := err == nil || errors.As(err, &status) && status.Status().Code < http.StatusInternalServerError && !unauthorized
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = true
	if reached == s.reached && unauthorized == s.unauthorized {
		if !reached && !unauthorized {
			s.why = errorText(err)
		}
		return
	}
	if reached != s.reached {
		s.since = time.Now()
	}
	s.reached = reached
	s.unauthorized = unauthorized
	switch {
	case reached:
		s.retryLocked()
		s.log.Info("Kubernetes API reached", "server", s.server)
		return
	case unauthorized:
		s.why = "it does not accept the daemon's credentials; " + s.renew
	default:
		s.why = errorText(err)
	}
	s.log.Warn("Kubernetes API not reached; using cached objects", "server", s.server, "err", s.why)
}

// Replace implements cache.ReflectorStore.
func (f *follower) Replace(all []any, _ string) error {
	objects := make([]*Object, 0, len(all))
	for _, x := range all {
		objects = append(objects, x.(*item).object)
	}
	if f.streamer() == nil {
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

// Status describes the connection to the API server.
type Status struct {
	Server  string
	Asked   bool // at least one request has completed, successfully or not
	Reached bool
	Since   time.Time // when Reached last changed
	Why     string    // why the server is unreachable
	Synced  bool      // all readable kinds were listed since the start
	Heard   time.Time // time of the latest response or event
	Missing []string  // the kinds that cannot be read or written, each with the reason
}

// Status returns the current status.
func (s *Source) Status() Status {
	s.mu.Lock()
	out := Status{Server: s.server, Asked: s.asked, Reached: s.reached, Since: s.since, Synced: true}
	if !s.reached {
		out.Why = s.why
	}
	s.mu.Unlock()
	for _, f := range s.followers {
		f.mu.Lock()
		if f.last.After(out.Heard) {
			out.Heard = f.last
		}
		refused, absent := f.refused()
		out.Synced = out.Synced && (f.synced || refused != "" || absent)
		if refused != "" {
			out.Missing = append(out.Missing, refused)
		}
		f.mu.Unlock()
	}
	out.Missing = append(out.Missing, s.writes.list()...)
	return out
}

// noteWrite records the result of a write and returns its error.
func (s *Source) noteWrite(resource, verbs string, err error) error {
	if lost := s.writes.noteResult(resource, verbs, err); lost != "" {
		s.log.Warn("Kubernetes API refuses", "reason", lost)
	}
	return err
}

// Refused reports whether the server currently refuses to list or watch a kind.
func (s *Source) Refused(kind Kind) bool {
	return s.check(kind, func(f *follower) bool {
		why, _ := f.refused()
		return why != ""
	})
}

// Listed reports whether a complete list of a kind was read since the start.
func (s *Source) Listed(kind Kind) bool {
	return s.check(kind, func(f *follower) bool { return f.synced })
}

// check calls test with the locked follower of a kind. It returns false for an unknown kind.
func (s *Source) check(kind Kind, test func(*follower) bool) bool {
	for _, f := range s.followers {
		if f.kind == kind {
			f.mu.Lock()
			defer f.mu.Unlock()
			return test(f)
		}
	}
	return false
}

// refused returns why the server refuses the kind, or "". absent is true if the cluster does not
// define the kind, which is not an error.
func (f *follower) refused() (why string, absent bool) {
	status := apierrors.APIStatus(nil)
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
	case errors.As(f.err, &status) && status.Status().Code < http.StatusInternalServerError && !apierrors.IsTooManyRequests(f.err) && !apierrors.IsResourceExpired(f.err) && !apierrors.IsGone(f.err):
		return fmt.Sprintf("%s: %s", f.kind, errorText(f.err)), false
	}
	return "", false
}

// errorText returns the text of an error without the URL of the request.
func errorText(err error) string {
	var request *url.Error
	if errors.As(err, &request) {
		err = request.Err
	}
	return err.Error()
}
