package story

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"sigs.k8s.io/yaml"
)

// An apiServer is a real kube-apiserver with etcd, on the sandbox's loopback. It has no controllers. Starting it costs
// more than several stories, so they take turns on a few, which end with the sandbox.
type apiServer struct {
	url       string
	transport *http.Transport
}

// apiServers has the servers that no story uses.
var apiServers = struct {
	sync.Mutex
	idle         chan *apiServer
	started, max int
}{idle: make(chan *apiServer, 16), max: 1}

// borrowAPIServer returns an idle server. It starts one if it may, and waits otherwise.
func borrowAPIServer() *apiServer {
	apiServers.Lock()
	defer apiServers.Unlock()
	if len(apiServers.idle) > 0 || apiServers.started == min(apiServers.max, cap(apiServers.idle)) {
		return <-apiServers.idle
	}
	s := startAPIServer(apiServers.started)
	apiServers.started++
	return s
}

func (s *apiServer) giveBack() { apiServers.idle <- s }

// The users of the API server. The name of each is its token.
const (
	adminUser  = "admin"
	daemonUser = "bulkhead"
	deployUser = "deployer" // the tools that create pods, and apply policies from Git
	teamUser   = "developer"
)

// kubeProgram returns the path of a program in KUBE_BIN, or else its name.
func kubeProgram(name string) string {
	if path, err := exec.LookPath(filepath.Join(os.Getenv("KUBE_BIN"), name)); err == nil {
		return path
	}
	return name
}

func startAPIServer(number int) *apiServer {
	dir, port := fmt.Sprint(scratch, "/apiserver", number), 6443+number
	etcd, etcdPeers := fmt.Sprint("http://127.0.0.1:", 2379+2*number), fmt.Sprint("http://127.0.0.1:", 2380+2*number)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	der, err := x509.MarshalECPrivateKey(key)
	must(err)
	keyFile := writeFile(dir+"/sa.key", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}))

	tokens := teamUser + "," + teamUser + "," + teamUser + "\n"
	for _, user := range []string{adminUser, daemonUser, deployUser} {
		tokens += fmt.Sprintf("%s,%[1]s,%[1]s,system:masters\n", user)
	}
	log, err := os.Create(dir + "/log")
	must(err)
	defer log.Close()

	for _, cmd := range []*exec.Cmd{
		exec.Command(kubeProgram("etcd"), "--data-dir", dir+"/etcd", "--unsafe-no-fsync",
			"--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--listen-peer-urls="+etcdPeers),
		exec.Command(kubeProgram("kube-apiserver"), "--etcd-servers="+etcd, "--bind-address=127.0.0.1", fmt.Sprint("--secure-port=", port),
			"--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none", "--cert-dir="+dir,
			"--service-cluster-ip-range=10.96.0.0/16,fd00:96::/112", "--authorization-mode=RBAC",
			"--token-auth-file="+writeFile(dir+"/tokens.csv", []byte(tokens)), "--disable-admission-plugins=ServiceAccount",
			"--enable-priority-and-fairness=false", "--service-account-issuer=https://kubernetes.default.svc",
			"--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile),
	} {
		cmd.Stdout, cmd.Stderr, cmd.Env = log, log, []string{"GOGC=400"}
		must(cmd.Start())
	}

	// The server signs its own certificate, and only this sandbox can reach it.
	s := &apiServer{
		url:       fmt.Sprint("https://127.0.0.1:", port),
		transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, MaxIdleConnsPerHost: 16},
	}
	if !poll(3*patience, func() bool { return s.do(http.MethodGet, "/readyz", nil, nil) == nil }) {
		text, _ := os.ReadFile(log.Name()) // only for the message
		must(fmt.Errorf("the API server does not start: %s", text[max(0, len(text)-2000):]))
	}
	s.install()
	return s
}

