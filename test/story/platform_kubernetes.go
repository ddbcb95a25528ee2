package story

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/podexec"
)

// A cluster is one node of Kubernetes. The API server is real, and the story plays the kubelet and the controllers.
type cluster struct {
	cniHost
	api     *apiServer
	fronts  []*http.Server
	applied map[string]object // from the folder, by path
}

func newCluster(w *world) engine {
	api := sharedAPIServer()
	api.turn.Lock()
	w.writes = make(chan write)
	w.outsideFolder = map[string]bool{}
	return &cluster{cniHost: cniHost{w, api}, api: api}
}

func (c *cluster) prepare() {
	c.api.reset()
	h := c.w.hosts[0]
	address := fmt.Sprintf(c.w.families()[0].link, h.number)
	c.api.put(object{
		"apiVersion": "v1", "kind": "Node", "metadata": object{"name": h.name()},
		"status": object{"addresses": []object{{"type": "InternalIP", "address": address}}},
	})
	labels := object{"app.kubernetes.io/name": "bulkhead", "app.kubernetes.io/component": "daemon"}
	c.api.put(object{
		"apiVersion": "v1", "kind": "Pod", "metadata": object{"name": "bulkhead-node", "namespace": daemonNamespace, "labels": labels},
		"spec": object{"nodeName": h.name(), "hostNetwork": true, "containers": []object{{"name": "bulkheadd", "image": "bulkhead"}}},
		"status": object{
			"phase": "Running", "conditions": []object{{"type": "Ready", "status": "True"}},
			"containerStatuses": []object{{"name": "bulkheadd", "state": object{"running": object{}}}},
		},
	})

	user := adminUser
	if c.w.team {
		user = teamUser
	}
	c.front(user, c.w.dir+"/kubeconfig")
	h.config["kubernetes"] = object{"kubeconfig": c.front(daemonUser, h.dir+"/kubeconfig"), "daemonSet": daemonNamespace + "/bulkhead"}
}

// front leads a port of the node to the API server, as one user, and writes a kubeconfig for it.
func (c *cluster) front(user, kubeconfig string) string {
	var l net.Listener
	c.w.hosts[0].enter(func() (err error) {
		l, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	})
	target, err := url.Parse(apiServerURL)
	must(err)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, Transport: asUser{c.api, user}, FlushInterval: -1,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		ErrorLog:     log.New(io.Discard, "", 0),
	}

	if user != daemonUser {
		proxy.ModifyResponse = c.holdWrite
	}

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user == adminUser && strings.HasSuffix(r.URL.Path, "/exec") {
			podexec.Serve(w, r, toolOfDaemon(), append(frugal(), "BULKHEAD_SOCKET="+c.w.hosts[0].socket()))
			return
		}
		proxy.ServeHTTP(w, r)
	})}
	c.fronts = append(c.fronts, server)
	go func() { _ = server.Serve(l) }() // until it is closed

	return writeFile(kubeconfig, toJSON(object{
		"apiVersion": "v1", "kind": "Config", "current-context": "story",
		"clusters": []object{{"name": "story", "cluster": object{"server": "http://" + l.Addr().String()}}},
		"contexts": []object{{"name": "story", "context": object{"cluster": "story"}}},
	}))
}

// A write is a request with which a command has changed a policy. Kubernetes has no transactions, so the daemons enforce
// the state after each one.
type write struct {
	request string
	resume  chan struct{} // the command gets its response when this is closed
}

// holdWrite delays the response to a write until the story has seen the state that it leaves.
func (c *cluster) holdWrite(response *http.Response) error {
	r := response.Request
	isDryRun := r.URL.Query().Has("dryRun")
	if r.Method == http.MethodGet || isDryRun || !strings.Contains(r.URL.Path, "policies") {
		return nil
	}

	w := write{r.Method + " " + r.URL.Path, make(chan struct{})}
	select {
	case c.w.writes <- w:
		<-w.resume
	case <-r.Context().Done():
	}
	return nil
}

// applyAsOther applies a policy without Bulkhead. Where there is a folder, it goes through that.
func (c *cluster) applyAsOther(o object) {
	meta := o["metadata"].(object)
	if !c.w.folder || meta["labels"] != nil { // a chart has its own
		c.w.outsideFolder[fmt.Sprint(meta["namespace"])] = c.w.folder
		c.api.put(o)
		return
	}
	c.w.addToFolder(o)
	c.commit(func() {}) // only this object has changed
}

// commit applies the folder, and deletes the objects that have left it. It calls between after each write but the last.
func (c *cluster) commit(between func()) {
	var writes []func()
	current := map[string]object{}
	for _, file := range c.w.files() {
		for _, o := range readObjects(file) {
			if o["kind"] == "Kustomization" {
				continue
			}
			current[pathOf(o)] = o
			if string(toJSON(o)) != string(toJSON(c.applied[pathOf(o)])) {
				writes = append(writes, func() { c.api.put(o) })
			}
		}
	}
	for path, o := range c.applied {
		if current[path] == nil {
			writes = append(writes, func() { c.api.remove(o) })
		}
	}
	c.applied = current

	for i, write := range writes {
		if i > 0 {
			between()
		}
		write()
	}
}

// settle waits until the daemon has the policies of the API server.
func (c *cluster) settle() {
	essence := func(o object) string {
		annotations, _ := o["metadata"].(object)["annotations"].(object)
		return string(toJSON([]any{o["spec"], annotations["bulkhead.dev/workload-mode"]}))
	}
	var want, got []string
	for _, kind := range policyTypes {
		for _, o := range c.api.list(kind[0], kind[1]) {
			want = append(want, essence(o))
		}
	}
	slices.Sort(want)

	h := c.w.hosts[0]
	synced := poll(patience, func() bool {
		var status struct{ Kubernetes struct{ Synced bool } }
		var policies []struct{ Source, YAML string }
		h.get("/v1/status", &status)
		h.get("/v1/policies", &policies)

		got = nil
		for _, p := range policies {
			var o object
			must(yaml.Unmarshal([]byte(p.YAML), &o))
			got = append(got, essence(o))
		}
		slices.Sort(got)
		return status.Kubernetes.Synced && slices.Equal(got, want)
	})
	if !synced {
		must(fmt.Errorf("the daemon has the policies %s, want %s", got, want))
	}
}

// publishInterval is how often the daemons publish what teams can read.
const publishInterval = 5 * time.Second

// awaitPublication waits until the daemon has published everything that it knew at some time.
func (c *cluster) awaitPublication(known time.Time) {
	await("the published service graphs", func() (any, bool) {
		var lease struct{ Spec struct{ RenewTime time.Time } }
		err := c.api.do(http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/"+daemonNamespace+"/leases/bulkhead-graphs", nil, &lease)
		return []any{lease, err}, err == nil && lease.Spec.RenewTime.After(known.Add(publishInterval))
	})
}

func (c *cluster) close() {
	for _, server := range c.fronts {
		server.Close()
	}
	c.api.turn.Unlock()
}
