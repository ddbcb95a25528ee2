package protect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/protect"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// shop is a lab in which web calls api, api calls db, and the namespace other is a bystander.
type shop struct {
	*lab.Lab
	t   *testing.T
	dir string
}

func newShop(t *testing.T, mode string, more ...string) *shop {
	roottest.Need(t)
	manifests := strings.Join(more, "")
	for _, service := range []string{"shop/web", "shop/api", "shop/db", "other/tool"} {
		namespace, name, _ := strings.Cut(service, "/")
		manifests += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s-1, namespace: %s, labels: {app: %[1]s}}, "+
			"spec: {containers: [{name: c, ports: [{containerPort: 80}, {containerPort: 81}]}]}}\n", name, namespace)
	}
	s := upShop(t, lab.Options{Manifests: manifests, Mode: mode})
	s.expect("web api 80 allow", "api db 80 allow")
	s.await("bulkhead graph", "→ shop/api TCP/80", "→ shop/db TCP/80")
	return s
}

// upShop starts a lab, whose first daemon the commands use.
func upShop(t *testing.T, o lab.Options) *shop {
	remove, err := lab.Programs()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(remove)
	l, err := lab.Up(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Down(); err != nil {
			t.Error(err)
		}
	})
	t.Setenv("BULKHEAD_SOCKET", l.Socket())
	return &shop{l, t, t.TempDir()}
}

// expect makes connections, each written as "CLIENT SERVER PORT VERDICT".
func (s *shop) expect(rows ...string) {
	s.t.Helper()
	var probes []lab.Probe
	var want []string
	for _, row := range rows {
		var client, server, verdict string
		var port uint16
		if _, err := fmt.Sscan(row, &client, &server, &port, &verdict); err != nil {
			s.t.Fatal(err)
		}
		probes, want = append(probes, lab.Probe{Client: "shop/" + client + "-1", Server: "shop/" + server + "-1", Port: lab.Port{Number: port}}), append(want, verdict)
	}
	got, err := s.Probe(s.t.Context(), probes)
	if err != nil {
		s.t.Fatal(err)
	}
	for i, p := range got {
		if p.Verdict != want[i] {
			s.t.Fatalf("%s: got %s %s", rows[i], p.Verdict, p.Error)
		}
	}
}

func (s *shop) try(script string) (string, int) {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-c", script)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "PATH="+s.Bin+":"+os.Getenv("PATH"))
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func lacks(text string, parts []string) bool {
	return slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(text, p) })
}

// run runs a script without a terminal. It must end with an exit code and print each of want.
func (s *shop) run(code int, script string, want ...string) string {
	s.t.Helper()
	out, got := s.try(script)
	if got != code || lacks(out, want) {
		s.t.Fatalf("$ %s\n%s\nexit code %d; want %d and %q", script, out, got, code, want)
	}
	s.t.Logf("$ %s\n%s", script, out)
	return out
}

func (s *shop) await(script string, want ...string) {
	s.t.Helper()
	wait.For(s.t, script, func() error {
		if out, _ := s.try(script); lacks(out, want) {
			return fmt.Errorf("it printed\n%s\nwant %q", out, want)
		}
		return nil
	})
}

// printed returns the last command that follows a label in an output.
func (s *shop) printed(out, label string) string {
	s.t.Helper()
	all := regexp.MustCompile(label+` +(.*)`).FindAllStringSubmatch(out, -1)
	if all == nil {
		s.t.Fatalf("no %q in:\n%s", label, out)
	}
	return all[len(all)-1][1]
}

// answer runs the command as if on a terminal.
func (s *shop) answer(lines ...string) string {
	s.t.Helper()
	var out bytes.Buffer
	env := cli.NewEnv(strings.NewReader(strings.Join(lines, "\n")+"\n"), &out, &out)
	env.Interactive, env.Output = true, "table"
	_, err := protect.Run(s.t.Context(), env, protect.Options{Options: rollout.Options{
		Namespace: "shop", Scope: command.Protect().In("shop"), Accept: []string{"traffic"},
		Selects: func(service string) bool { return strings.HasPrefix(service, "shop/") },
	}})
	if s.t.Logf("answers %q:\n%s", lines, &out); err != nil {
		s.t.Fatal(err)
	}
	return out.String()
}