// install creates the resource definitions, roles and DaemonSets of the release, and what a team needs.
func (s *apiServer) install() {
	for _, o := range readObjects("../../deploy/kustomize/bulkhead.yaml") {
		if kind := o["kind"]; slices.Contains([]any{"Namespace", "CustomResourceDefinition", "ClusterRole", "Role", "RoleBinding", "DaemonSet"}, kind) {
			s.put(o)
		}
	}
	s.putNamespaces()

	// No controller aggregates the role edit, so the team gets its parts.
	for _, role := range []string{"system:aggregate-to-view", "system:aggregate-to-edit", "bulkhead-view", "bulkhead-edit"} {
		s.put(object{
			"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": object{"name": role, "namespace": projects[0]},
			"roleRef":  object{"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
			"subjects": []object{{"kind": "User", "name": teamUser}},
		})
	}
	await("the resource definitions", func() (any, bool) {
		for _, resource := range []string{"policies", "globalpolicies", "servicegraphs"} {
			if err := s.do(http.MethodGet, "/apis/"+nativeVersion+"/"+resource, nil, nil); err != nil {
				return err, false
			}
		}
		return nil, true
	})
}

// putNamespaces creates the namespaces, or removes their labels and annotations.
func (s *apiServer) putNamespaces() {
	for _, name := range projects {
		o := object{"apiVersion": "v1", "kind": "Namespace", "metadata": object{"name": name}}
		s.put(o)
		must(s.do(http.MethodPut, pathOf(o), o, nil))
	}
}

// reset deletes what the last story left.
func (s *apiServer) reset() {
	for _, o := range s.list("v1", "Node") {
		s.setFinalizers(o)
	}
	kinds := [][2]string{
		{"v1", "Pod"}, {"v1", "Service"}, {"v1", "Event"}, {"v1", "Node"}, {"coordination.k8s.io/v1", "Lease"}, {nativeVersion, "ServiceGraph"},
		{"discovery.k8s.io/v1", "EndpointSlice"}, {"admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"},
	}
	for _, kind := range append(kinds, policyTypes...) {
		for _, o := range s.list(kind[0], kind[1]) {
			namespace := o["metadata"].(object)["namespace"]
			isOfServer := namespace == "kube-system" || namespace == "default"
			if !isOfServer || slices.Contains([]string{"Pod", "EndpointSlice", "ServiceGraph"}, kind[1]) {
				s.remove(o)
			}
		}
	}
	for _, o := range s.list("v1", "ConfigMap") {
		if metadataOf(o)["name"] == "bulkhead-changes" { // the plugin's journal
			s.remove(o)
		}
	}
	s.putNamespaces()
}

// policyTypes has the API version and the kind of the policies that a story can have.
var policyTypes = [][2]string{{"networking.k8s.io/v1", "NetworkPolicy"}, {nativeVersion, "Policy"}, {nativeVersion, "GlobalPolicy"}}

// readObjects returns the objects of a YAML file.
func readObjects(path string) (out []object) {
	text, err := os.ReadFile(path)
	must(err)
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		var o object
		must(yaml.Unmarshal([]byte(document), &o))
		if o != nil {
			out = append(out, o)
		}
	}
	return out
}

// pathOf returns the path of an object, or of its collection if it has no name.
func pathOf(o object) string {
	path := fmt.Sprint("/apis/", o["apiVersion"])
	if o["apiVersion"] == "v1" {
		path = "/api/v1"
	}
	meta, _ := o["metadata"].(object)
	if namespace, ok := meta["namespace"]; ok {
		path += fmt.Sprint("/namespaces/", namespace)
	}
	path += "/" + strings.Replace(strings.ToLower(o["kind"].(string)), "policy", "policie", 1) + "s"
	if name, ok := meta["name"]; ok {
		path += fmt.Sprint("/", name)
	}
	return path
}

// asUser sends requests with the token of a user.
type asUser struct {
	server *apiServer
	user   string
}

func (a asUser) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+a.user)
	return a.server.transport.RoundTrip(r)
}

// do sends a request. A PATCH is a server-side apply.
func (s *apiServer) do(method, path string, body, result any) error {
	contentType, content := "application/json", []byte(nil)
	if body != nil {
		content = toJSON(body)
	}
	if method == http.MethodPatch {
		contentType, path = "application/apply-patch+yaml", path+"?fieldManager=kubectl&force=true"
	}
	return exchange(&http.Client{Transport: asUser{s, deployUser}, Timeout: patience}, method, s.url+path, contentType, content, result)
}

func (s *apiServer) put(o object) {
	must(s.do(http.MethodPatch, pathOf(o), o, nil))
	if o["status"] != nil {
		must(s.do(http.MethodPatch, pathOf(o)+"/status", o, nil))
	}
}

func (s *apiServer) remove(o object) {
	must(s.do(http.MethodDelete, pathOf(o)+"?gracePeriodSeconds=0", nil, nil))
}

func (s *apiServer) setFinalizers(o object, finalizers ...string) {
	s.mergePatch(o, toJSON(object{"metadata": object{"finalizers": finalizers}}))
}

func (s *apiServer) mergePatch(o object, patch []byte) {
	client := &http.Client{Transport: asUser{s, deployUser}, Timeout: patience}
	must(exchange(client, http.MethodPatch, s.url+pathOf(o), "application/merge-patch+json", patch, nil))
}

func (s *apiServer) list(version, kind string) []object {
	var list struct{ Items []object }
	must(s.do(http.MethodGet, pathOf(object{"apiVersion": version, "kind": kind}), nil, &list))
	for _, o := range list.Items {
		o["apiVersion"], o["kind"] = version, kind
	}
	return list.Items
}
