package daemon

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/dockertest"
)

// TestEngineWithoutCNI verifies that interfaces are discovered if an ADD names none, as with Podman's hook. A later one
// that no engine confirms is reported; one that disappears with the container is not.
func TestEngineWithoutCNI(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stopped := filepath.Join(t.TempDir(), "podman.sock")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: stopped, Net: "unix"})
	n.must(err)
	l.SetUnlinkOnClose(false)
	n.must(l.Close())
	d := n.start("defaultMode: enforce\npodman: " + stopped + "\ndocker: \"\"")
	web := n.pod("web-1")
	req := web.request("ADD")
	req.IfName, req.Network, req.Interfaces, req.Labels, req.Args = "all", "", nil, nil, nil
	d.cni(req)
	list, err := d.client.Workloads(ctx)
	n.must(err)
	if len(list) != 1 || !list[0].Guarded || !list[0].StartSeen || len(list[0].Addrs) == 0 {
		t.Errorf("workloads %+v", list)
	}
	st, err := d.client.Status(ctx)
	n.must(err)
	if !strings.Contains(strings.Join(st.Warnings, "\n"), "systemctl enable --now podman.socket") {
		t.Errorf("status does not say why names are not known: %q", st.Warnings)
	}
	web.wire("eth1", "veth911", mustAddr("10.88.9.1"), mustAddr("fd00:88::901"))
	d.wantAlert(alert.Tamper, "the interface", func(a alert.Alert) bool { return strings.Contains(a.Reason, "interface eth1 (veth) was added") })
}

// TestSilentEngine verifies that an address is removed with its interface even if the engine does not respond, and that
// the engine is queried again. An interface that the container itself moved remains the container's.
func TestSilentEngine(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	engine, socket := n.engine("docker")
	engine.SetBusy(true)
	d := n.start("defaultMode: enforce", `podman: ""`, socket)
	web := n.pod("web-1")
	web.wire("eth1", "veth921", mustAddr("10.88.9.1"), mustAddr("fd00:88::901"))
	req := web.request("ADD")
	req.IfName, req.Network, req.Interfaces = "all", "", nil
	d.cni(req)
	has := func(addr string) bool {
		list, err := d.client.Workloads(ctx)
		n.must(err)
		return len(list) == 1 && slices.Contains(list[0].Addrs, addr)
	}
	if !has("10.88.9.1") {
		t.Fatal("the second network is not known")
	}
	n.in(n.name, "ip", "link", "del", "veth921")
	n.soon("the address of a network that was disconnected is gone", func() (any, bool) { return "the address", !has("10.88.9.1") })

	networks := dockertest.Object{"a": dockertest.Object{"IPAddress": web.v4}}
	engine.Set(web.id, dockertest.Object{"NetworkSettings": dockertest.Object{"Networks": networks}})
	engine.SetBusy(false)
	n.namespace(n.name + "-away")
	n.in(n.name, "ip", "-n", web.nsName, "link", "set", "eth0", "netns", n.name+"-away")
	n.soon("the engine is asked", func() (any, bool) {
		got := answered(engine)
		return got, got > 0
	})
	n.soon("status says no more that Docker is not followed", func() (any, bool) {
		st, err := d.client.Status(ctx)
		n.must(err)
		return st.Warnings, !strings.Contains(fmt.Sprint(st.Warnings), "new Docker containers get no rules")
	})
	time.Sleep(time.Second) // in which its answer is used
	if tables := n.in(n.name, "nft", "list", "tables"); !has(web.v4.String()) || !strings.Contains(tables, "bulkhead-"+web.host) {
		t.Errorf("an interface that the container moved away has no guard any more:\n%s", tables)
	}
}

// TestStoppedByNerdctl: a container that nerdctl stops keeps its rules until it has ended.
func TestStoppedByNerdctl(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	web := n.pod("web-1")
	main := exec.Command("ip", "netns", "exec", web.nsName, "sleep", "1000")
	n.must(main.Start())
	req := web.request("ADD")
	req.NetNS = fmt.Sprintf("/proc/%d/ns/net", main.Process.Pid)
	n.soon("its process is in the namespace", func() (any, bool) {
		path, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", main.Process.Pid))
		return []any{path, err}, err == nil && filepath.Base(path) != "ip"
	})
	d.cni(req)
	count := func() int {
		list, err := d.client.Workloads(ctx)
		n.must(err)
		return len(list)
	}
	del := web.request("DEL")
	del.NetNS, del.Interfaces = "", nil
	d.cni(del)
	if count() != 1 {
		t.Error("it runs on without rules")
	}
	n.must(main.Process.Kill())
	_ = main.Wait() // "killed"
	d.cni(del)
	if count() != 0 {
		t.Error("it is there after its end")
	}
}
