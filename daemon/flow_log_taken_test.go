package daemon

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
)

const badAlone = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: bad, namespace: shop}
spec: {podSelector: {matchLabels: {app: bad}}, policyTypes: [Egress]}
`

// foreignOwnerEnv makes the test program take the flow log of the namespace that it names.
const foreignOwnerEnv = "BULKHEAD_TEST_FOREIGN_OWNER"

func holdTable(path string) {
	r, err := firewall.NewReader(firewall.ReaderConfig{Namespace: path})
	fmt.Println("taken", err)
	_, _ = io.Copy(io.Discard, os.Stdin) // until the test lets go
	_ = r.Close()
	os.Exit(0)
}

// foreignOwner starts one in a namespace of the test and waits until it has the log of another. stop ends it.
func (n *node) foreignOwner(where, of string) (stop func()) {
	n.t.Helper()
	self, err := os.Executable()
	n.must(err)
	c := exec.Command("nsenter", "--net="+where, self)
	c.Env = append(os.Environ(), foreignOwnerEnv+"="+of)
	in, err := c.StdinPipe()
	n.must(err)
	out, err := c.StdoutPipe()
	n.must(err)
	n.must(c.Start())
	stop = sync.OnceFunc(func() { _, _ = in.Close(), c.Wait() })
	n.t.Cleanup(stop)
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "taken <nil>\n" {
		n.t.Fatalf("the foreign owner says %q, %v", line, err)
	}
	return stop
}

// TestGuardLogTaken: another program on the node reads the log in which guards report. The daemon works, says
// so, and takes the log when it is free.
func TestGuardLogTaken(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	path := "/run/netns/" + n.name
	letGo := n.foreignOwner(path, path)
	d := n.start("defaultMode: enforce")
	d.add(n.pod("cart-1"))
	warned := func() bool {
		s, err := d.client.Status(ctx)
		n.must(err)
		return strings.Contains(fmt.Sprint(s.Warnings), "guards drop forged frames")
	}
	eventually(t, "it is said", func() error {
		if !warned() {
			return errors.New("status has no warning")
		}
		return nil
	})
	letGo()
	eventually(t, "the log is read", func() error {
		if warned() {
			return errors.New("status still warns")
		}
		return nil
	})
}

// TestLogTaken lets another process take the flow log of a container while no daemon runs. The rules still follow
// policy, and both the denials and that process are reported. The log is taken back from a process of the container.
func TestLogTaken(t *testing.T) {
	t.Parallel()
	for _, kept := range []bool{false, true} {
		t.Run(fmt.Sprintf("kept %v", kept), func(t *testing.T) {
			n := newNode(t)
			lines := []string{"defaultMode: enforce", "holder: " + n.holder()}
			d, cart, bad := n.victim(lines...)
			d.kill()
			where, says := bad.path(), "has reclaimed it"
			if kept { // what runs on the node is not touched
				where, says = "/run/netns/"+n.name, "has not released it"
			}
			letGo := n.foreignOwner(where, bad.path())
			d = n.start(lines...)
			d.apply("", api.File{Name: "bad.yaml", Data: badAlone})
			if bad.reaches(cart.v4, 8080) == nil {
				t.Error("a policy is not applied")
			}
			d.wantAlert(alert.Tamper, says, func(a alert.Alert) bool {
				return a.Client.Workload == "shop/bad-1" && strings.Contains(a.Reason, says)
			})
			eventually(t, "what was denied is told", func() error {
				for _, a := range d.alertsOf(alert.DeniedBy) {
					if a.Client.Workload == "shop/bad-1" {
						return nil
					}
				}
				return fmt.Errorf("denied: %+v", d.alertsOf(alert.DeniedBy))
			})
			warned := func() error {
				s, err := d.client.Status(ctx)
				if err == nil && strings.Contains(fmt.Sprint(s.Warnings), "flow log") {
					err = fmt.Errorf("%q", s.Warnings)
				}
				return err
			}
			if (warned() != nil) != kept {
				t.Errorf("warnings: %v", warned())
			}
			letGo()
			eventually(t, "the log is read again", warned)
		})
	}
}

// TestDrownedLog verifies that denials are reported even if root in a container floods the flow log until the messages
// of the rules are lost. It is not parallel, because the daemon must work off the flood before the kernel's counters expire.
func TestDrownedLog(t *testing.T) {
	n := newNode(t)
	d, cart, bad := n.victim("defaultMode: enforce")
	d.apply("", api.File{Name: "bad.yaml", Data: badAlone})
	rules := exec.Command("ip", "netns", "exec", bad.nsName, "nft", "-f", "-")
	rules.Stdin = strings.NewReader(fmt.Sprintf(`table ip evil { chain c { type filter hook output priority -10;
		oif lo udp dport 9 log prefix "%s" group %d snaplen 128; log prefix "%[1]s" group %[2]d snaplen 128; }; }`, firewall.PrefixOutAllow, firewall.LogGroup))
	if out, err := rules.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		_ = in(bad.ns, func() error {
			c, err := net.Dial("udp", "127.0.0.1:9")
			for err == nil {
				select {
				case <-stop:
					return c.Close()
				default:
					_, _ = c.Write([]byte("noise")) // refused, now and then
				}
			}
			return err
		})
	}()
	time.Sleep(8 * time.Second) // his share of the reader is used up
	const first, ports = 7001, 5
	for port := first; port < first+ports; port++ {
		if bad.reaches(cart.v4, port) == nil {
			t.Errorf("port %d answers", port)
		}
	}
	close(stop)
	<-stopped
	eventually(t, "all that was denied is told", func() error {
		reported := map[uint16]bool{}
		all := d.alertsOf("") // a scan, or single denials, by when the counters are read
		for _, a := range all {
			for _, e := range a.Details.Edges {
				if a.Client.Service == "shop/bad" && e.Port >= first && e.Port < first+ports {
					reported[e.Port] = true
				}
			}
		}
		if len(reported) < ports {
			return fmt.Errorf("only %v: %+v", reported, all)
		}
		return nil
	})
	s, err := d.client.Status(ctx)
	n.must(err)
	t.Logf("%+v", s.Counters)
}
