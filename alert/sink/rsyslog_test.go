package sink

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// rsyslogConfig makes rsyslogd write the parsed fields of each message as one line.
const rsyslogConfig = `global(workDirectory="%[1]s")
module(load="imuxsock" SysSock.Use="off")
module(load="imtcp")
module(load="imudp")
input(type="imuxsock" Socket="%[1]s/log" UseSpecialParser="off" IgnoreTimestamp="off")
input(type="imtcp" address="127.0.0.1" port="%[2]d")
input(type="imudp" address="127.0.0.1" port="%[2]d")
template(name="fields" type="string" string="%%inputname%% %%syslogfacility-text%%.%%syslogseverity-text%% %%hostname%% %%app-name%% %%msgid%% %%timereported:::date-rfc3339%% %%msg%%\n")
action(type="omfile" file="%[1]s/out" template="fields")
`

// freePort returns a port that was free for TCP.
func freePort(t *testing.T) int {
	l := listen(t)
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

// TestRsyslog checks that a real rsyslogd receives and parses a message over each transport.
func TestRsyslog(t *testing.T) {
	root, err := filepath.Abs(filepath.Join(cmp.Or(os.Getenv("BULKHEAD_BIN"), "../../bin"), "receivers"))
	if err != nil {
		t.Fatal(err)
	}
	modules, _ := filepath.Glob(root + "/usr/lib/*/rsyslog")
	if len(modules) != 1 {
		t.Skipf("no rsyslogd in %s; run: make test", root)
	}
	dir, port := t.TempDir(), freePort(t)
	config := filepath.Join(dir, "rsyslog.conf")
	if err := os.WriteFile(config, fmt.Appendf(nil, rsyslogConfig, dir, port), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(root+"/usr/sbin/rsyslogd", "-n", "-f", config, "-i", filepath.Join(dir, "pid"), "-M", modules[0])
	cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+filepath.Dir(modules[0]))
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	wait.For(t, "rsyslogd", func() error {
		c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			return err
		}
		return c.Close()
	})
	m := scan()
	body, _, err := m.encode(FormatAlert)
	if err != nil {
		t.Fatal(err)
	}
	for url, input := range map[string]string{"unix://" + dir + "/log": "imuxsock", fmt.Sprintf("tcp://127.0.0.1:%d", port): "imtcp", fmt.Sprintf("udp://127.0.0.1:%d", port): "imudp"} {
		s := open(t, Config{Kind: Syslog, URL: url})
		if err := s.Deliver(t.Context(), m); err != nil {
			t.Fatalf("%s: %v", url, err)
		}
		want := input + " authpriv.err node-1 bulkheadd port-scan 2025-12-18T14:09:30.123456Z " + string(body)
		wait.For(t, url, func() error {
			out, err := os.ReadFile(dir + "/out")
			if err != nil && !errors.Is(err, fs.ErrNotExist) || !strings.Contains(string(out), want+"\n") {
				return fmt.Errorf("%s, %v\nwant %s", out, err, want)
			}
			return nil
		})
	}
}
