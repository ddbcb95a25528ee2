package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"log"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/edgeshare"
	"github.com/bulkhead-firewall/bulkhead/test/scale/crowd"
)

const (
	crowdName = "crowd" // of the cluster
	deadNodes = 3
	// restWindow is the time for which the traffic at rest is measured.
	restWindow = 30 * time.Second
)

var crowdKey = make([]byte, 32)

// The figures that the test of a small crowd checks.
const (
	figureState        = "state that a join copies"
	figureDescriptions = "descriptions of each call"
	figureRefresh      = "gossip received for the refresh of one member"
	figureSurveys      = "surveys of each member in one `protect`"
	figureRequests     = "requests to each member in one `protect`"
)

// crowdRun is one real daemon among simulated members.
type crowdRun struct {
	*node
	crowd *crowd.Crowd
}

// role tells whether the daemon is the one that publishes the graphs for teams.
type role int

const (
	ordinary role = iota
	elected
)

// nodesCase returns the case for a number of simulated members.
func nodesCase(name string, nodes, services int, as role) testCase {
	return testCase{name, func() {
		row("**"+name+"**", "%s nodes, %s services", thousands(nodes), thousands(services))
		r := joinCrowd(crowd.Model{Nodes: nodes, Services: services}, as)
		r.measureRest()
		r.measureAnswer()
		report("peak RSS before any command", r.peakMiB(), "MiB")
		r.await("the counts of all members", func() bool { return hasAllCalls(r.client, r.crowd.Model) })
		r.measureProtect()
		report("peak RSS after `graph` and `protect`", r.peakMiB(), "MiB")
	}}
}

func report(name string, value float64, unit string) {
	row(name, "%s", strings.TrimSpace(fmt.Sprintf("%.4g %s", value, unit)))
	record(name, value, unit)
}

func specOf(p crowd.Pod, node string) podSpec {
	return podSpec{p.Service.Namespace, p.Service.Name, node, p.Serial, p.Addr}
}

func labelsOf(p crowd.Pod) map[string]string {
	return specOf(p, "").object().build().(*corev1.Pod).Labels
}

// clusterOf returns the objects of a model.
func clusterOf(model crowd.Model) *cluster {
	c := &cluster{apiServer: newAPIServer(), serial: model.Nodes * crowd.PodsPerNode}
	c.serveKubectl()
	c.put(namespaceObject(homeNamespace, "prod"))
	c.put(nodeObject(nodeName, model.Nodes))
	for node := range model.Nodes {
		c.put(nodeObject(crowd.NodeName(node), node))
		for _, p := range model.Pods(node) {
			if p.Serial < model.Services { // the first pod of its service
				c.put(namespaceObject(p.Service.Namespace, "prod"))
				c.put(serviceObject(p.Service.Namespace, p.Service.Name, p.Serial))
			}
			c.put(specOf(p, crowd.NodeName(node)).object())
		}
	}
	return c
}

func gossipSettings(bind, seed netip.AddrPort) map[string]any {
	writeFile(workFile("keys"), []byte(base64.StdEncoding.EncodeToString(crowdKey)))
	return map[string]any{"name": crowdName, "keyFile": workFile("keys"), "bind": bind, "seeds": []netip.AddrPort{seed}}
}

