package clusterconn

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// container is what the tunnel command does in a daemon's pod.
type container func(stdin io.Reader, stdout, stderr io.Writer)

// apiServer has daemon pods in one namespace, named after their nodes. It only speaks SPDY, like an older server.
type apiServer struct {
	namespace string
	daemons   map[string]container
	refuse    string // a request path that ends with it gets the status
	status    int
}

// start returns the URL of the server, which is down if it has no namespace.
func (s *apiServer) start(t *testing.T) string {
	var server livetest.Server
	server.Apply(t, fmt.Sprintf("{kind: ClusterRoleBinding, metadata: {name: bulkhead}, subjects: [{namespace: %q}]}", s.namespace))
	for node := range s.daemons {
		server.Apply(t, fmt.Sprintf(`{kind: Pod, metadata: {name: %s, namespace: %s}, spec: {nodeName: %[1]s, containers: [{name: %[3]s, image: "bulkhead:old"}]},
  status: {containerStatuses: [{name: %[3]s, state: {running: {}}}]}}`, node, s.namespace, daemonContainer))
	}
	server.Intercept(s.intercept)
	url := server.Start(t, nil)
	if s.namespace == "" {
		server.Stop()
	}
	return url
}

func (s *apiServer) intercept(w http.ResponseWriter, r *http.Request) bool {
	switch path := r.URL.Path; {
	case s.status != 0 && strings.HasSuffix(path, s.refuse):
		livetest.Fail(w, s.status, "user dev is refused")
	case strings.HasSuffix(path, "/selfsubjectreviews"):
		fmt.Fprint(w, `{"status":{"userInfo":{"username":"zoë@example.com"}}}`)
	case !strings.HasSuffix(path, "/exec"):
		return false
	case r.Method == http.MethodPost:
		exec(w, r, s.daemons[filepath.Base(filepath.Dir(path))])
	default: // a WebSocket request
		w.WriteHeader(http.StatusBadRequest)
	}
	return true
}

func exec(w http.ResponseWriter, r *http.Request, run container) {
	if _, err := httpstream.Handshake(r, w, []string{"v4.channel.k8s.io"}); err != nil {
		return
	}
	opened, streams := make(chan func(), 4), map[string]httpstream.Stream{}
	conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, func(s httpstream.Stream, replied <-chan struct{}) error {
		opened <- func() { <-replied; streams[s.Headers().Get(corev1.StreamType)] = s }
		return nil
	})
	defer conn.Close()
	for range cap(opened) {
		(<-opened)()
	}
	run(streams["stdin"], streams["stdout"], streams["stderr"])
	for _, s := range streams {
		s.Close()
	}
	<-conn.CloseChan()
}

// daemon returns a container whose daemon has a version and reports its node, or the user of a change.
func daemon(t *testing.T, node, version string) container {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case api.PathStatus:
			_ = json.NewEncoder(w).Encode(api.Status{Node: node})
		case api.PathConfirm:
			who, _ := url.PathUnescape(r.Header.Get(api.HeaderUser))
			_ = json.NewEncoder(w).Encode(api.Pending{Who: who})
		default:
			w.WriteHeader(http.StatusNotFound)
			_ = json.NewEncoder(w).Encode(api.Errorf(api.NotFound, "no such path or method"))
		}
	}))
	t.Cleanup(server.Close)
	return tunnelTo(server, version)
}

func dialer(server *httptest.Server) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }
}

func tunnelTo(server *httptest.Server, version string) container {
	return func(stdin io.Reader, stdout, stderr io.Writer) {
		if err := ServeTunnel(dialer(server), version, stdin, stdout); err != nil {
			fmt.Fprintln(stderr, err)
		}
	}
}

func released(_ io.Reader, _, stderr io.Writer) {
	fmt.Fprintln(stderr, `bulkhead: unknown command "dial-stdio"; see: bulkhead --help`)
}

func connect(t *testing.T, s *apiServer, o Options, node string) *api.Client {
	o.Kubeconfig = livetest.Kubeconfig(t, s.start(t))
	c := api.NewClientWithTransport("test", NewDaemon(New(o, "test"), node, "v2"))
	t.Cleanup(c.Close)
	return c
}

