package kubesync_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// shop returns the Namespace shop with a mode label and an exception for the service web. Empty values are omitted.
func shop(label, web string) string {
	text := "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: shop"
	if label != "" {
		text += "\n  labels: {bulkhead.dev/mode: " + label + "}"
	}
	if web != "" {
		text += "\n  annotations: {mode.bulkhead.dev/web: " + web + "}"
	}
	return text
}

// awaitModes waits for the modes of shop/db and shop/web, and for a warning or the absence of any about modes.
func awaitModes(t *testing.T, n *node.Node, modes, warning string) {
	t.Helper()
	wait.For(t, modes+" "+warning, func() error {
		m := n.Desired.Snapshot().Modes
		got := fmt.Sprint(m.Of(identity.Service{Namespace: "shop", Name: "db"}), " ", m.Of(identity.Service{Namespace: "shop", Name: "web"}))
		s, err := n.Query.Status(t.Context())
		warnings := strings.Join(s.Warnings, "\n")
		if got != modes || !strings.Contains(warnings, warning) || warning == "" && strings.Contains(warnings, "mode") {
			return fmt.Errorf("modes %s, warnings %q", got, warnings)
		}
		return err
	})
}

func TestModePrecedence(t *testing.T) {
	var server livetest.Server
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)), func(c *config.Config) {
		c.NamespaceModes = map[string]policy.Mode{"shop": policy.Learn}
	})
	for _, step := range []struct{ namespace, command, modes, warning string }{
		{shop("", ""), "", "learn learn", ""},
		{shop("enforce", ""), "", "enforce enforce", ""},
		{shop("enforce", "alert"), "", "enforce alert", ""},
		{"", "shop/db alert", "alert alert", "shop/db is in mode alert by command, which overrides mode enforce"},
		{shop("alert", "enforce"), "", "alert enforce", "lost with the nodes' state: the mode of shop/db"},
		{"", "shop/db default", "alert enforce", ""},
		{"", "* alert", "alert alert", "(bulkhead mode --all alert) overrides all mode labels and chart values"},
		{"", "* default", "alert enforce", ""},
		{shop("", ""), "", "learn learn", ""},
	} {
		if service, mode, ok := strings.Cut(step.command, " "); !ok {
			server.Apply(t, step.namespace)
		} else if _, err := n.Query.SetMode(t.Context(), api.ServiceMode{Service: service, Mode: mode}); err != nil {
			t.Fatal(err)
		}
		awaitModes(t, n, step.modes, step.warning)
	}
}

func TestInvalidModeLabelChangesNothing(t *testing.T) {
	var server livetest.Server
	dir, kubeconfig := t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil))
	server.Apply(t, shop("enforce", "lern"))
	n, stop := nodetest.Follow(t, dir, kubeconfig)
	awaitModes(t, n, "enforce enforce", `Namespace shop: annotation mode.bulkhead.dev/web: mode "lern": want learn, alert or enforce; it is ignored`)
	server.Apply(t, shop("enfroce", "learn"))
	const warning = `label bulkhead.dev/mode: mode "enfroce": want learn, alert or enforce; mode enforce stays active`
	awaitModes(t, n, "enforce learn", warning)

	stop()
	n, stop = nodetest.Follow(t, dir, kubeconfig)
	awaitModes(t, n, "enforce learn", warning)

	stop()
	server.Stop()
	n, stop = nodetest.Follow(t, dir, kubeconfig)
	awaitModes(t, n, "enforce learn", "")

	stop()
	server.Delete(t, shop("", ""))
	n, _ = nodetest.Follow(t, dir, livetest.Kubeconfig(t, server.Start(t, nil)))
	awaitModes(t, n, "alert alert", "")
}

func TestUnsignedLabelsOnlyTighten(t *testing.T) {
	var server livetest.Server
	server.Apply(t, shop("learn", "enforce"))
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)), func(c *config.Config) {
		c.Cluster = &config.Cluster{Unsigned: config.UnsignedRefuse}
	})
	wait.For(t, "the warning", func() error {
		if got := n.Kubernetes.ModeWarnings(); len(got) != 1 || !strings.Contains(got[0], "cannot be signed") || !n.Kubernetes.Synced() {
			return fmt.Errorf("warnings %q", got)
		}
		return nil
	})
	m := n.Desired.Snapshot().Modes
	if db, web := m.Of(identity.Service{Namespace: "shop", Name: "db"}), m.Of(identity.Service{Namespace: "shop", Name: "web"}); db != policy.AlertMode || web != policy.Enforce {
		t.Errorf("modes %s and %s, want alert and enforce", db, web)
	}
}

func TestOnlyPoliciesWithoutEffectAreWarnedAbout(t *testing.T) {
	var server livetest.Server
	server.Apply(t, "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: all, namespace: shop}, spec: {podSelector: {}}}")
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	n.Index.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db-1", Service: identity.Service{Namespace: "shop", Name: "db"}, Source: identity.SourceCNI})

	for _, step := range [][2]string{{"learn", "1 policy is enforced nowhere"}, {"alert", ""}, {"enforce", ""}} {
		server.Apply(t, shop(step[0], ""))
		awaitModes(t, n, step[0]+" "+step[0], step[1])
	}
}
