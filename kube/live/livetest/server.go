// Package livetest is a small Kubernetes API server for tests. It lists, watches and stores objects, and can refuse
// requests and expire watches.
package livetest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"sigs.k8s.io/yaml"
)

// Server serves the requests of package live and of the kubectl plugin. Its zero value has no objects.
type Server struct {
	mu      sync.Mutex
	version int
	objects map[string]map[string]json.RawMessage // by collection, then namespace/name
	events  []event                               // of all collections
	oldest  int                                   // the oldest version from which a watch can resume
	refused map[string]int                        // collection → HTTP status
	more    chan struct{}                         // closed and replaced at every event
	writes  []string                              // see Written
	http    *httptest.Server
	ended   chan struct{}
	once    sync.Once
}

// Start serves on a listener, or on loopback if l is nil, until Stop or the end of the test. After Stop, the server can
// start again with the same objects.
func (s *Server) Start(t *testing.T, l net.Listener) (url string) {
	s.ended, s.once, s.http = make(chan struct{}), sync.Once{}, httptest.NewUnstartedServer(s)
	if l != nil {
		_ = s.http.Listener.Close()
		s.http.Listener = l
	}
	s.http.Start()
	t.Cleanup(s.Stop)
	return s.http.URL
}

// Stop ends all requests and closes the listener.
func (s *Server) Stop() {
	s.once.Do(func() { close(s.ended) }) // ends the watches
	s.http.Close()
}

// Hangup closes all connections.
func (s *Server) Hangup() { s.http.CloseClientConnections() }

type event struct {
	version    int
	collection string
	text       []byte
}

// collections maps kinds to their paths.
var collections = map[string]string{
	"Namespace": "/api/v1/namespaces", "Node": "/api/v1/nodes", "Service": "/api/v1/services", "Pod": "/api/v1/pods",
	"EndpointSlice": "/apis/discovery.k8s.io/v1/endpointslices", "NetworkPolicy": "/apis/networking.k8s.io/v1/networkpolicies",
	"ClusterNetworkPolicy": "/apis/policy.networking.k8s.io/v1alpha2/clusternetworkpolicies", "Policy": "/apis/bulkhead.dev/v1alpha1/policies",
	"Event": "/api/v1/namespaces/shop/events", "Secret": "/api/v1/namespaces/shop/secrets", "CronJob": "/apis/batch/v1/cronjobs",
	"Lease": "/apis/coordination.k8s.io/v1/leases", "ServiceGraph": nativeGroup + "/v1alpha1/servicegraphs",
	"APIService": "/apis/apiregistration.k8s.io/v1/apiservices", "CustomResourceDefinition": "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
	"ValidatingWebhookConfiguration": "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
	"GlobalPolicy":                   nativeGroup + "/v1alpha1/globalpolicies", "AddressGroup": nativeGroup + "/v1alpha1/addressgroups",
	"AdminNetworkPolicy": policyGroup + "/v1alpha1/adminnetworkpolicies", "BaselineAdminNetworkPolicy": policyGroup + "/v1alpha1/baselineadminnetworkpolicies",
}

// Apply creates or replaces the objects of YAML documents.
func (s *Server) Apply(t *testing.T, manifests string) {
	t.Helper()
	s.each(t, manifests, s.storeLocked)
}

// Delete removes the objects of YAML documents.
func (s *Server) Delete(t *testing.T, manifests string) {
	t.Helper()
	s.each(t, manifests, s.removeLocked)
}

func (s *Server) each(t *testing.T, manifests string, do func(collection, key string, o json.RawMessage)) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects == nil {
		s.objects, s.more = map[string]map[string]json.RawMessage{}, make(chan struct{})
	}
	for _, text := range strings.Split(manifests, "\n---\n") {
		var o map[string]any
		read := json.Unmarshal // much faster than YAML
		if !strings.HasPrefix(text, `{"`) {
			read = func(data []byte, into any) error { return yaml.Unmarshal(data, into) }
		}
		if err := read([]byte(text), &o); err != nil {
			t.Fatal(err)
		}
		collection := collections[fmt.Sprint(o["kind"])]
		if collection == "" {
			t.Fatalf("kind %v: not known here", o["kind"])
		}
		meta := o["metadata"].(map[string]any)
		s.version++
		meta["resourceVersion"] = strconv.Itoa(s.version)
		raw, err := json.Marshal(o)
		if err != nil {
			t.Fatal(err)
		}
		namespace, _ := meta["namespace"].(string)
		do(collection, fmt.Sprint(namespace, "/", meta["name"]), raw)
	}
}

