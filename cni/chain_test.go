package cni_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// chain is a real CNI chain in a private node namespace: the bridge plugin with host-local, followed by bulkhead-cni.
// libcni drives it as a runtime does.
//
//	node (this test's namespace)             pod (newPod)
//	  cni0 10.88.0.1 ── vethXXXX ─────────── eth0 10.88.0.N
type chain struct {
	dir    string
	cni    *libcni.CNIConfig
	list   *libcni.NetworkConfigList
	daemon *daemon
}

func newChain(t *testing.T, version, keys string) *chain {
	t.Helper()
	roottest.Need(t)
	ours := plugin(t)
	reference := tools(t)
	enterNode(t)
	dir := t.TempDir()
	c := &chain{dir: dir, daemon: &daemon{socket: filepath.Join(dir, "api.sock")}}
	c.cni = libcni.NewCNIConfigWithCacheDir([]string{ours, reference}, filepath.Join(dir, "cache"), nil)
	text := fmt.Sprintf(`{ "cniVersion": %q, "name": "pods", "plugins": [
	  { "type": "bridge", "bridge": "cni0", "isGateway": true,
	    "ipam": { "type": "host-local", "dataDir": %q, "ranges": [[{"subnet":"10.88.0.0/24"}]], "routes": [{"dst":"0.0.0.0/0"}] },
	    "dns": { "nameservers": ["10.96.0.10"] } },
	  { "type": "bulkhead-cni", "socket": %q, "capabilities": {"io.kubernetes.cri.pod-annotations": true, "dns": true} %s } ] }`,
		version, filepath.Join(dir, "ipam"), c.daemon.socket, keys)
	list, err := libcni.ConfListFromBytes([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	c.list = list
	return c
}

// pod returns the runtime configuration of one container, with the arguments that containerd passes.
func pod(id, netns string) *libcni.RuntimeConf {
	return &libcni.RuntimeConf{
		ContainerID: id, NetNS: netns, IfName: "eth0",
		Args: [][2]string{{"IgnoreUnknown", "1"}, {"K8S_POD_NAMESPACE", "shop"}, {"K8S_POD_NAME", id}},
		CapabilityArgs: map[string]any{
			"io.kubernetes.cri.pod-annotations": map[string]string{"a": "b"},
			"dns":                               map[string]any{"servers": []string{"169.254.20.10"}},
		},
	}
}

func (c *chain) add(rt *libcni.RuntimeConf) (types.Result, error) {
	return c.cni.AddNetworkList(context.Background(), c.list, rt)
}

func (c *chain) del(rt *libcni.RuntimeConf) error {
	return c.cni.DelNetworkList(context.Background(), c.list, rt)
}

// leases returns the addresses that host-local has allocated.
func (c *chain) leases() (held []string) {
	files, _ := filepath.Glob(filepath.Join(c.dir, "ipam", "pods", "10.88.*"))
	for _, f := range files {
		held = append(held, filepath.Base(f))
	}
	return held
}

func (c *chain) journal(t *testing.T) (ids []string) {
	t.Helper()
	list, err := cni.Journal{Dir: cni.PendingDir(c.daemon.socket)}.List()
	if err != nil {
		t.Error(err)
	}
	for _, p := range list {
		ids = append(ids, p.Request.ContainerID)
	}
	return ids
}

func wantCode(t *testing.T, err error, code uint) {
	t.Helper()
	var e *types.Error
	if !errors.As(err, &e) || e.Code != code {
		t.Errorf("got %v, want CNI error %d", err, code)
	}
}

// TestChainLifecycle runs ADD, CHECK (if the version has it), DEL and a second DEL in every CNI version.
func TestChainLifecycle(t *testing.T) {
	for _, version := range []string{"0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"} {
		t.Run(version, func(t *testing.T) {
			c := newChain(t, version, "")
			c.daemon.start(t)
			rt := pod("web-1", newPod(t))
			result, err := c.add(rt)
			if err != nil {
				t.Fatal(err)
			}
			received := c.daemon.take()
			wantResult(t, c, rt, result, received)
			if !strings.HasPrefix(version, "0.3.") {
				if err := c.cni.CheckNetworkList(context.Background(), c.list, rt); err != nil {
					t.Errorf("CHECK: %v", err)
				}
				want := received[0]
				want.Command = "CHECK"
				if diff := cmp.Diff([]api.CNIRequest{want}, c.daemon.take()); diff != "" {
					t.Errorf("CHECK differs from ADD: %s", diff)
				}
			}
			for range 2 {
				if err := c.del(rt); err != nil {
					t.Errorf("DEL: %v", err)
				}
			}
			if received := c.daemon.take(); len(received) != 2 || received[0].Command != "DEL" || received[1].Command != "DEL" {
				t.Errorf("the daemon received %s", compact(received))
			}
			if held := c.leases(); len(held) > 0 {
				t.Errorf("leases left: %v", held)
			}
		})
	}
}

// wantResult compares the daemon's request and the runtime's result with the interfaces in the kernel.
func wantResult(t *testing.T, c *chain, rt *libcni.RuntimeConf, result types.Result, received []api.CNIRequest) {
	t.Helper()
	r, err := types100.NewResultFromResult(result)
	if err != nil {
		t.Fatal(err)
	}
	if result.Version() != c.list.CNIVersion || len(r.Interfaces) != 3 || len(r.IPs) != 1 || len(r.Routes) != 1 || len(r.DNS.Nameservers) != 1 {
		t.Errorf("the result lost something: %s", compact(result))
	}
	host := r.Interfaces[1].Name
	if _, err := net.InterfaceByName(host); err != nil {
		t.Errorf("host's end %s: %v", host, err)
	}
	want := []api.CNIRequest{{
		Command: "ADD", ContainerID: rt.ContainerID, NetNS: rt.NetNS, IfName: "eth0", Network: "pods",
		Args:          map[string]string{"IgnoreUnknown": "1", "K8S_POD_NAMESPACE": "shop", "K8S_POD_NAME": rt.ContainerID},
		RuntimeConfig: json.RawMessage(`{"dns":{"servers":["169.254.20.10"]},"io.kubernetes.cri.pod-annotations":{"a":"b"}}`),
		Resolvers:     []string{"169.254.20.10", "10.96.0.10"},
		Interfaces: []api.CNIInterface{{Name: "eth0", MAC: r.Interfaces[2].Mac, Host: host,
			Addrs: []string{r.IPs[0].Address.String()}, Gateways: []string{"10.88.0.1"}}},
	}}
	if diff := cmp.Diff(want, received); diff != "" {
		t.Error(diff)
	}
}

// TestChainDaemonDown checks that ADD fails with a retryable error while the daemon is down, and that the following DEL
// leaks nothing.
func TestChainDaemonDown(t *testing.T) {
	c := newChain(t, "1.0.0", "")
	rt := pod("web-1", newPod(t))
	rt.Args = nil // without Kubernetes arguments, ADD gives up sooner
	_, err := c.add(rt)
	wantCode(t, err, types.ErrTryAgainLater)
	if on := hostEnds(t); len(on) != 1 || on[0].Flags&net.FlagUp != 0 {
		t.Errorf("host's ends of veths %v, want one that is down", on)
	}
	if err := c.del(rt); err != nil {
		t.Errorf("DEL: %v", err)
	}
	if held := c.leases(); len(held) > 0 {
		t.Errorf("leases left: %v", held)
	}
	c.daemon.start(t)
	if _, err := c.add(rt); err != nil {
		t.Errorf("the next try: %v", err)
	}
	if on := hostEnds(t); len(on) != 1 || on[0].Flags&net.FlagUp == 0 {
		t.Errorf("host's ends of veths %v, want one that is up", on)
	}
	if bridge, err := net.InterfaceByName("cni0"); err != nil || bridge.Flags&net.FlagUp == 0 {
		t.Errorf("the bridge is not up: %v %v", bridge, err)
	}
}

// TestChainDaemonRestarts checks that an ADD during a restart waits for the new daemon.
func TestChainDaemonRestarts(t *testing.T) {
	c := newChain(t, "1.0.0", "")
	former, err := net.Listen("unix", c.daemon.socket)
	if err != nil {
		t.Fatal(err)
	}
	go func() { // ADD stays on this thread, which is in the node's namespace
		if call, err := former.Accept(); err == nil {
			call.Close()
		}
		former.Close()
		c.daemon.start(t)
	}()
	if _, err := c.add(pod("web-1", newPod(t))); err != nil {
		t.Error(err)
	}
	if received := c.daemon.take(); len(received) != 1 {
		t.Errorf("the daemon received %s", compact(received))
	}
}

// TestAddFailsWithOddResults checks that a failed ADD brings the host's end down, whichever interfaces prevResult
// lists.
func TestAddFailsWithOddResults(t *testing.T) {
	for name, interfaces := range map[string]string{
		"Calico":                `{"name": "HOST"}`,
		"Calico with bandwidth": `{"name": "HOST"}, {"name": "bwp1", "mac": "a2:00:00:00:00:03"}`,
		"the shaper first":      `{"name": "bwp1"}, {"name": "HOST"}`,
		"none of the host":      `{"name": "eth0", "sandbox": "NETNS"}`,
		"none":                  ``,
	} {
		t.Run(name, func(t *testing.T) {
			c := newChain(t, "1.0.0", "")
			rt := pod("web-1", newPod(t))
			all := c.list.Plugins
			c.list.Plugins = all[:1]
			if _, err := c.add(rt); err != nil {
				t.Fatal(err)
			}
			on := hostEnds(t)
			if len(on) != 1 || on[0].Flags&net.FlagUp == 0 {
				t.Fatalf("host's ends of veths %v, want one that is up", on)
			}
			result := strings.NewReplacer("HOST", on[0].Name, "NETNS", rt.NetNS).Replace(
				`{"cniVersion": "1.0.0", "interfaces": [` + interfaces + `], "ips": [{"address": "10.88.0.9/24"}]}`)
			var section map[string]any
			if err := json.Unmarshal(all[1].Bytes, &section); err != nil {
				t.Fatal(err)
			}
			section["cniVersion"], section["name"], section["prevResult"] = "1.0.0", "pods", json.RawMessage(result)
			stdin, err := json.Marshal(section)
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command(filepath.Join(plugin(t), "bulkhead-cni"))
			cmd.Stdin = bytes.NewReader(stdin)
			cmd.Env = []string{"CNI_COMMAND=ADD", "CNI_CONTAINERID=web-1", "CNI_NETNS=" + rt.NetNS, "CNI_IFNAME=eth0", "CNI_PATH=/"}
			if out, err := cmd.Output(); err == nil {
				t.Fatalf("ADD without a daemon: %s", out)
			}
			if on := hostEnds(t); len(on) != 1 || on[0].Flags&net.FlagUp != 0 {
				t.Errorf("host's ends of veths %v, want one that is down", on)
			}
		})
	}
}

// hostEnds returns the node's interfaces that the bridge plugin created for containers.
func hostEnds(t *testing.T) (out []net.Interface) {
	t.Helper()
	all, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range all {
		if strings.HasPrefix(i.Name, "veth") {
			out = append(out, i)
		}
	}
	return out
}

// TestChainLateDel checks that DEL succeeds and frees the address after the daemon, the namespace and the cached result
// are all gone.
func TestChainLateDel(t *testing.T) {
	c := newChain(t, "1.1.0", "")
	stop := c.daemon.start(t)
	netns := newPod(t)
	rt := pod("web-1", netns)
	if _, err := c.add(rt); err != nil {
		t.Fatal(err)
	}
	if held := c.leases(); len(held) != 1 {
		t.Fatalf("leases %v", held)
	}
	stop()
	dropPod(t, netns)
	if err := os.RemoveAll(filepath.Join(c.dir, "cache")); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{netns, netns, ""} {
		rt.NetNS = path
		if err := c.del(rt); err != nil {
			t.Errorf("DEL in %q: %v", path, err)
		}
	}
	if held := c.leases(); len(held) > 0 {
		t.Errorf("leases left: %v", held)
	}
}

// TestChainOpen checks that with failurePolicy open a container starts without the daemon, is recorded in the journal,
// and is removed from it by DEL.
func TestChainOpen(t *testing.T) {
	c := newChain(t, "1.1.0", `, "failurePolicy": "open"`)
	a, b := pod("web-1", newPod(t)), pod("web-2", newPod(t))
	for _, rt := range []*libcni.RuntimeConf{a, b} {
		if _, err := c.add(rt); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.cni.GetStatusNetworkList(context.Background(), c.list); err != nil {
		t.Errorf("STATUS: %v", err)
	}
	list, err := cni.Journal{Dir: cni.PendingDir(c.daemon.socket)}.List()
	if err != nil || len(list) != 2 {
		t.Fatal(list, err)
	}
	r := list[0].Request
	if r.ContainerID != "web-1" || r.NetNS != a.NetNS || len(r.Interfaces) != 1 || len(r.Interfaces[0].Addrs) != 1 ||
		!strings.Contains(list[0].Cause, "no such file or directory") || list[0].Time.IsZero() {
		t.Errorf("journalled: %s", compact(list[0]))
	}
	if err := c.cni.CheckNetworkList(context.Background(), c.list, a); err != nil {
		t.Errorf("CHECK without the daemon: %v", err)
	}
	if err := c.del(a); err != nil {
		t.Error(err)
	}
	if ids := c.journal(t); fmt.Sprint(ids) != "[web-2]" {
		t.Errorf("journal after DEL: %v", ids)
	}
}

// TestChainUnderSwitch checks that the failure policy is open exactly while the emergency switch is on, and that a refused
// start is left for the daemon.
func TestChainUnderSwitch(t *testing.T) {
	c := newChain(t, "1.1.0", "")
	files := downtime.Files(c.daemon.socket)
	c.daemon.answer = refuse(api.NotReady, "starting")
	c.daemon.start(t)
	for i, on := range []bool{false, true, false} {
		if err := files.SetSwitch(on); err != nil {
			t.Fatal(err)
		}
		_, addErr := c.add(pod(fmt.Sprint("web-", i), newPod(t)))
		statusErr := c.cni.GetStatusNetworkList(context.Background(), c.list)
		if (addErr == nil) != on || (statusErr == nil) != on {
			t.Errorf("switch on: %t; ADD: %v; STATUS: %v", on, addErr, statusErr)
		}
	}
	if ids, failed := c.journal(t), files.FailedStarts(); fmt.Sprint(ids) != "[web-1]" || len(failed) != 2 {
		t.Errorf("journal %v, failed starts %+v; want web-1, and the other two", ids, failed)
	}
}

// TestChainKeepsQuarantine checks that the switch lets all containers start, except one in quarantine.
func TestChainKeepsQuarantine(t *testing.T) {
	c := newChain(t, "1.1.0", "")
	files := downtime.Files(c.daemon.socket)
	list := downtime.Quarantines{{Containers: []string{"web-1"}}}
	if err := errors.Join(files.SetSwitch(true), files.PutQuarantines(t.TempDir(), list)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.add(pod("web-1", newPod(t))); err == nil || !strings.Contains(err.Error(), "is in quarantine") {
		t.Errorf("got %v, want a refusal that names the quarantine", err)
	}
	if _, err := c.add(pod("db-1", newPod(t))); err != nil || fmt.Sprint(c.journal(t)) != "[db-1]" {
		t.Errorf("got %v and the journal %v, want db-1 to start", err, c.journal(t))
	}
}

// TestChainAuto checks that the failure policy auto is open exactly during a grace period, and that closed outranks its key.
func TestChainAuto(t *testing.T) {
	for settings, auto := range map[string]bool{"": true, `, "failurePolicy": "auto"`: true, `, "failurePolicy": "closed"`: false} {
		stateDir := t.TempDir()
		c := newChain(t, "1.1.0", fmt.Sprintf(`, "cni.dev/bulkhead-auto": %q%s`, stateDir, settings))
		files := downtime.Files(c.daemon.socket)
		c.daemon.answer = refuse(api.NotReady, "starting")
		c.daemon.start(t)
		for i, on := range []bool{false, true, false} {
			if err := errors.Join(files.PutSettings(downtime.Settings{}), files.SetGrace(stateDir, on)); err != nil {
				t.Fatal(err)
			}
			if _, err := c.add(pod(fmt.Sprint("web-", i), newPod(t))); (err == nil) != (on && auto) {
				t.Errorf("settings %q, grace %t: %v", settings, on, err)
			}
		}
	}
}

// TestChainPendingDir checks that the daemon finds a journal in a custom pendingDir.
func TestChainPendingDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "journal")
	c := newChain(t, "1.1.0", fmt.Sprintf(`, "failurePolicy": "open", "pendingDir": %q`, dir))
	if _, err := c.add(pod("web-1", newPod(t))); err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, j := range cni.Journals(c.daemon.socket) {
		list, err := j.List()
		if err != nil {
			t.Error(err)
		}
		for _, p := range list {
			found = append(found, j.Dir+" "+p.Request.ContainerID)
		}
	}
	if want := dir + " web-1"; len(found) != 1 || found[0] != want {
		t.Errorf("found %v, want %s", found, want)
	}
}

// TestChainOpenClosesTheRace checks that the plugin calls the daemon again after it writes the journal, in case the
// daemon started and read the journal just before.
func TestChainOpenClosesTheRace(t *testing.T) {
	c := newChain(t, "1.1.0", `, "failurePolicy": "open"`)
	tries := 0
	c.daemon.answer = func(context.Context, api.CNIRequest) error {
		if tries++; tries == 1 {
			return api.Errorf(api.NotReady, "starting")
		}
		return nil
	}
	c.daemon.start(t)
	if _, err := c.add(pod("web-1", newPod(t))); err != nil {
		t.Fatal(err)
	}
	if ids := c.journal(t); tries != 2 || len(ids) > 0 {
		t.Errorf("%d tries, journal %v", tries, ids)
	}
}

// TestChainGC passes one of two attachments as valid, so libcni sends DEL for the other and then GC. A GC without a
// list must remove nothing.
func TestChainGC(t *testing.T) {
	c := newChain(t, "1.1.0", "")
	c.daemon.start(t)
	a, b := pod("web-1", newPod(t)), pod("web-2", newPod(t))
	for _, rt := range []*libcni.RuntimeConf{a, b} {
		if _, err := c.add(rt); err != nil {
			t.Fatal(err)
		}
	}
	c.daemon.take()
	keep := []types.GCAttachment{{ContainerID: "web-1", IfName: "eth0"}}
	if err := c.cni.GCNetworkList(context.Background(), c.list, &libcni.GCArgs{ValidAttachments: keep}); err != nil {
		t.Fatal(err)
	}
	received := c.daemon.take()
	if len(received) != 2 || received[0].Command != "DEL" || received[0].ContainerID != "web-2" ||
		received[1].Command != "GC" || received[1].Network != "pods" || fmt.Sprint(received[1].Valid) != "[{web-1 eth0}]" {
		t.Errorf("the daemon received %s", compact(received))
	}
	if held := c.leases(); len(held) != 1 {
		t.Errorf("leases %v, want one", held)
	}

	err := c.cni.GCNetworkList(context.Background(), c.list, nil) // as cnitool does
	if err == nil || !strings.Contains(err.Error(), "no cni.dev/valid-attachments") {
		t.Errorf("GC without a list: %v", err)
	}
	for _, r := range c.daemon.take() {
		if r.Command == "GC" {
			t.Errorf("the daemon received %s", compact(r))
		}
	}
}

func TestChainStatus(t *testing.T) {
	c := newChain(t, "1.1.0", `, "timeout": "700ms"`)
	status := func() error { return c.cni.GetStatusNetworkList(context.Background(), c.list) }
	wantCode(t, status(), 50)
	stop := c.daemon.start(t)
	if err := status(); err != nil {
		t.Error(err)
	}
	stop()
	wantCode(t, status(), 50)

	// A restart of the daemon keeps the node ready.
	c = newChain(t, "1.1.0", "")
	answer := make(chan error, 1)
	go func() { answer <- status() }()
	c.daemon.start(t)
	if err := <-answer; err != nil {
		t.Errorf("while the daemon restarts: %v", err)
	}
}

// TestChainVersion checks the VERSION command, which Podman runs before it lists a network.
func TestChainVersion(t *testing.T) {
	roottest.Need(t)
	c := libcni.NewCNIConfigWithCacheDir([]string{plugin(t)}, t.TempDir(), nil)
	v, err := c.GetVersionInfo(context.Background(), "bulkhead-cni")
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(v.SupportedVersions()); got != "[0.3.0 0.3.1 0.4.0 1.0.0 1.1.0]" {
		t.Error(got)
	}
}
