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
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"sigs.k8s.io/yaml"
)

// Server serves the requests of package live and of the kubectl plugin. Its zero value has no objects.
type Server struct {
	// Protobuf makes the server send protobuf to clients that accept it. Their objects must come from [Server.Put].
	Protobuf bool

	mu      sync.Mutex
	version int
	objects map[string]map[string]object                  // by collection, then namespace/name
	events  []event                                       // of all collections
	oldest  int                                           // the oldest version from which a watch can resume
	refused map[string]int                                // collection → HTTP status
	more    chan struct{}                                 // closed and replaced at every event
	writes  []string                                      // see Written
	hook    func(http.ResponseWriter, *http.Request) bool // see Intercept
	http    *httptest.Server
	ended   chan struct{}
	once    sync.Once
}

// Start serves on a listener, or on loopback if l is nil, until Stop or the end of the test. After Stop, the server can
// start again with the same objects.
func (s *Server) Start(t *testing.T, l net.Listener) (url string) { return s.start(t, l) }

// StartBenchmark is like Start on loopback. It returns what [Kubeconfig] and [Server.Apply] offer to a test.
func (s *Server) StartBenchmark(b *testing.B) (kubeconfig string, apply func(manifests string)) {
	return writeKubeconfig(b, s.start(b, nil)), func(manifests string) { s.each(b, manifests, s.storeLocked) }
}

func (s *Server) start(t testing.TB, l net.Listener) (url string) {
	s.ended = make(chan struct{})
	s.once = sync.Once{}
	s.http = httptest.NewUnstartedServer(s)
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

// lock locks the server and initializes its zero value.
func (s *Server) lock() {
	s.mu.Lock()
	if s.objects == nil {
		s.objects = map[string]map[string]object{}
		s.refused = map[string]int{}
		s.more = make(chan struct{})
	}
}

// collections maps kinds to their paths.
var collections = map[string]string{
	"Event":     "/api/v1/events",
	"Namespace": "/api/v1/namespaces",
	"Node":      "/api/v1/nodes",
	"Pod":       "/api/v1/pods",
	"Secret":    "/api/v1/secrets",
	"Service":   "/api/v1/services",

	"CronJob":       "/apis/batch/v1/cronjobs",
	"DaemonSet":     "/apis/apps/v1/daemonsets",
	"Deployment":    "/apis/apps/v1/deployments",
	"EndpointSlice": "/apis/discovery.k8s.io/v1/endpointslices",
	"Gateway":       "/apis/gateway.networking.k8s.io/v1/gateways",
	"HTTPRoute":     "/apis/gateway.networking.k8s.io/v1/httproutes",
	"Ingress":       "/apis/networking.k8s.io/v1/ingresses",
	"IngressClass":  "/apis/networking.k8s.io/v1/ingressclasses",
	"Lease":         "/apis/coordination.k8s.io/v1/leases",
	"NetworkPolicy": "/apis/networking.k8s.io/v1/networkpolicies",

	"APIService":                     "/apis/apiregistration.k8s.io/v1/apiservices",
	"ClusterRoleBinding":             "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
	"CustomResourceDefinition":       definitions,
	"ValidatingWebhookConfiguration": "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",

	"AdminNetworkPolicy":         policyGroup + "/v1alpha1/adminnetworkpolicies",
	"BaselineAdminNetworkPolicy": policyGroup + "/v1alpha1/baselineadminnetworkpolicies",
	"ClusterNetworkPolicy":       policyGroup + "/v1alpha2/clusternetworkpolicies",

	"AddressGroup": nativeGroup + "/v1alpha1/addressgroups",
	"GlobalPolicy": nativeGroup + "/v1alpha1/globalpolicies",
	"Policy":       nativeGroup + "/v1alpha1/policies",
	"ServiceGraph": nativeGroup + "/v1alpha1/servicegraphs",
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

func (s *Server) each(t testing.TB, manifests string, do func(collection, key string, o object)) {
	t.Helper()
	s.lock()
	defer s.mu.Unlock()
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
		do(collection, fmt.Sprint(namespace, "/", meta["name"]), parseObject(raw))
	}
}

// Refuse makes requests for a kind fail with an HTTP status, or succeed again if status is 0.
func (s *Server) Refuse(kind string, status int) {
	s.lock()
	defer s.mu.Unlock()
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

// Intercept passes each request to hook first. The server handles the request unless hook returns true. Tests use
// it to fail single requests and to add routes.
func (s *Server) Intercept(hook func(http.ResponseWriter, *http.Request) (handled bool)) {
	s.lock()
	defer s.mu.Unlock()
	s.hook = hook
}

// target is the collection or object that a request addresses. It is zero for discovery and subresources.
type target struct{ collection, namespace, name string }

// objectPath splits a path into its group and version, namespace, resource and name.
var objectPath = regexp.MustCompile(`^(/api/v1|/apis/[^/]+/[^/]+)(?:/namespaces/([^/]+))?(/[^/]+)(?:/([^/]+))?$`)

func targetOf(r *http.Request) target {
	if m := objectPath.FindStringSubmatch(r.URL.Path); m != nil {
		return target{collection: m[1] + m[3], namespace: m[2], name: m[4]}
	}
	return target{}
}

// contains reports whether the key of an object is in the target's namespace.
func (t target) contains(key string) bool {
	return t.namespace == "" || strings.HasPrefix(key, t.namespace+"/")
}

// ServeHTTP serves reads and watches, stores the objects that Bulkhead writes, and records all other requests.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	at := targetOf(r)
	s.lock()
	refused := s.refused[at.collection]
	hook := s.hook
	s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	switch get := r.Method == http.MethodGet; {
	case hook != nil && hook(w, r):
	case refused != 0 && at.collection != "":
		Fail(w, refused, "refused by the test")
	case isDiscovery(r.URL.Path):
		s.discover(w, r)
	case r.URL.Query().Get("watch") == "true":
		s.watch(w, r, at)
	case get && at.name == "":
		s.list(w, r, at)
	case get || storedKinds.MatchString(at.collection):
		s.serveStored(w, r, at)
	default:
		s.write(w, r)
	}
}

// Fail responds with the Status object of an error.
func Fail(w http.ResponseWriter, code int, message string) {
	reason := map[int]string{401: "Unauthorized", 403: "Forbidden", 404: "NotFound", 409: "Conflict", 410: "Expired"}[code]
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","message":%q,"reason":%q,"code":%d}`, message, reason, code)
}

func (s *Server) write(w http.ResponseWriter, r *http.Request) {
	var body any
	_ = json.NewDecoder(r.Body).Decode(&body)
	text, _ := json.Marshal(body)
	s.mu.Lock()
	s.writes = append(s.writes, r.Method+" "+r.URL.Path+" "+string(text))
	s.mu.Unlock()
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
func Kubeconfig(t *testing.T, url string) string { return writeKubeconfig(t, url) }

func writeKubeconfig(t testing.TB, url string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "kubeconfig")
	text := fmt.Sprintf("apiVersion: v1\nkind: Config\ncurrent-context: test\nclusters: [{name: test, cluster: {server: %q}}]\n"+
		"contexts: [{name: test, context: {cluster: test, user: test}}]\nusers: [{name: test, user: {token: test}}]\n", url)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
