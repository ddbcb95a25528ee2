package desired_test

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

// Each script is a list of steps. All deployed services have the label app=store.
func TestModesOfApplications(t *testing.T) {
	for name, script := range map[string]string{
		"members only":    "set * enforce; deploy v1; set store alert; deploy v2; want v1 alert; want v2 enforce; set store learn; want v2 learn",
		"members follow":  "set * enforce; deploy v1; set store alert; set store enforce; want v1 enforce; rollback; want v1 alert",
		"labels tighten":  "deploy v1; set store enforce; deploy v2; want v2 enforce",
		"one service":     "set * enforce; deploy store; deploy copy; set store alert; want copy enforce",
		"older store":     "set * enforce; deploy store; set store alert; restart canary; want canary alert; restart canary copy; want canary alert; want copy enforce",
		"blue and green":  "deploy blue; set blue enforce; deploy green; warned green; set green learn; warned",
		"other component": "deploy web web; set web enforce; deploy db db; warned",
	} {
		t.Run(name, func(t *testing.T) { runModeScript(t, script) })
	}
}

func runModeScript(t *testing.T, script string) {
	dir, now := t.TempDir(), time.Now()
	n := nodetest.New(t, dir, &now)
	service := func(name string) identity.Service { return identity.Service{Namespace: "team", Name: name} }
	deploy := func(name, component string) {
		n.Index.Upsert(identity.Workload{ID: name, Namespace: "team", Name: name, Service: service(name), Source: identity.SourceKube,
			Labels: identity.Labels{"app": "store", "component": component}})
	}
	apply := func(r api.ApplyRequest) {
		if _, _, err := n.Desired.Apply(t.Context(), r, func(*desired.Plan) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	for step := range strings.SplitSeq(script, "; ") {
		words := strings.Fields(step)
		switch args := words[1:]; words[0] {
		case "deploy":
			deploy(args[0], strings.Join(args[1:], ""))
		case "set":
			apply(api.ApplyRequest{Services: []string{strings.Replace("team/"+args[0], "team/*", "*", 1)}, Mode: args[1]})
		case "rollback":
			apply(api.ApplyRequest{Do: api.DoRollback})
		case "restart": // with these services running; the first restart is the upgrade
			_ = n.Store.Close()
			n = nodetest.New(t, dir, &now)
			for _, name := range args {
				deploy(name, "")
			}
			n.Desired.MigrateModes()
		case "want":
			if got := n.Desired.Snapshot().Modes.Of(service(args[0])).String(); got != args[1] {
				t.Errorf("%s: got %s", step, got)
			}
		case "warned":
			if got := n.Desired.Snapshot().Modes.LostModes(n.Index.View()); len(got) != len(args) || len(args) > 0 && got[service(args[0])] == "" {
				t.Errorf("%s: got %v", step, got)
			}
		}
	}
}
