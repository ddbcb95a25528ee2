package story

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/podexec"
)

// register creates or updates the Node of a machine, and configures its daemon as the chart does.
func (c *cluster) register(h *host) {
	address := fmt.Sprintf(c.w.families()[0].link, h.number)
	o := nodeObject(h)
	o["status"] = object{
		"addresses":  []object{{"type": "InternalIP", "address": address}},
		"nodeInfo":   object{"machineID": fmt.Sprintf("%032x", h.pid), "bootID": fmt.Sprint("boot-", h.pid)},
		"conditions": []object{{"type": "Ready", "status": "True", "lastTransitionTime": time.Now().UTC().Truncate(time.Second)}},
	}
	c.api.put(o)

	h.config["cluster"] = object{"name": "story", "bind": net.JoinHostPort(address, gossipPort)}
	h.config["kubernetes"] = object{"kubeconfig": c.front(h.space, daemonUser, h.dir+"/kubeconfig"), "daemonSet": daemonNamespace + "/bulkhead"}
	writeFile(h.dir+"/cleanup", nil) // no story runs the cleanup process, for whose mark a new daemon would wait
}

func nodeObject(h *host) object {
	return object{"apiVersion": "v1", "kind": "Node", "metadata": object{"name": h.name()}}
}

func daemonPod(h *host) object {
	labels := object{"app.kubernetes.io/name": "bulkhead", "app.kubernetes.io/component": "daemon"}
	return object{
		"apiVersion": "v1", "kind": "Pod", "metadata": object{"name": fmt.Sprint("bulkhead-", h.pid), "namespace": daemonNamespace, "labels": labels},
		"spec": object{"nodeName": h.name(), "hostNetwork": true, "containers": []object{{"name": "bulkheadd", "image": "bulkhead"}}},
		"status": object{
			"phase": "Running", "conditions": []object{{"type": "Ready", "status": "True"}},
			"containerStatuses": []object{{"name": "bulkheadd", "state": object{"running": object{}}}},
		},
	}
}

func (c *cluster) putDaemonPod(h *host) {
	o := daemonPod(h)
	c.daemons.Store(pathOf(o)+"/exec", h.socket())
	c.api.put(o)
}

// serveExec runs the tool in the pod of a daemon.
func (c *cluster) serveExec(w http.ResponseWriter, r *http.Request) {
	socket, runs := c.daemons.Load(r.URL.Path)
	if !runs {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = w.Write(toJSON(object{"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": 500, "message": "error dialing backend"}))
		return
	}
	podexec.Serve(w, r, c.w.programs.ofHosts("bulkhead"), append(frugal(), fmt.Sprint("BULKHEAD_SOCKET=", socket)))
}

func isExec(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/exec") }

// beginRemoval deletes a Node that an autoscaler's finalizer keeps.
func (c *cluster) beginRemoval(h *host) {
	o := nodeObject(h)
	c.api.setFinalizers(o, "story.example/termination")
	c.api.remove(o)
}

// unregister deletes the objects of a machine that has ended, as far as its kind of replacement does.
func (c *cluster) unregister(h *host, how string) {
	c.daemons.Delete(pathOf(daemonPod(h)) + "/exec")
	if how != "lingering" {
		c.api.remove(daemonPod(h))
	}
	if how == "drained" || how == "killed" {
		c.api.remove(nodeObject(h))
	}
}
