package daemon

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/dockertest"
)

// engine imitates "docker" or "podman", and returns the line of configuration that names its socket. According to its event
// log, every container was created with app=runtime.
func (n *node) engine(name string) (e *dockertest.Engine, config string) {
	n.t.Helper()
	socket := filepath.Join(n.dir, name+".sock")
	e, err := dockertest.Serve(socket)
	n.must(err)
	n.t.Cleanup(e.Close)
	e.SetCreated(map[string]string{"app": "runtime", "name": "of-podman"})
	return e, name + ": " + socket
}

// answered counts the requests about containers that an engine has answered.
func answered(e *dockertest.Engine) int {
	return len(slices.DeleteFunc(e.Requests(), func(r dockertest.Request) bool { return !r.Answered }))
}

func (p *process) workload(id string) (api.Workload, error) {
	list, err := p.client.Workloads(context.Background())
	if err != nil {
		return api.Workload{}, err
	}
	for _, w := range list {
		if w.ID == id {
			return w, nil
		}
	}
	return api.Workload{}, fmt.Errorf("%s: not listed", id)
}

func (p *process) wantLabels(id, name, app string) {
	p.n.t.Helper()
	eventually(p.n.t, id+" as "+name+" with app="+app, func() error {
		w, err := p.workload(id)
		if err == nil && (w.Name != name || !maps.Equal(w.Labels, map[string]string{"app": app}) || w.Service != w.Namespace+"/"+app) {
			err = fmt.Errorf("%+v", w)
		}
		return err
	})
}

// TestRuntimeLabels: labels of the request go before those of the inventory, and these before what
// the runtime says, which is asked once a container, only where it counts, and never again by the
// daemon's next life.
func TestRuntimeLabels(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	e, config := n.engine("podman")
	list := func(names ...string) {
		var docs []string
		for _, name := range names {
			docs = append(docs, fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: shop, labels: {app: inventory}}\nspec: {nodeName: %s}\n", name, n.name))
		}
		n.must(os.WriteFile(filepath.Join(n.dir, "inventory", "pods.yaml"), []byte(strings.Join(docs, "---\n")), 0o600))
	}
	list("listed-1", "told-1")
	p := n.start(config)

	labeled, listed, other, nameless := n.pod("told-1"), n.pod("listed-1"), n.pod("other-1"), n.pod("nameless-1")
	p.add(labeled)
	for _, x := range []*pod{listed, other, other, nameless} { // the second ADD of one changes nothing
		req := x.request("ADD")
		req.Labels = nil
		if x == nameless {
			req.Args = nil
		}
		p.cni(req)
	}
	p.wantLabels(labeled.id, "told-1", "told")
	p.wantLabels(listed.id, "listed-1", "inventory")
	p.wantLabels(other.id, "other-1", "runtime") // CNI_ARGS' name goes before Podman's
	p.wantLabels(nameless.id, "of-podman", "runtime")
	if len(e.Requests()) != 2 {
		t.Errorf("the runtime was asked for %v, want other and nameless once", e.Requests())
	}
	list("listed-1", "told-1", "other-1")
	p.wantLabels(other.id, "other-1", "inventory")
	list("listed-1", "told-1")
	p.wantLabels(other.id, "other-1", "runtime")

	p.kill()
	p = n.start(config)
	p.wantLabels(other.id, "other-1", "runtime")
	p.wantLabels(nameless.id, "of-podman", "runtime")
	if len(e.Requests()) != 2 {
		t.Errorf("the next daemon asked again: %v", e.Requests())
	}
}

// TestLateLabels: a runtime that could not answer during ADD is asked again, and the container that
// ran without labels meanwhile gets its service and its policies.
func TestLateLabels(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	e, config := n.engine("podman")
	e.SetBusy(true)
	p := n.start(config)
	x := n.pod("late-1")
	req := x.request("ADD")
	req.Labels = nil
	p.cni(req)
	w, err := p.workload(x.id)
	if err != nil || len(w.Labels) > 0 || w.Service != "shop/late-1" && w.Service != "shop/late" {
		t.Errorf("before the runtime answers: %+v, %v", w, err)
	}
	eventually(t, "it is asked again", func() error {
		if len(e.Requests()) < 2 {
			return fmt.Errorf("got the requests %v", e.Requests())
		}
		return nil
	})
	e.SetBusy(false)
	p.wantLabels(x.id, "late-1", "runtime")
	if got := answered(e); got != 1 {
		t.Errorf("%d answers, want 1", got)
	}
}
