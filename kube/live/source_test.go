package live

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// known is a store that keeps everything, by kind and key.
type known struct {
	sync.Mutex
	objects map[string]*Object
	lists   int // of pods
}

func (k *known) Replace(kind Kind, all []*Object) {
	k.Lock()
	defer k.Unlock()
	maps.DeleteFunc(k.objects, func(key string, _ *Object) bool { return strings.HasPrefix(key, string(kind)+" ") })
	for _, o := range all {
		k.objects[string(kind)+" "+o.Key()] = o
	}
	if kind == Pods {
		k.lists++
	}
}

func (k *known) Put(o *Object) {
	k.Lock()
	defer k.Unlock()
	k.objects[string(o.Kind)+" "+o.Key()] = o
}

func (k *known) Delete(kind Kind, namespace, name string) {
	k.Lock()
	defer k.Unlock()
	delete(k.objects, string(kind)+" "+Key(namespace, name))
}

func (k *known) keys() string {
	k.Lock()
	defer k.Unlock()
	return strings.Join(slices.Sorted(maps.Keys(k.objects)), ", ")
}

// follow runs a source against a server until the test ends.
func follow(t *testing.T, server *livetest.Server) (*Source, *known) {
	t.Helper()
	store := &known{objects: map[string]*Object{}}
	s, err := New(Config{Kubeconfig: livetest.Kubeconfig(t, server.Start(t, nil))}, store, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); s.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return s, store
}

func difference(a, b *Object) string {
	return cmp.Diff(a, b, cmp.Exporter(func(reflect.Type) bool { return true }))
}

const web = `apiVersion: v1
kind: Pod
metadata: {name: web-0, namespace: shop, uid: u1, labels: {app: web}}
spec: {nodeName: node1, containers: [{name: a, image: x, ports: [{name: http, containerPort: 80}]}]}
status: {phase: Running, podIP: 10.0.0.7}`

