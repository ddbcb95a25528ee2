package daytwo

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

var (
	servers      = flag.String("servers", "redis", "pattern of the scripts in testdata to run")
	observedOnly = flag.Bool("observed-only", false, "generate without inferred rules, for comparison")
	patience     = flag.Duration("patience", 3*time.Minute, "time limit of each step")
)

var addrs = map[string]string{
	"db-0": "10.244.1.10", "db-1": "10.244.2.11", "db-2": "10.244.1.12",
	"client": "10.244.2.20", "support": "10.244.2.21", "stranger": "10.244.1.22",
}

func TestMain(m *testing.M) {
	remove, err := lab.Programs()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer remove()
	m.Run()
}

func TestDayTwo(t *testing.T) {
	roottest.Need(t)
	scripts, err := filepath.Glob("testdata/" + *servers + ".sh")
	if len(scripts) == 0 {
		t.Fatalf("no script matches %q: %v", *servers, err)
	}
	for _, script := range scripts {
		t.Run(strings.TrimSuffix(filepath.Base(script), ".sh"), func(t *testing.T) {
			s := newSet(t, script)
			s.start("support", "support")
			s.start("db-0", "serve")
			s.works("learn with one member", "db-0", 1)
			s.enforce()

			s.join("db-1", "db-0")
			s.works("scale to two", "db-1", 2)
			s.join("db-2", "db-0")
			s.works("scale to three", "db-2", 3)
			s.running["db-0"].Stop()
			s.must(s.lab.Detach(t.Context(), "db-0"))
			s.works("fail over", "db-1", 2)
			s.join("db-0", "db-1")
			s.works("rejoin", "db-0", 3)

			probes, err := s.lab.Probe(t.Context(), []lab.Probe{{Client: "shop/stranger", Server: "shop/db-2", Port: lab.Port{Name: "p0"}}})
			if err != nil || probes[0].Verdict != "deny" {
				t.Errorf("a stranger calls a new member: %+v, %v", probes, err)
			}
			s.wantOnlyAlertOf("shop/stranger")
			s.wantOnlyInstalledPrograms()
		})
	}
}

// set is a stateful set in a lab of two nodes.
type set struct {
	t           *testing.T
	lab         *lab.Lab
	script, dir string
	running     map[string]*lab.Process
}

func newSet(t *testing.T, file string) *set {
	s := &set{t: t, running: map[string]*lab.Process{}}
	script, err := os.ReadFile(file)
	s.must(err)
	s.script = string(script)
	s.dir, err = os.MkdirTemp("", "daytwo") // the servers run as nobody, who cannot enter t.TempDir
	s.must(errors.Join(err, os.Chmod(s.dir, 0o777)))
	t.Cleanup(func() { s.must(os.RemoveAll(s.dir)) })
	first, _, _ := strings.Cut(s.script, "\n")
	s.lab, err = lab.Up(t.Context(), lab.Options{Manifests: manifests(strings.Fields(strings.TrimPrefix(first, "# ports:"))), NoListen: true})
	s.must(err)
	t.Cleanup(func() { s.must(s.lab.Down()) })
	s.must(errors.Join(s.lab.Detach(t.Context(), "db-1"), s.lab.Detach(t.Context(), "db-2")))
	return s
}

func manifests(ports []string) string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(addrs)) {
		labels, declared := "app: "+name, ""
		if strings.HasPrefix(name, "db-") {
			labels = "app: db, statefulset.kubernetes.io/pod-name: " + name
			for i, port := range ports {
				declared += fmt.Sprintf("{name: p%d, containerPort: %s},", i, port)
			}
		}
		fmt.Fprintf(&out, `---
apiVersion: v1
kind: Pod
metadata: {namespace: shop, name: %s, labels: {%s}}
spec: {nodeName: n%s, containers: [{name: c, ports: [%s]}]}
status: {podIP: %s}
`, name, labels, strings.Split(addrs[name], ".")[2], declared, addrs[name])
	}
	return out.String()
}

func (s *set) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// shell returns the command line that calls a function of the script for a pod.
func (s *set) shell(pod, call string) []string {
	return []string{"env", "HOME=" + filepath.Join(s.dir, pod), "POD=" + pod, "IP=" + addrs[pod], "SUPPORT=" + addrs["support"],
		"bash", "-ec", "PATH=/usr/sbin:/usr/bin:/sbin:/bin; mkdir -p $HOME; cd; support() { :; }\n" + s.script + call}
}

