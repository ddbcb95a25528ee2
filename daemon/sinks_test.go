package daemon

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestAlertmanager: a denial is an alert in a real Alertmanager, until somebody acknowledges it.
func TestAlertmanager(t *testing.T) {
	t.Parallel()
	program := receiver(t, "prometheus-alertmanager")
	n := newNode(t)
	config, out := filepath.Join(n.dir, "alertmanager.yml"), &output{}
	n.must(os.WriteFile(config, []byte("route: {receiver: none}\nreceivers: [{name: none}]\n"), 0o600))
	// Debian's program wants its templates where the package would have put them.
	cmd := exec.Command("nsenter", "--net=/run/netns/"+n.name, "unshare", "--mount", "sh", "-ec",
		`mount -t tmpfs none /usr/share; ln -s "$0" /usr/share/prometheus; exec "$@"`, filepath.Join(filepath.Dir(program), "../share/prometheus"), program, "--storage.path="+filepath.Join(n.dir, "alertmanager"),
		"--config.file="+config,
		"--web.listen-address=127.0.0.1:9093", "--cluster.listen-address=")
	cmd.Stdout, cmd.Stderr = out, out
	n.must(cmd.Start())
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("Alertmanager said:\n%s", out)
		}
	}()
	d, cart, bad := n.victim("sinks: [{alertmanager: 'http://127.0.0.1:9093'}]")
	d.apply("", api.File{Name: "nobody.yaml", Data: webDenied}) // a call before the policy is active would raise a second alert
	d.mode("shop/cart", "enforce")
	if bad.reaches(cart.v4, 8080) == nil {
		t.Fatal("bad still reaches cart")
	}
	browser := n.browser()
	firing := func() (list []struct{ Labels, Annotations map[string]string }) {
		_, body, err := fixture.Get(browser, "http://127.0.0.1:9093/api/v2/alerts")
		if err == nil {
			err = json.Unmarshal([]byte(body), &list)
		}
		if err != nil {
			return nil
		}
		return list
	}
	var id string
	eventually(t, "alert", func() error {
		for _, a := range firing() {
			if strings.HasPrefix(a.Labels["alertname"], "Bulkhead") && a.Labels["service"] == "shop/bad" && strings.Contains(a.Annotations["summary"], "shop/cart") {
				id = a.Labels["id"]
				return nil
			}
		}
		return fmt.Errorf("none")
	})
	if _, err := d.client.MarkAlert(ctx, api.AlertMark{ID: id, Ack: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "resolved", func() error {
		if list := firing(); len(list) > 0 {
			return fmt.Errorf("%v", list)
		}
		return nil
	})
}
