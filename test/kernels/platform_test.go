package kernels

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/kernelprofile"
)

func TestPlatforms(t *testing.T) {
	for _, row := range []struct {
		name, without, chain string
		guards               string // family of the guards on the node; empty: there are none
		doctor               string // pattern
	}{
		{"Ubuntu 22.04", kernelprofile.Without("ubuntu-22.04"), "", "bridge", `warn +kernel .*CONFIG_NETFILTER_EGRESS`},
		{"Ubuntu 22.04 with Kata", kernelprofile.Without("ubuntu-22.04"), "kata", "bridge", `ok +workloads`},
		{"COS", kernelprofile.Without("cos"), "ptp", "inet", `warn +kernel .*CONFIG_NF_TABLES_NETDEV`},
		{"COS with a bridge", kernelprofile.Without("cos"), "", "", `warn +workloads +3 workloads, such as shop/db, .*CONFIG_NF_TABLES_BRIDGE`},
		{"Azure Linux with bandwidth", kernelprofile.Without("azure-linux"), "bandwidth", "", `warn +workloads +3 workloads, such as shop/db, .*CONFIG_NF_TABLES_BRIDGE`},
		{"Azure Linux", kernelprofile.Without("azure-linux"), "", "netdev", `ok +kernel .*CONFIG_NFT_SOCKET`},
		{"Flatcar", kernelprofile.Without("flatcar"), "", "netdev", `warn +kernel .*CONFIG_INET_DIAG_DESTROY`},
		{"no optional modules", "diag,queue,reject", "", "netdev", `warn +kernel .*inet_diag`},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Setenv(kernelprofile.Variable, row.without)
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
	t.Setenv(kernelprofile.Variable, "log")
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

	t.Setenv(kernelprofile.Variable, "")
	s.do(t, "start daemon", "stop daemon")
	if out, _ := s.cli("status"); strings.Contains(out, "nft_log") {
		t.Errorf("status still blames the kernel: %s", out)
	}
}
