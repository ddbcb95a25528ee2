package main

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/edgeshare"
	"github.com/bulkhead-firewall/bulkhead/test/scale/crowd"
)

// measureRealNodes checks the simulation. Real daemons without pods import the calls of the simulated members, and a further
// member measures what they publish.
func measureRealNodes() {
	check(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	model := crowd.Model{Nodes: 15, Services: 60}
	seed := netip.AddrPortFrom(netip.MustParseAddr(gateway), crowd.Port)
	observer := must(gossip.Join(context.Background(), gossip.Config{
		Node: "observer", Label: crowdName, Bind: seed, Key: ed25519.NewKeyFromSeed(crowdKey), Keyring: [][]byte{crowdKey}, Log: slog.New(slog.DiscardHandler),
	}))
	must(observer.State.Write(gossip.Edges, edgeshare.Marker()))

	n := newNode(newCluster(0), "learn")
	var daemons []*api.Client
	for number := range model.Nodes {
		daemon := n.startHost(number, seed)
		var export strings.Builder
		check(flow.Export(&export, flow.ExportHeader{}, model.Edges(number, time.Now(), crowd.Connections)))
		must(daemon.ImportEdges(context.Background(), api.ImportRequest{Name: "model", Data: export.String()}))
		daemons = append(daemons, daemon)
	}
	n.await("the withdrawal of redundant descriptions", func() bool {
		before := crowd.SizeOf(observer.State)
		time.Sleep(edgeshare.WithdrawDelay + 10*time.Second)
		return crowd.SizeOf(observer.State).Descriptions == before.Descriptions
	})
	for _, daemon := range daemons {
		n.await("the counts of all daemons", func() bool { return hasAllCalls(daemon, model) })
	}

	actual, simulated := crowd.SizeOf(observer.State), crowd.SizeOf(crowd.New(model, labelsOf).State())
	row("calls in the state of 15 nodes", "real %d kB, simulated %d kB", actual.EdgeBytes/1000, simulated.EdgeBytes/1000)
	row("their descriptions", "real %d, simulated %d, of %d calls", actual.Descriptions, simulated.Descriptions, model.Calls())
}

// startHost starts a daemon without Kubernetes in a network namespace of its own.
func (n *node) startHost(number int, seed netip.AddrPort) *api.Client {
	name := crowd.NodeName(number)
	host, socket := n.newPod(name, number), "/run/"+name+"/api.sock"
	config := maps.Clone(n.config)
	delete(config, "kubernetes")
	maps.Copy(config, map[string]any{
		"node": name, "socket": socket, "holder": "", "stateDir": workFile(name), "alertLog": workFile(name + ".jsonl"),
		"cluster": gossipSettings(netip.AddrPortFrom(host.addr, crowd.Port), seed),
	})
	file := "/run/" + name + "/config"
	writeFile(file, must(json.Marshal(config)))
	host.inside(func() { n.launch(file) })

	client := api.NewClient(socket)
	n.await(name, func() bool {
		_, err := client.Status(context.Background())
		return err == nil
	})
	return client
}
