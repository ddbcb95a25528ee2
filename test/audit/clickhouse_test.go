//go:build clickhouse

package audit

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// clickHouseAddress is in the network namespace of node n1.
const clickHouseAddress = "127.0.0.1:8123"

const clickHouseConfig = `<yandex>
  <listen_host>0.0.0.0</listen_host> <http_port>8123</http_port> <timezone>UTC</timezone>
  <path>%[1]s/</path> <tmp_path>%[1]s/tmp/</tmp_path> <mark_cache_size>67108864</mark_cache_size>
  <logger><level>error</level> <console>1</console></logger>
  <profiles><default/> <reader><readonly>1</readonly></reader></profiles> <quotas><default/></quotas>
  <users>
    <default><password/> <networks><ip>::/0</ip></networks> <profile>default</profile> <quota>default</quota></default>
    <reader><password>correcthorse</password> <networks><ip>::/0</ip></networks> <profile>reader</profile> <quota>default</quota></reader>
  </users>
</yandex>`

// clickHouse is a server in the network namespace of node n1.
type clickHouse struct {
	*nodes
	dir    string
	server *exec.Cmd
}

func (c *clickHouse) start() {
	program, err := exec.LookPath("clickhouse-server")
	must(c.t, err)
	config := filepath.Join(c.dir, "config.xml")
	must(c.t, os.WriteFile(config, fmt.Appendf(nil, clickHouseConfig, c.dir), 0o600))
	c.server = exec.CommandContext(c.t.Context(), "nsenter", "--net="+c.Node("n1").Path(), program, "--config-file="+config)
	c.server.Dir, c.server.Stderr = c.dir, os.Stderr
	must(c.t, c.server.Start())
	c.answers("SELECT 1", "1")
}

func (c *clickHouse) kill() {
	_ = c.server.Process.Signal(syscall.SIGKILL) // it may have ended
	_ = c.server.Wait()
}

func (c *clickHouse) query(sql string) (string, error) {
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		err = c.Inside("n1", func() (err error) {
			conn, err = net.Dial(network, address)
			return err
		})
		return conn, err
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Post("http://"+clickHouseAddress, "text/plain", strings.NewReader(sql))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = wait.Abort(fmt.Errorf("%s\n%s", sql, text))
	}
	return string(text), err
}

// answers waits until the result of a query contains a text, and returns it.
func (c *clickHouse) answers(sql, want string) (got string) {
	c.t.Helper()
	until(c.t, func() (err error) {
		if got, err = c.query(sql); err == nil && !strings.Contains(got, want) {
			err = fmt.Errorf("%s\nreturns %q, want %q", sql, got, want)
		}
		return err
	})
	return got
}

// statements returns those of a shipped file.
func statements(t *testing.T, name string) []string {
	text, err := os.ReadFile("../../deploy/clickhouse/" + name)
	must(t, err)
	return strings.Split(strings.TrimSuffix(string(text), ";\n"), ";\n")
}

// createTables runs tables.sql. Debian's server has no TTL, as that file notes.
func (c *clickHouse) createTables() {
	old := strings.HasPrefix(c.answers("SELECT version()", ""), "18.")
	for _, sql := range statements(c.t, "tables.sql") {
		if !old || !strings.Contains(sql, "MODIFY TTL") {
			c.answers(sql, "")
		}
	}
}

// insertPath returns the path and the query of the sink in tables.sql.
func insertPath(t *testing.T) string {
	return regexp.MustCompile(`HOST:8123(\S+)`).FindStringSubmatch(statements(t, "tables.sql")[0])[1]
}
