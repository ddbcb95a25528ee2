package live

import (
	"context"
	"log/slog"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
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
	unauthorized bool          // the server responds, but rejects the credentials
	since        time.Time     // when reached last changed
	why          string        // why the server is unreachable
	asked        bool          // at least one request has completed
	retries      []*time.Timer // one for each kind that has had to retry
}

// New returns a Source. It sends no request before Run.
func New(c Config, store Store, log *slog.Logger) (*Source, error) {
	connection, err := c.connect()
	if err != nil {
		return nil, err
	}
	client := restclient.New(connection, requestTimeout)
	s := &Source{
		connection: connection,
		client:     client,
		log:        log,
		server:     connection.Get().URL().Host,
		renew:      "renew " + c.Kubeconfig + " and restart the daemon",
		since:      time.Now(),
		why:        "not asked yet",
	}
	if c.InCluster {
		s.renew = "if that lasts for minutes, delete the daemon's pod: the next one gets a new token"
	}
	for _, kind := range Kinds() {
		s.followers = append(s.followers, &follower{
			source:   s,
			kind:     kind,
			resource: resources[kind],
			client:   client,
			store:    store,
			order:    c.LabelOrder,
		})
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

// updateReachability records whether the server is reachable, given the result of a request. A
// refused request counts as reachable; a server error or rejected credentials do not.
func (s *Source) updateReachability(err error) {
	unauthorized := apierrors.IsUnauthorized(err)
	reached := err == nil || (isClientError(err) && !unauthorized)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = true
	if reached == s.reached && unauthorized == s.unauthorized {
		// The state is unchanged, so nothing is logged, but the cause of an outage may differ.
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
		readable := refused == "" && !absent
		if readable && !f.synced {
			out.Synced = false
		}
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
