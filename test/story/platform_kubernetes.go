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
	"sync"
	"time"

	"sigs.k8s.io/yaml"
)

// A cluster is Kubernetes, which begins with one node. The API server is real, and the story plays the kubelets and the
// controllers.
type cluster struct {
	cniHost
	api     *apiServer
	fronts  []*http.Server
	daemons sync.Map          // the socket of each daemon whose machine runs, by the path for an exec in its pod
	applied map[string]object // from the folder, by path
}

func newCluster(w *world) engine {
	api := borrowAPIServer()
	w.writes = make(chan write)
	w.outsideFolder = map[string]bool{}
	return &cluster{cniHost: cniHost{w, api}, api: api}
}

func (c *cluster) prepare() {
	c.api.reset()
	c.register(c.w.hosts[0])
	c.putDaemonPod(c.w.hosts[0])
	if c.w.isManaged() {
		c.putAPIServerAddr()
		c.registerWebhook()
	}

	user := adminUser
	if c.w.team {
		user = teamUser
	}
	c.front(c.w.outside, user, c.w.dir+"/kubeconfig")
}

// front leads a port of a machine to the API server, as one user, and writes a kubeconfig for it.
func (c *cluster) front(machine *space, user, kubeconfig string) string {
	var l net.Listener
	machine.enter(func() (err error) {
		l, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	})
	target, err := url.Parse(c.api.url)
	must(err)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			if r.Out.ContentLength > 0 { // the server closes the body when the response begins, and reading it would then abort that
				r.Out.Body = io.NopCloser(io.LimitReader(r.Out.Body, r.Out.ContentLength))
			}
		},
		Transport: asUser{c.api, user}, FlushInterval: -1,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		ErrorLog:     log.New(io.Discard, "", 0),
	}

	if user != daemonUser {
		proxy.ModifyResponse = c.holdWrite
	}

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user == adminUser && isExec(r) {
			c.serveExec(w, r)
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

// settle waits until the daemons have the policies of the API server.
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

	isSynced := func(h *host) bool {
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
	}
	for _, h := range c.w.hosts {
		if !poll(patience, func() bool { return isSynced(h) }) {
			must(fmt.Errorf("the daemon of %s has the policies %s, want %s", h.name(), got, want))
		}
	}
	c.w.startAgent()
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
	if c.w.agent != nil {
		c.w.agent.pods[0].close()
	}
	c.api.giveBack()
}
