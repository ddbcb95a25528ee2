package procinfo

import (
	"strings"
	"testing"
)

func TestCommandName(t *testing.T) {
	for _, tt := range []struct{ exe, comm, args, want string }{
		{"/usr/bin/curl (deleted)", "curl", "curl -u me:secret", "/usr/bin/curl"},
		{"/usr/bin/redis-check-rdb", "redis-server", "redis-server --requirepass secret", "redis-server"},
		{"/usr/bin/prometheus-node-exporter", "prometheus-node", "", "/usr/bin/prometheus-node-exporter"},
		{"/usr/bin/python3.11", "patroni", "python3 /usr/bin/patroni secret.yml", "patroni"},
		{"/usr/bin/python3.11", "python3", "python3 -u /app/worker.py secret", "/usr/bin/python3.11 /app/worker.py"},
		{"/usr/bin/python3.11", "python3", "python3 -m gunicorn secret", "/usr/bin/python3.11 -m gunicorn"},
		{"/usr/bin/python3.11", "python3", "python3 -c secret.py", "/usr/bin/python3.11"},
		{"/usr/bin/java", "java", "java -Dpassword=secret -Xmx1g -jar shop.jar secret", "/usr/bin/java shop.jar"},
		{"/usr/bin/node", "node", "node --token secret.js", "/usr/bin/node"},
		{"", "", "", "?"},
	} {
		if got := commandName(tt.exe, tt.comm+"\n", strings.ReplaceAll(tt.args, " ", "\x00")); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.args, got, tt.want)
		}
	}
}