const (
	protectShop = "bulkhead protect -n shop --accept traffic"
	next        = "(?:Next|repeat):" // the label of the command that continues
)

// TestPrintedCommands reaches enforcement with only the commands that the output contains, and undoes each step.
func TestPrintedCommands(t *testing.T) {
	s := newShop(t, "learn")
	out := s.run(4, "bulkhead protect -n shop --yes", "waiting  shop/api, shop/db, shop/web: too few calls", "0 of 3 services are enforced")
	out = s.run(4, s.printed(out, "to accept the risk:"), "write 3 policies in mode alert")
	s.run(0, `test -z "$(bulkhead policy get -o name)"`)

	apply := s.printed(out, next)
	s.run(0, s.printed(s.run(4, apply), "To revert this change:"))
	s.run(0, `test -z "$(bulkhead policy get -o name)" && bulkhead mode shop/db`, "learn")
	s.run(4, apply, "Done.")

	// Mode alert finds a missing call and a wrong one. Neither is decided by --yes, and db does not wait for them.
	s.expect("web api 81 allow", "api web 80 allow")
	s.await("bulkhead review", "shop/api TCP/81", "shop/web TCP/80")
	s.run(4, apply, "run: bulkhead allow shop/web shop/api TCP/81", "or:  bulkhead deny shop/api shop/web TCP/80", "1 of 3 services are enforced")
	s.expect("api db 80 allow", "web db 80 deny", "api web 80 allow")
	s.run(0, "bulkhead review accept shop/web shop/api TCP/81 && bulkhead review refuse shop/api shop/web TCP/80",
		"policy still denies it; to add the rules: bulkhead allow shop/web shop/api TCP/81")
	s.run(4, apply, "add the allowed calls to the policies of shop/api, shop/web")
	out = s.run(0, apply+" --details", "3 of 3 services are enforced", "future services of shop are open")
	s.expect("web api 80 allow", "web api 81 allow", "api db 80 allow", "api web 80 deny")
	s.run(0, s.printed(out, "To revert this change:"))
	s.expect("api web 80 allow", "web db 80 deny")
	s.run(0, apply)

	s.run(0, s.printed(out, "to restrict them:")+" --yes", "close shop", "a new service")
	s.expect("web api 80 allow", "api db 80 allow")
	closeNode := s.printed(s.run(0, "bulkhead protect -n shop --details"), "every port of .*; to restrict that:") + " --yes"
	s.run(4, closeNode, "raise alerts for unknown calls from the node")
	s.run(0, closeNode, "block unknown calls from the node")
	s.expect("web api 80 allow", "api db 80 allow")
	var report rollout.Report
	if err := json.Unmarshal([]byte(s.run(0, "bulkhead protect -n shop -o json")), &report); err != nil || !report.Done || len(report.Steps) > 0 || len(report.Notes) != 1 { // DNS stays open
		t.Errorf("a run after the last step: %+v, %v", report, err)
	}
	s.run(0, "bulkhead mode other/tool", "learn")

	s.run(0, "bulkhead mode --all learn")
	s.run(3, protectShop, "bulkhead mode --lift")
}

// TestTerminal answers the questions. The default mode is enforce, as in the chart, and must not apply to a new policy.
func TestTerminal(t *testing.T) {
	s := newShop(t, "enforce")
	if out := s.answer("s", "n"); lacks(out, []string{"kind: Policy", "Nothing was changed"}) || strings.Contains(out, "Done.") {
		t.Error("a declined step was applied, or its policies were not shown")
	}
	s.answer("y")
	s.expect("web db 80 allow")
	s.await("bulkhead review", "shop/db TCP/80")
	s.answer("a", "y", "y")
	if out := s.answer("y", "y"); lacks(out, []string{"3 of 3", "services that you add later"}) || strings.Count(out, "[y/N") != 1 {
		t.Error("the namespace is not enforced, or a step was offered that no flag requested")
	}
	s.expect("web db 80 allow", "web api 80 allow", "db web 80 deny")
}

