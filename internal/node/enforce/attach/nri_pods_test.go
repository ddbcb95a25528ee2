package attach

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach/nri"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
)

type alertList []alert.Alert

func (l *alertList) Send(a alert.Alert) { *l = append(*l, a) }

func TestLateAttachmentFollowsTheFailurePolicy(t *testing.T) {
	for policy, refused := range map[string]bool{"": true, "closed": true, "open": false} {
		cfg := config.Config{StateDir: t.TempDir(), Socket: filepath.Join(t.TempDir(), "api.sock")}
		if err := os.CopyFS(cfg.StateDir, fstest.MapFS{"cni/record.json": {Data: []byte(`{"failurePolicy":"` + policy + `"}`)}}); err != nil {
			t.Fatal(err)
		}
		var alerts alertList
		log := slog.New(slog.DiscardHandler)
		e := env.Env{Config: &cfg, Log: log, Now: time.Now, Index: identity.NewIndex("node"), Alerts: &alerts, Health: health.New(log),
			NetlinkErrors: telemetry.NewNetlinkErrors()}
		state := desired.New(e)
		h := New(e, state, dataplane.New(e, hostnet.New(e), state, netsetup.New(e)))

		// The answer falls due while the attachment is stuck.
		ctx, due := context.WithTimeout(t.Context(), time.Hour)
		unstuck := make(chan struct{})
		neverSwitched := func(time.Time) bool { return false }
		h.Connect(Hooks{UnderSwitch: neverSwitched, AwaitPod: func(context.Context, string, string) bool {
			due()
			<-unstuck
			return false
		}})
		pods := &nriPods{h: h, life: t.Context(), attaching: map[string]*podAttachment{}}
		var pod nri.Pod
		pod.ID, pod.Namespace, pod.Name = "1", "shop", "web-1"
		err := pods.Admit(ctx, pod)
		close(unstuck)
		pods.work.Wait()

		alerted := len(alerts) == 1 && strings.Contains(alerts[0].Reason, "shop/web-1 started without rules")
		if (err != nil) != refused || alerted == refused {
			t.Errorf("policy %q: got %v and the alerts %+v; want refused=%t, and otherwise an alert", policy, err, alerts, refused)
		}
	}
}
