//go:build !race

package install

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

var orders = flag.Int("orders", 40, "the number of random orders that TestAnyOrder tries")

// sharedNode is a node on which Bulkhead and other installers take turns, with a control that never has Bulkhead.
type sharedNode struct {
	installers
	control installers
	ours    string // "running", "stopped" or, if it is not installed, ""
	story   []string
}

// Write lets Istio react to each change that Bulkhead reports, before Bulkhead continues.
func (n *sharedNode) Write(line []byte) (int, error) {
	n.wakeIstio()
	return len(line), nil
}

func (n *sharedNode) options() Options {
	return Options{Root: n.root, StateDir: "/var/lib/bulkhead", Socket: api.DefaultSocket, watching: true, Out: n}
}

func onBoth(do func(*installers)) func(*sharedNode) {
	return func(n *sharedNode) { do(&n.installers); do(&n.control) }
}

var events = map[string]func(*sharedNode){
	"main":         onBoth((*installers).startMain),
	"cilium":       onBoth((*installers).startCilium),
	"istio":        onBoth((*installers).startIstio),
	"remove-istio": onBoth((*installers).removeIstio),
	"start":        func(n *sharedNode) { n.ours = "running" },
	"stop":         func(n *sharedNode) { n.ours = strings.Replace(n.ours, "running", "stopped", 1) },
	"remove":       func(n *sharedNode) { n.ours = ""; n.must(n.options().Uninstall()) },
	"upgrade":      (*sharedNode).upgrade,
}

// upgrade starts from the previous release, which gave every first list a mirror. Istio has restarted since then.
func (n *sharedNode) upgrade() {
	if n.ours == "" {
		o := n.options()
		o.watching = false
		n.must(o.Install(n.t.Context()))
		n.must(host{n.root}.kept(o.StateDir).mirror(n.listFiles()[0]))
		if n.istio.running && !n.istio.owned { // the previous release did not work with istioOwnedCNIConfig
			onBoth((*installers).startIstio)(n)
		}
	}
	n.ours = "running"
}

// play runs events, and compares the node with the control after each.
func play(t *testing.T, owned bool, story ...string) {
	n := &sharedNode{installers: installers{node: newNode(t)}, control: installers{node: newNode(t)}}
	n.istio.owned, n.control.istio.owned = owned, owned
	n.daemon()
	for _, event := range append([]string{"main"}, story...) {
		n.story = append(n.story, event)
		events[event](n)
		n.control.wakeIstio()
		n.settle()
		if problem := n.compare(); problem != "" {
			t.Fatalf("owned %t, after %v: %s\n%v\nwithout Bulkhead: %v", owned, n.story, problem, n.files(), n.control.files())
		}
	}
}

// settle lets the watchers react until the files stop changing.
func (n *sharedNode) settle() {
	for range maxFights {
		before := n.files()
		if n.ours == "running" {
			_, err := n.options().install(n.t.Context())
			n.must(err)
		}
		if n.wakeIstio(); maps.Equal(before, n.files()) {
			return
		}
	}
	n.t.Fatalf("after %v the installers keep rewriting: %v", n.story, n.files())
}

// compare returns how the runtime's list is worse than that of the control, or "". While Bulkhead is stopped, pods wait.
func (n *sharedNode) compare() string {
	got, err := n.load(n.listFiles()[0])
	n.must(err)
	want, err := n.control.load(n.control.listFiles()[0])
	n.must(err)
	version := func(l modelList) int { return int(l.Plugins[0]["version"].(float64)) }
	installed := func(kind string) bool { return host{n.root}.there(plugins + kind) }
	switch {
	case n.ours == "stopped":
		return ""
	case got.has(pluginName) != (n.ours == "running"), n.ours == "" && strings.Contains(fmt.Sprint(n.files()), "bulkhead"):
		return "Bulkhead is missing, or was left behind"
	case version(got) < version(want), !reflect.DeepEqual(got.without(pluginName).without(istioPlugin).without(ciliumPlugin), mainList(version(got))):
		return "the list is not current"
	case n.control.istio.running && n.control.istio.ready && !n.istio.ready:
		return "Istio is not ready"
	}
	for _, kind := range []string{istioPlugin, ciliumPlugin} {
		if got.has(kind) != want.has(kind) && got.has(kind) != installed(kind) {
			return kind + " is missing, or was left behind"
		}
	}
	return ""
}

// inProcess lets a test call the installer directly, without waits and with a small program.
func inProcess(t *testing.T) {
	program, reload, istio := ownProgram, reloadWait, istioWait
	t.Cleanup(func() { ownProgram, reloadWait, istioWait = program, reload, istio })
	ownProgram = func() ([]byte, error) { return []byte("#!/bin/sh\necho supportedVersions\n"), nil }
	reloadWait, istioWait = 0, 0
}

// TestAnyOrder checks that Bulkhead leaves the runtime's list as valid, current and complete as it is without Bulkhead.
func TestAnyOrder(t *testing.T) {
	inProcess(t)
	stories := [][]string{
		strings.Fields("start istio remove main main remove-istio"),
		strings.Fields("start stop main cilium start remove cilium"),
		strings.Fields("start stop main istio remove main"),
		strings.Fields("start stop main istio start"),
		strings.Fields("cilium istio upgrade main cilium remove cilium"),
	}
	random, names := rand.New(rand.NewPCG(testseed.Get(t), 0)), slices.Sorted(maps.Keys(events))
	for range *orders {
		story := make([]string, 12)
		for i := range story {
			story[i] = names[random.IntN(len(names))]
		}
		stories = append(stories, story)
	}
	for _, story := range stories {
		for _, owned := range []bool{false, true} {
			t.Run("", func(t *testing.T) { play(t, owned, story...) })
		}
	}
}