// TestEnforcedDenialStays verifies that trying new policies does not suspend a policy that is already enforced.
func TestEnforcedDenialStays(t *testing.T) {
	s := newShop(t, "enforce")
	s.run(0, `echo '{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: no-81}, spec: {namespaceSelector: {}, podSelector: {}, ingress: [{action: Deny, ports: [{port: 81}]}]}}' | bulkhead policy apply --yes -f -`)
	s.run(4, protectShop+" --yes", "only raise alerts")
	s.expect("web api 81 deny", "web api 80 allow")
	s.run(0, protectShop+" --yes", "3 of 3")
	s.expect("web api 81 deny", "web api 80 allow", "api db 80 allow", "web db 80 deny")
	if out := s.run(0, "bulkhead policy get"); strings.Contains(out, "shadow") {
		t.Error("a shadow is left")
	}
}

func TestFiles(t *testing.T) {
	s := newShop(t, "learn")
	out := s.run(4, "bulkhead protect shop/db --accept traffic --out policies --yes", "wrote  policies/shop-db.yaml")
	s.run(0, `test -z "$(bulkhead policy get -o name)" && bulkhead mode shop/db`, "learn")
	s.run(0, s.printed(out, "until you run:"))
	out = s.run(4, s.printed(out, next)+" --yes", "enforce the policies of shop/db")
	s.run(0, s.printed(out, "until you run:"))
	s.run(0, s.printed(out, next), "1 of 1")
	s.expect("api db 80 allow", "web db 80 deny", "api web 80 allow")
	if files, _ := filepath.Glob(s.dir + "/policies/*.yaml"); len(files) != 1 {
		t.Errorf("files: %q", files)
	}
	s.run(1, "bulkhead protect shop/dbb", "shop/db")
	s.run(2, "bulkhead protect -n shop --accept everything", "traffic, start")
}

// TestAcceptedBreak enforces a policy that denies a recorded connection only if the user accepts that risk.
func TestAcceptedBreak(t *testing.T) {
	s := newShop(t, "alert")
	s.run(0, `echo '{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: db, namespace: shop}, spec: {podSelector: {matchLabels: {app: db}}, ingress: [{ports: [{port: 81}]}]}}' | bulkhead policy apply --yes -f -`)
	out := s.run(4, "bulkhead protect shop/db --accept traffic --yes", "the change would break shop/api → shop/db TCP/80")
	s.run(0, s.printed(out, "to accept the risk:")+" --yes", "accepted: the change would break", "1 of 1")
	s.expect("api db 80 deny", "api db 81 allow")
}

// TestCloseProject closes a Compose project, and leaves the other services of its namespace open.
func TestCloseProject(t *testing.T) {
	container := func(name string) string {
		return fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s-1, namespace: shop, labels: {com.docker.compose.project: my_blog, com.docker.compose.service: %[1]s}}, "+
			"spec: {containers: [{name: c, ports: [{containerPort: 80}]}]}}\n", name)
	}
	s := newShop(t, "enforce", container("front"), container("store"), container("silent"))
	s.expect("front store 80 allow")
	s.await("bulkhead graph", "→ shop/my_blog-store TCP/80")
	const protect = "bulkhead protect -n my_blog --accept traffic --yes"
	s.run(4, protect, "write 2 policies")
	out := s.run(4, protect+" --details", "2 of 3", "future services of my_blog are open")
	out = s.run(0, s.printed(out, "to restrict them:")+" --yes", "close my_blog", "my_blog/NAME --trial 1h", "3 of 3")
	s.run(0, "bulkhead policy get -o name", "default-deny-my.blog")
	s.expect("front store 80 allow", "web silent 80 deny", "silent web 80 deny", "web db 80 allow")
	if again := s.run(0, protect+" --close", "shop/my_blog-silent has no policy of its own"); strings.Contains(again, "Plan: ") {
		t.Error("the project was closed twice")
	}
	s.run(0, "bulkhead allow my_blog/silent my_blog/store 80 --yes")
	if ruled := s.run(0, protect); strings.Contains(ruled, "no policy of its own") {
		t.Errorf("got a request for the calls of a service that has its rules:\n%s", ruled)
	}
	s.run(0, s.printed(out, "To revert this change:"))
	s.expect("web silent 80 allow", "web store 80 deny")
}
