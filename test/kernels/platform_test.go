package kernels

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestPlatforms(t *testing.T) {
	for _, row := range []struct {
		name, without, chain string
		guards               string // family of the guards on the node; empty: there are none
		doctor               string // pattern
	}{
		{"Ubuntu 22.04", "persist,egress", "", "bridge", `warn +kernel .*CONFIG_NETFILTER_EGRESS`},
		{"Ubuntu 22.04 with Kata", "persist,egress", "kata", "bridge", `ok +workloads`},
		{"COS", "persist,netdev,bridge", "ptp", "inet", `warn +kernel .*CONFIG_NF_TABLES_NETDEV`},
		{"COS with a bridge", "persist,netdev,bridge", "", "", `warn +workloads +3 workloads, such as shop/db, .*CONFIG_NF_TABLES_BRIDGE`},
		{"Azure Linux with bandwidth", "persist,bridge", "bandwidth", "", `warn +workloads +3 workloads, such as shop/db, .*CONFIG_NF_TABLES_BRIDGE`},
		{"no optional modules", "diag,queue,reject", "", "netdev", `warn +kernel .*inet_diag`},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Setenv(withoutVariable, row.without)
			s := newShop(t, row.chain)
			s.checkVerdicts(t, "running")
			if out, err := s.cli("doctor"); err != nil || !regexp.MustCompile(row.doctor).MatchString(out) {
				t.Errorf("doctor: %v; want %s in:\n%s", err, row.doctor, out)
			}
			s.do(t, "kill daemon", "stop holder")
			s.checkVerdicts(t, "stopped")
			tables := nft(t, s.node.Path(), "list tables")
			if strings.Contains(tables, row.guards+" bulkhead-veth") != (row.guards != "") {
				t.Errorf("want guards in family %q, got:\n%s", row.guards, tables)
			}
		})
	}
}

// TestUnsupportedKernel checks that every program names the missing module and that the plugin is not chained.
func TestUnsupportedKernel(t *testing.T) {
	s := newShop(t, "")
	s.do(t, "stop daemon")
	t.Setenv(withoutVariable, "log")
	if err := s.StartDaemon(t.Context(), s.node.Name); err == nil || !strings.Contains(err.Error(), "nft_log") {
		t.Errorf("bulkheadd: %v", err)
	}
	if out, err := s.cli("doctor"); err == nil || !regexp.MustCompile(`fail +kernel .*nft_log`).MatchString(out) {
		t.Errorf("doctor: %v: %s", err, out)
	}
	if out, err := s.cli("status"); err == nil || !strings.Contains(out, "nft_log") {
		t.Errorf("status: %v: %s", err, out)
	}

	const original = `{"cniVersion": "1.0.0", "name": "net", "plugins": [{"type": "bridge"}]}`
	conflist := filepath.Join(t.TempDir(), "10-net.conflist")
	must(t, os.WriteFile(conflist, []byte(original), 0o644))
	install := func(failurePolicy string) ([]byte, error) {
		cmd := exec.Command(program("bulkhead-cni"), "install", "--conf-dir", filepath.Dir(conflist), "--bin-dir", t.TempDir(),
			"--state-dir", t.TempDir(), "--socket", s.Socket(), "--failure-policy", failurePolicy)
		return cmd.CombinedOutput()
	}
	for _, failurePolicy := range []string{"closed", "open"} {
		out, err := install(failurePolicy)
		if now, _ := os.ReadFile(conflist); err == nil || !strings.Contains(string(out), "nft_log") || string(now) != original {
			t.Errorf("install with failure policy %s: %v: %s\n%s", failurePolicy, err, out, now)
		}
	}

	hook := exec.Command(program("bulkhead-cni"), "hook", "install", "--dir", t.TempDir(), "--socket", s.Socket())
	if out, err := hook.CombinedOutput(); err == nil || !strings.Contains(string(out), "nft_log") {
		t.Errorf("hook install: %v: %s", err, out)
	}

	t.Setenv(withoutVariable, "")
	s.do(t, "start daemon", "stop daemon")
	if out, _ := s.cli("status"); strings.Contains(out, "nft_log") {
		t.Errorf("status still blames the kernel: %s", out)
	}
}