func (s *Server) tell(kind, collection string, o json.RawMessage) {
	s.events = append(s.events, event{s.version, collection, fmt.Appendf(nil, `{"type":%q,"object":%s}`, kind, o)})
	close(s.more)
	s.more = make(chan struct{})
}

// Refuse makes requests for a kind fail with an HTTP status, or succeed again if status is 0.
func (s *Server) Refuse(kind string, status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refused == nil {
		s.refused = map[string]int{}
	}
	if s.refused[collections[kind]] == http.StatusNotFound && status == 0 {
		s.defineLocked(kind)
	}
	s.refused[collections[kind]] = status
}

// RefuseAll is like Refuse for all kinds.
func (s *Server) RefuseAll(status int) {
	for kind := range collections {
		s.Refuse(kind, status)
	}
}

// Forget drops the history of events, as a real server does after some minutes. Clients that watch from an older
// version must list again.
func (s *Server) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events, s.oldest = nil, s.version+1
}

// ServeHTTP serves lists and watches, stores the objects that Bulkhead writes, and records all other requests.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	if s.objects == nil {
		s.objects, s.more = map[string]map[string]json.RawMessage{}, make(chan struct{})
	}
	refused := s.refused[r.URL.Path]
	s.mu.Unlock()
	switch {
	case refused != 0:
		fail(w, refused, "refused by the test")
	case r.URL.Query().Get("watch") == "true":
		s.watch(w, r)
	case objectPath.MatchString(r.URL.Path):
		s.serveStored(w, r)
	case isDiscovery(r.URL.Path):
		s.discover(w, r)
	case r.Method != http.MethodGet:
		s.write(w, r)
	default:
		s.list(w, r)
	}
}

func fail(w http.ResponseWriter, code int, message string) {
	reason := map[int]string{403: "Forbidden", 404: "NotFound", 409: "Conflict", 410: "Expired"}[code]
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","message":%q,"reason":%q,"code":%d}`, message, reason, code)
}

func (s *Server) list(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listLocked(w, r.URL.Path, "")
}

func (s *Server) watch(w http.ResponseWriter, r *http.Request) {
	from, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	w.Header().Set("Content-Type", "application/json")
	for {
		s.mu.Lock()
		if from+1 < s.oldest {
			s.mu.Unlock()
			fmt.Fprint(w, `{"type":"ERROR","object":{"kind":"Status","status":"Failure","reason":"Expired","code":410,"message":"too old"}}`)
			return
		}
		list, more := slices.Clone(s.events), s.more
		s.mu.Unlock()
		for _, e := range list {
			if e.version > from && e.collection == r.URL.Path {
				_, _ = w.Write(append(e.text, '\n'))
			}
			from = max(from, e.version)
		}
		w.(http.Flusher).Flush()
		select {
		case <-more:
		case <-r.Context().Done():
			return
		case <-s.ended:
			return
		}
	}
}

func (s *Server) write(w http.ResponseWriter, r *http.Request) {
	var body any
	_ = json.NewDecoder(r.Body).Decode(&body)
	text, _ := json.Marshal(body)
	s.mu.Lock()
	s.writes = append(s.writes, r.Method+" "+r.URL.Path+" "+string(text))
	s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	if strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews") {
		s.mu.Lock()
		text = fmt.Appendf(nil, `{"status": {"allowed": %v}}`, s.refused[collections["Event"]] == 0)
		s.mu.Unlock()
	}
	_, _ = w.Write(text)
}

// Written lists the writes that were recorded instead of stored, each as "PATCH /path body".
func (s *Server) Written() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.writes)
}

// Kubeconfig writes a kubeconfig for a server and returns its path.
func Kubeconfig(t *testing.T, url string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "kubeconfig")
	text := fmt.Sprintf("apiVersion: v1\nkind: Config\ncurrent-context: test\nclusters: [{name: test, cluster: {server: %q}}]\n"+
		"contexts: [{name: test, context: {cluster: test, user: test}}]\nusers: [{name: test, user: {token: test}}]\n", url)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
