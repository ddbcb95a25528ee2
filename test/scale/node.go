package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

const (
	nodeName     = "node"
	apiSocket    = "/run/bulkhead/api.sock"
	holderSocket = "/run/bulkhead/holder.sock"

	// patience limits every wait. It is far above the expected times, because the machine may be busy.
	patience = 10 * time.Minute
)

// node is the daemon under test with its holder and pods.
type node struct {
	cluster *cluster
	client  *api.Client
	config  map[string]any
	env     []string // of all its processes
	holder  *exec.Cmd
	daemon  *exec.Cmd
	ended   chan struct{} // closed when the daemon has exited
	pods    []*pod

	kernelBefore float64 // see kernelMiB
}

func startNode(c *cluster, mode string) *node {
	n := newNode(c, mode)
	n.startHolder()
	n.start()
	return n
}

func newNode(c *cluster, mode string) *node {
	kubeconfig := fmt.Appendf(nil, "{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}", c.url)
	check(os.WriteFile(workFile("kubeconfig"), kubeconfig, 0o600))
	check(os.MkdirAll(filepath.Dir(apiSocket), 0o755))
	n := &node{cluster: c, client: api.NewClient(apiSocket), config: map[string]any{
		"node": nodeName, "socket": apiSocket, "holder": holderSocket, "stateDir": workFile("state"), "alertLog": workFile("alerts.jsonl"),
		"defaultMode": mode, "kubernetes": map[string]any{"kubeconfig": workFile("kubeconfig")},
		"policyDir": "", "inventoryDir": "", "containerd": "", "podman": "", "docker": "", "crio": "",
	}}
	n.kernelBefore = n.kernelMiB()
	return n
}

// startHolder starts the holder as the chart does. Before v0.4.0 the plugin has no such command and exits.
func (n *node) startHolder() {
	for _, name := range []string{"bulkhead-cni", "bulkheadd"} {
		holder := n.spawn(name, "holder", "--socket", holderSocket)
		var exited atomic.Bool
		go func() { _ = holder.Wait(); exited.Store(true) }()
		n.await("the holder", func() bool { return lab.ProbeHolder(holderSocket) == nil || exited.Load() })
		if n.holder = holder; !exited.Load() {
			return
		}
	}
	log.Fatal("the holder does not start")
}

// spawn starts a program without the caller's environment, so that GOGC and the like do not change the figures.
func (n *node) spawn(name string, args ...string) *exec.Cmd {
	output := must(os.OpenFile(workFile("log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600))
	defer output.Close()
	cmd := exec.Command(program(name), args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append([]string{}, n.env...), output, output
	if name == "bulkheadd" {
		cmd.Env = append(cmd.Env, traceCollections)
	}
	check(cmd.Start())
	return cmd
}

func (n *node) writeConfig() (path string) {
	check(os.WriteFile(workFile("config"), must(json.Marshal(n.config)), 0o600))
	return workFile("config")
}

// launch starts a daemon with a configuration file.
func (n *node) launch(config string) {
	daemon, ended := n.spawn("bulkheadd", "--config", config), make(chan struct{})
	n.daemon, n.ended = daemon, ended
	if cgroup := os.Getenv(envCgroup); cgroup != "" {
		check(os.WriteFile(filepath.Join(cgroup, "cgroup.procs"), []byte(strconv.Itoa(daemon.Process.Pid)), 0))
	}
	go func() { _ = daemon.Wait(); close(ended) }()
}

// start returns when the daemon has read all objects and is idle.
func (n *node) start() {
	n.launch(n.writeConfig())
	n.await("the first lists", func() bool {
		time.Sleep(time.Second)
		n.settle() // a status request during a list would add to the CPU time of the start
		s, err := n.client.Status(context.Background())
		return err == nil && s.Kubernetes.Synced
	})
	n.settle()
}

func (n *node) restart() {
	check(n.daemon.Process.Signal(syscall.SIGTERM))
	<-n.ended
	n.start()
}

// await polls a condition. It ends the case if the daemon exits or the wait is too long.
func (n *node) await(what string, done func() bool) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := wait.Every(ctx, 10*time.Millisecond, func() error {
		if done() {
			return nil
		}
		select {
		case <-n.ended:
			output, _ := os.ReadFile(workFile("log"))
			return wait.Abort(fmt.Errorf("the daemon ended (%v):\n%s", n.daemon.ProcessState, output[max(0, len(output)-2000):]))
		default:
			return fmt.Errorf("not within %v", patience)
		}
	})
	if err != nil {
		log.Fatalf("waiting for %s: %v", what, err)
	}
}

// apply activates a policy and verifies it with packets.
func (n *node) apply(s shape) {
	n.cluster.put(s.object())
	n.settle()
	n.verify()
}

// verify waits until the first and last local pod accept a remote peer and no stranger.
func (n *node) verify() {
	for _, p := range []*pod{n.pods[0], n.pods[len(n.pods)-1]} {
		n.await("correct verdicts", func() bool { return !p.accepts(stranger) && p.accepts(n.cluster.pods[0].addr.String()) })
	}
	n.settle()
}