func (s *set) start(pod, call string) {
	p, err := s.lab.Start(pod, lab.User, nil, s.shell(pod, call+" >log 2>&1")...)
	s.must(err)
	s.running[pod] = p
	s.t.Cleanup(p.Stop)
}

func (s *set) join(pod, peer string) {
	s.must(errors.Join(os.RemoveAll(filepath.Join(s.dir, pod)), s.lab.Attach(s.t.Context(), pod), s.lab.Known(s.t.Context())))
	s.start(pod, "serve "+addrs[peer])
}

// works waits until a member counts n members, and serves the client.
func (s *set) works(step, member string, n int) {
	s.t.Helper()
	s.await(step, member, func(ctx context.Context) (string, error) {
		if out, err := s.lab.Exec(ctx, member, lab.User, s.shell(member, fmt.Sprint("members ", n))...); err != nil {
			return out, err
		}
		return s.lab.Exec(ctx, "client", lab.User, s.shell("client", "use "+addrs[member])...)
	})
}

func (s *set) await(step, member string, try func(context.Context) (string, error)) {
	s.t.Helper()
	var out string
	err := wait.Poll(*patience, func() (err error) {
		out, err = try(s.t.Context())
		return err
	})
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(s.dir, member, "log"))
		alerts, _ := s.bulkhead("alerts")
		s.t.Fatalf("%s: %v: %s\n%s\n%s", step, err, out, alerts, log[max(0, len(log)-2000):])
	}
	s.t.Log(step + ": works")
}

func (s *set) bulkhead(args ...string) (string, error) {
	out, err := exec.Command(filepath.Join(s.lab.Bin, "bulkhead"), append([]string{"--socket", s.lab.Socket()}, args...)...).CombinedOutput()
	return string(out), err
}

// wantOnlyAlertOf waits for an alert about a client, and requires that nothing before it raised one.
func (s *set) wantOnlyAlertOf(client string) {
	s.t.Helper()
	var alerts []alert.Alert
	s.await("alert for the wrong call", "db-2", func(context.Context) (string, error) {
		out, err := s.bulkhead("alerts", "-o", "json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &alerts)
		}
		if err == nil && !slices.ContainsFunc(alerts, func(a alert.Alert) bool { return a.Client.Service == client }) {
			err = errors.New("no alert")
		}
		return out, err
	})
	if len(alerts) != 1 {
		out, _ := s.bulkhead("alerts", "-o", "wide")
		s.t.Errorf("%d alerts, want one:\n%s", len(alerts), out)
	}
}

// wantOnlyInstalledPrograms requires that programs were looked up, and that no call or alert on any node has one that was
// not in the image.
func (s *set) wantOnlyInstalledPrograms() {
	s.t.Helper()
	var flows []api.Flow
	out, err := s.bulkhead("flows", "--since", "1d", "-o", "json")
	s.must(errors.Join(err, json.NewDecoder(strings.NewReader(out)).Decode(&flows))) // notes follow the list
	programs := map[string]bool{}
	for _, f := range flows {
		if p := f.Process; p != nil && p.Command != "" {
			programs[p.Command] = true
		}
	}
	alerts, err := s.bulkhead("alerts", "-o", "json")
	s.must(err)

	if len(programs) == 0 || strings.Contains(out+alerts, `"notInImage"`) {
		s.t.Errorf("want calls with programs, and all of them from the image:\n%s\n%s", alerts, out)
	}
	s.t.Log("programs from the image:", slices.Sorted(maps.Keys(programs)))
}

// enforce accepts nothing in review, and requires a clean preview.
func (s *set) enforce() {
	dir := s.t.TempDir()
	lookups := filepath.Join(s.t.TempDir(), "lookups.yaml")
	const onlyInternal = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: lookups, namespace: shop}\n" +
		"spec: {podSelector: {}, isolate: false, lookups: {}}\n"
	if err := os.WriteFile(lookups, []byte(onlyInternal), 0o644); err != nil {
		s.t.Fatal(err)
	}
	s.await("generate and enforce", "db-0", func(context.Context) (out string, err error) {
		if out, err = s.bulkhead("graph"); !strings.Contains(out, "shop/client") {
			return out, errors.Join(err, errors.New("the client's edge is missing"))
		}
		for _, args := range [][]string{
			{"policy", "generate", "--out", dir, fmt.Sprint("--observed-only=", *observedOnly)},
			{"policy", "apply", "-f", dir, "-f", lookups, "--mode", "enforce", "--wait"},
		} {
			if out, err = s.bulkhead(args...); err != nil {
				break
			}
		}
		return out, err
	})
}