const deny = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny, namespace: shop, uid: u2, annotations: {kubectl.kubernetes.io/last-applied-configuration: "{}", team: a}}
spec: {podSelector: {}, newField: 1}`

func TestFollows(t *testing.T) {
	server := &livetest.Server{}
	server.Refuse("Policy", http.StatusNotFound) // its CustomResourceDefinition is not there
	server.Apply(t, web)
	s, store := follow(t, server)
	wait.Until(t, "all kinds are read", synced(s))
	if got := store.keys(); got != "pods shop/web-0" {
		t.Fatalf("after the first list: %s", got)
	}
	server.Apply(t, deny)
	wait.Equal(t, "the policy comes", "networkpolicies shop/deny, pods shop/web-0", store.keys)
	if got, want := store.objects["networkpolicies shop/deny"].Policy, "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata:\n  annotations:\n    team: a\n  name: deny\n  namespace: shop\nspec:\n  newField: 1\n  podSelector: {}\n"; got != want {
		t.Errorf("policy:\n%s\nwant:\n%s", got, want)
	}
	server.Delete(t, web)
	wait.Equal(t, "the pod goes", "networkpolicies shop/deny", store.keys)
	if st := s.Status(); !st.Reached || len(st.Missing) > 0 {
		t.Errorf("status: %+v", st)
	}
}

func TestListsAgain(t *testing.T) {
	server := &livetest.Server{}
	server.Apply(t, web)
	s, store := follow(t, server)
	wait.Until(t, "all kinds are read", synced(s))
	server.Delete(t, web) // the watch may or may not deliver this
	server.Forget()
	server.Hangup()
	wait.Until(t, "an expired watch lists again", func() (any, bool) {
		store.Lock()
		defer store.Unlock()
		return store.lists, store.lists > 1
	})
	wait.Equal(t, "what went meanwhile is gone", "", store.keys)
}

func TestMissingRight(t *testing.T) {
	server := &livetest.Server{}
	server.Refuse("Node", http.StatusForbidden)
	server.Apply(t, web)
	s, store := follow(t, server)
	wait.Until(t, "the rest goes on", func() (any, bool) {
		return []any{s.Status(), store.keys()}, s.Status().Synced && store.keys() == "pods shop/web-0"
	})
	if got := s.Status().Missing; len(got) != 1 || !strings.HasPrefix(got[0], "nodes: the permission to list and watch them is missing") {
		t.Errorf("missing: %q", got)
	}
	server.Refuse("Node", 0)
	wait.Until(t, "the right that was given is used", func() (any, bool) {
		got := s.Status()
		return got, len(got.Missing) == 0
	})

	about := Reference{Kind: Pods, Namespace: "shop", Name: "web-0"}
	server.Refuse("Event", http.StatusForbidden)
	if err := s.WarnOnce(about, "Test", "a"); err == nil {
		t.Error("an Event that is refused was written")
	}
	if got := s.Status().Missing; len(got) != 1 || !strings.HasPrefix(got[0], "events: the permission to create and patch them is missing") {
		t.Errorf("missing: %q", got)
	}
	s.CheckRights(t.Context())
	if len(s.Status().Missing) != 1 {
		t.Error("the right is taken for given")
	}
	server.Refuse("Event", 0)
	s.writes.checked = time.Time{}
	if s.CheckRights(t.Context()); len(s.Status().Missing) > 0 {
		t.Errorf("with the right, while nothing is written: %q", s.Status().Missing)
	}
	if err := s.WarnOnce(about, "Test", "b"); err != nil {
		t.Error(err)
	}
}

// TestKindGone verifies that deleting a definition removes all objects of its kind, even if their events were missed.
func TestKindGone(t *testing.T) {
	server := &livetest.Server{}
	server.Apply(t, "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: a, namespace: shop, uid: u1}\nspec: {podSelector: {}}")
	s, store := follow(t, server)
	wait.Equal(t, "the policy is known", "policies shop/a", store.keys)
	server.Refuse("Policy", http.StatusNotFound)
	server.Forget()
	server.Hangup()
	wait.Equal(t, "it is gone", "", store.keys)
	if st := s.Status(); len(st.Missing) > 0 {
		t.Errorf("missing: %q", st.Missing)
	}
}

func TestServerAway(t *testing.T) {
	server := &livetest.Server{}
	s, _ := follow(t, server)
	wait.Until(t, "all kinds are read", synced(s))
	server.Stop()
	wait.Until(t, "it is said", func() (any, bool) {
		st := s.Status()
		return st, !st.Reached && strings.Contains(st.Why, "refused")
	})
}

// TestBackSoon verifies that a kind in a long backoff is retried as soon as another kind reaches the server.
func TestBackSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Source{log: slog.New(slog.DiscardHandler)}
		backoff := &fastBackoffClock{source: s}
		retry := backoff.After(time.Hour)
		for range 3 { // the server refuses for some seconds more
			s.updateReachability(nil)
			begin := time.Now()
			<-retry
			if took := time.Since(begin); took > retrySpread {
				t.Errorf("it waits for %v", took)
			}
			retry = backoff.After(time.Hour)
		}
		backoff.After(0) // its tick must not end the next wait
		time.Sleep(time.Minute)
		begin := time.Now()
		if <-backoff.After(time.Minute); time.Since(begin) != 20*time.Second {
			t.Errorf("a right that is missing for long is asked for every %v", time.Since(begin))
		}
	})
}

// TestReflectorUsesShortBackoff fails if client-go stops waiting by our clock, after a failed list or a failed watch.
func TestReflectorUsesShortBackoff(t *testing.T) {
	// These handlers limit their rate by a global time, which the clock of a bubble would confuse.
	defer func(before []utilruntime.ErrorHandler) { utilruntime.ErrorHandlers = before }(utilruntime.ErrorHandlers)
	utilruntime.ErrorHandlers = nil

	for _, failing := range []string{"list", "watch"} {
		synctest.Test(t, func(t *testing.T) {
			var attempts []time.Time
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			fail := func() error {
				if attempts = append(attempts, time.Now()); len(attempts) == 20 {
					cancel()
				}
				return apierrors.NewTooManyRequests("busy", 0)
			}
			lw := &cache.ListWatch{
				ListWithContextFunc: func(context.Context, metav1.ListOptions) (runtime.Object, error) {
					if failing == "list" {
						return nil, fail()
					}
					return &list{}, nil
				},
				WatchFuncWithContext: func(_ context.Context, o metav1.ListOptions) (watch.Interface, error) {
					if o.SendInitialEvents != nil {
						return nil, errListFirst
					}
					return nil, fail()
				},
			}

			backoff := &fastBackoffClock{source: &Source{}}
			store := cache.NewStore(cache.MetaNamespaceKeyFunc)
			runReflector(ctx, cache.NewReflectorWithOptions(lw, &item{}, store, cache.ReflectorOptions{Clock: backoff}), backoff)
			for i := 1; i < len(attempts); i++ {
				if pause := attempts[i].Sub(attempts[i-1]); pause <= 0 || pause > 20*time.Second {
					t.Errorf("attempt %d of the %s follows after %v", i, failing, pause)
				}
			}
		})
	}
}

// TestUnauthorized verifies that invalid credentials are reported once, not for each kind.
func TestUnauthorized(t *testing.T) {
	server := &livetest.Server{}
	server.Apply(t, web)
	s, store := follow(t, server)
	wait.Until(t, "all kinds are read", synced(s))
	server.RefuseAll(http.StatusUnauthorized)
	server.Hangup()
	wait.Until(t, "it is said, and what to do", func() (any, bool) {
		st := s.Status()
		return st, !st.Reached && strings.Contains(st.Why, "credentials; renew /") && len(st.Missing) == 0
	})
	server.RefuseAll(0)
	wait.Until(t, "it is over", func() (any, bool) {
		got := s.Status()
		return got, got.Reached
	})
	if got := store.keys(); got != "pods shop/web-0" {
		t.Errorf("known: %s", got)
	}
}

// TestRestore verifies that the stored form of an object decodes to an equal object.
func TestRestore(t *testing.T) {
	server := &livetest.Server{}
	server.Apply(t, web+"\n---\n"+deny+`
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop, uid: u3}
spec: {selector: {app: web}, clusterIP: 10.96.0.7, clusterIPs: [10.96.0.7], ports: [{port: 80, targetPort: http}]}
status: {loadBalancer: {ingress: [{ip: 192.0.2.1, ipMode: Proxy}, {ip: 192.0.2.2, ipMode: VIP}]}}
---
apiVersion: v1
kind: Node
metadata: {name: node1, uid: u4, labels: {zone: a}}
status: {addresses: [{type: InternalIP, address: 192.0.2.9}], images: [{names: [x]}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: db-1, namespace: shop, uid: u5, labels: {kubernetes.io/service-name: db}}
addressType: IPv4
endpoints: [{addresses: [192.0.2.20], conditions: {terminating: true}}]
ports: [{name: "", port: 5432, protocol: TCP}]`)
	s, store := follow(t, server)
	wait.Until(t, "all kinds are read", synced(s))
	if len(store.objects) != 5 {
		t.Fatalf("%d objects: %s", len(store.objects), store.keys())
	}
	for key, o := range store.objects {
		again, err := Restore(o.Kind, o.Data, nil)
		if err != nil {
			t.Errorf("%s: %v", key, err)
			continue
		}
		if diff := difference(o, again); diff != "" {
			t.Errorf("%s (- as read, + as restored):\n%s", key, diff)
		}
	}
	if got := store.objects["services shop/web"].Service.Addrs; len(got) != 2 {
		t.Errorf("addresses of the Service: %v; want its own and that of a load balancer in mode VIP", got)
	}
}

// synced is the condition that a source has received its first lists.
func synced(s *Source) func() (any, bool) {
	return func() (any, bool) {
		status := s.Status()
		return status, status.Synced
	}
}