// joinCrowd starts the daemon with two pods, of which one calls the other.
func joinCrowd(model crowd.Model, as role) crowdRun {
	check(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	check(netlink.RouteAdd(localRoute(must(netlink.LinkByName("lo")), crowd.NodeBlock)))
	r := crowdRun{newNode(clusterOf(model), "learn"), crowd.New(model, labelsOf)}
	r.cluster.otherLeader.Store(as == ordinary)
	size := crowd.SizeOf(r.crowd.State())
	report(figureState, float64(size.EndpointBytes+size.EdgeBytes)/1e6, "MB")
	report("calls in that state", float64(size.EdgeBytes)/1e6, "MB")
	report(figureDescriptions, float64(size.Descriptions)/float64(model.Calls()), "")

	bind := netip.AddrPortFrom(crowd.NodeAddr(model.Nodes), crowd.Port+1)
	r.crowd.Serve(bind, crowdName, crowdKey)
	r.config["cluster"] = gossipSettings(bind, netip.AddrPortFrom(crowd.NodeAddr(0), crowd.Port))
	r.startHolder()
	r.launch(r.writeConfig())
	r.await("the state of all members", r.crowd.Agrees)
	r.await("the first lists", func() bool {
		time.Sleep(time.Second)
		s, err := r.client.Status(context.Background())
		return err == nil && s.Kubernetes.Synced
	})
	r.addPods(2)
	r.call()
	check(r.crowd.Survey(nodeName))
	r.awaitQuiet()
	report("gossip received for the join", float64(r.crowd.Sent.Load())/1e6, "MB")
	report("CPU for the start", r.cpu().Seconds(), "s")
	return r
}

// awaitQuiet waits until the members have sent what the daemon has requested. A daemon of a large cluster is never idle.
func (r crowdRun) awaitQuiet() {
	const quietBytes = 10_000
	r.await("the end of the transfers", func() bool {
		before := r.crowd.Sent.Load()
		time.Sleep(2 * time.Second)
		return r.crowd.Sent.Load()-before < quietBytes
	})
}

func (r crowdRun) call() {
	client, server := r.pods[0], r.pods[1]
	server.listen()
	client.inside(func() {
		if !server.acceptsWithin(client.addr.String(), time.Minute) {
			log.Fatalf("%s cannot connect to %s", client.app, server.app)
		}
	})
}

// measureRest lets members refresh their calls at the real rate, while the local call stays in use. Below 100 members, the
// rate is that of 100, and the window is shorter.
func (r crowdRun) measureRest() {
	refreshes := r.crowd.Nodes / int(edgeshare.Refresh/restWindow)
	pause := edgeshare.Refresh / time.Duration(max(r.crowd.Nodes, 100))
	sent, cpu, begin := r.crowd.Sent.Load(), r.cpu(), time.Now()
	var announcing sync.WaitGroup
	for i := range refreshes {
		announcing.Go(r.crowd.Refresh((2*i + 1) * r.crowd.Nodes / (2 * refreshes)))
		r.call()
		time.Sleep(time.Until(begin.Add(time.Duration(i+1) * pause)))
	}
	announcing.Wait()

	received, window := float64(r.crowd.Sent.Load()-sent), time.Duration(refreshes)*pause
	report("gossip received at rest", received/1e3/window.Seconds(), "kB/s")
	report(figureRefresh, received/1e3/float64(refreshes), "kB")
	report("CPU at rest", 100*(r.cpu()-cpu).Seconds()/time.Since(begin).Seconds(), "% of a core")
}

// measureAnswer surveys the daemon, each time after a member has changed its calls.
func (r crowdRun) measureAnswer() {
	var costs []time.Duration
	for member := 1; member <= 5; member++ {
		r.crowd.Refresh(member)()
		before := r.cpu()
		check(r.crowd.Survey(nodeName))
		costs = append(costs, r.cpu()-before)
	}
	report("CPU to answer a survey", median(costs).Seconds()*1000, "ms")
}

// hasAllCalls reports whether a daemon has every call of a model, with the connections of every replica counted once.
func hasAllCalls(client *api.Client, model crowd.Model) bool {
	time.Sleep(time.Second)
	replicas := map[string]uint64{}
	for node := range model.Nodes {
		for _, p := range model.Pods(node) {
			replicas[p.Service.String()]++
		}
	}
	right := 0
	for _, e := range must(client.Graph(context.Background())).Edges {
		if want := max(replicas[e.Client], replicas[e.Server]); want > 0 && e.Count/crowd.Connections == want {
			right++
		}
	}
	return right == model.Calls()
}

// measureProtect takes the local pods to enforcement while unrelated members are dead, and reports the run that enforces.
func (r crowdRun) measureProtect() {
	const mostSteps, stepsRemain = 5, 4
	for i := range deadNodes {
		r.crowd.Kill(r.crowd.Nodes - 1 - i)
	}
	var output []byte
	for step := range mostSteps {
		r.call()
		r.awaitQuiet()
		r.crowd.TakeRequests()
		before, code := r.cpu(), 0
		if output, code = kubectl([]int{stepsRemain}, "protect", "--yes", "--accept", "traffic,start"); code != 0 {
			log.Printf("run %d of protect left steps, after %s of CPU time and the requests %v", step+1, ms(r.cpu()-before), r.crowd.TakeRequests())
			continue
		}
		report(fmt.Sprintf("CPU for run %d of `protect`, which enforces with %d dead nodes", step+1, deadNodes), (r.cpu() - before).Seconds(), "s")
		requests, total, alive := r.crowd.TakeRequests(), 0, float64(r.crowd.Nodes-deadNodes)
		for _, n := range requests {
			total += n
		}
		log.Print("requests of that run: ", requests)
		report(figureSurveys, float64(requests["survey"])/alive, "")
		report(figureRequests, float64(total)/alive, "")
		r.await("a stranger to be denied", func() bool { return !r.pods[1].accepts(stranger) })
		r.call()
		return
	}
	log.Fatalf("protect has not enforced all services after %d steps:\n%s", mostSteps, output)
}