func TestReachDaemon(t *testing.T) {
	both := map[string]container{"a": daemon(t, "a", "v2"), "b": daemon(t, "b", "v2")}
	future := func(_ io.Reader, stdout, _ io.Writer) { fmt.Fprintln(stdout, `{"protocol":2,"version":"v9"}`) }
	flood := func(_ io.Reader, stdout, _ io.Writer) { _, _ = stdout.Write(bytes.Repeat([]byte("x"), 1<<16)) }
	for name, tt := range map[string]struct {
		server  apiServer
		options Options
		node    string
		want    string // the node that answers, or the code and a part of the error
	}{
		"first node":      {server: apiServer{namespace: defaultNamespace, daemons: both}, want: "node a"},
		"preferred node":  {server: apiServer{namespace: defaultNamespace, daemons: both}, node: "b", want: "node b"},
		"other namespace": {server: apiServer{namespace: "security", daemons: both}, want: "node a"},
		"during upgrade":  {server: apiServer{namespace: defaultNamespace, daemons: map[string]container{"a": released, "b": both["b"]}}, want: "node b"},
		"not installed":   {server: apiServer{namespace: defaultNamespace}, want: "not-ready: no Bulkhead daemon found in namespace bulkhead-system"},
		"unreachable":     {want: "not-ready: cannot reach the Kubernetes API server at http://127.0.0.1"},
		"unknown context": {options: Options{Context: "typo"}, want: `not-ready: kubeconfig: context "typo" does not exist`},
		"expired login":   {server: apiServer{namespace: defaultNamespace, status: 401}, want: "rejected your credentials"},
		"may not list":    {server: apiServer{namespace: defaultNamespace, status: 403}, want: "denied: user dev is refused; to reach the Bulkhead daemons"},
		"may not exec":    {server: apiServer{namespace: defaultNamespace, daemons: both, refuse: "/exec", status: 403}, want: "denied: user dev is refused; to reach"},
		"older daemon":    {server: apiServer{namespace: defaultNamespace, daemons: map[string]container{"a": released}}, want: "version mismatch: this kubectl plugin (v2) cannot use the daemon on node a (image bulkhead:old)"},
		"newer daemon":    {server: apiServer{namespace: defaultNamespace, daemons: map[string]container{"a": future}}, want: "cannot use the daemon on node a (v9)"},
		"not a daemon":    {server: apiServer{namespace: defaultNamespace, daemons: map[string]container{"a": flood}}, want: "version mismatch"},
	} {
		t.Run(name, func(t *testing.T) {
			status, err := connect(t, &tt.server, tt.options, tt.node).Status(t.Context())
			got := "node " + status.Node
			if e, ok := err.(*api.Error); ok {
				got = e.Code + ": " + e.Error()
			}
			if !strings.Contains(got, tt.want) || strings.Contains(got, "\n") {
				t.Errorf("got %q (%v), want one line with %q", got, err, tt.want)
			}
		})
	}
}

func TestChangesNameTheUser(t *testing.T) {
	c := connect(t, &apiServer{namespace: defaultNamespace, daemons: map[string]container{"a": daemon(t, "a", "v2")}}, Options{}, "")
	if p, err := c.Confirm(t.Context(), api.ConfirmRequest{}); p.Who != "zoë@example.com" {
		t.Errorf("got %q, %v", p.Who, err)
	}
}

func TestUnknownRouteOfAnotherRelease(t *testing.T) {
	for version, want := range map[string]string{"v1": "version mismatch", "v2": "no such path"} {
		c := connect(t, &apiServer{namespace: defaultNamespace, daemons: map[string]container{"a": daemon(t, "a", version)}}, Options{}, "")
		if _, err := c.Graph(t.Context()); !api.HasCode(err, api.NotFound) || !strings.Contains(err.Error(), want) {
			t.Errorf("daemon %s: got %v, want %q", version, err, want)
		}
	}
}
