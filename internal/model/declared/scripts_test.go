package declared

import (
	"strings"
	"testing"
)

func TestScripts(t *testing.T) {
	_, v := cluster(t)
	for _, tt := range []struct{ program, script, want string }{
		{"sh", "until nc -z redis 6379; do echo waiting for server: starting; sleep 2; done", "shop/redis:6379"},
		{"sh", "DB_HOST=db.example.com DB_PORT=5432 exec migrate.sh 3", "db.example.com:5432"},
		{"sh", "grep -h redis.log; du -h data; python3 manage.py 8000; redis", ""},
		{"sh", "echo host: redis", "shop/redis:0?"},
		{"sh", `echo "see http://redis:6379/docs"`, "shop/redis:6379?"},
		{"sh", "exec 3<>/dev/tcp/redis/6379", "shop/redis:6379"},
		{"python3", `socket.create_connection(("redis", 6379))`, "shop/redis:6379?"},
		{"python3", `"""Calls http://redis:6379 no more.""" # old`, "shop/redis:6379?"},
		{"sh", "echo 'host: redis' >app.yaml", "shop/redis:0"},
		{"sh", "echo \"$(redis-cli -h redis ping)\"", "shop/redis:0"},
		{"sh", "wait-for \\\n  redis:6379\nHOSTS=(\n  mail.infra:25\n)", "shop/redis:6379 infra/mail:25"},
		{"sh", "cat >hosts <<EOF\nredis 6379\nEOF\nrun.sh 80", "shop/redis:6379"},
		{"sh", "python - <<'EOF'\nhost = args.host\nconnect('redis:6379')\nEOF\nredis-cli -h mail.infra", "shop/redis:6379 infra/mail:0"},
		{"sh", `python -c "url = cfg.url; get('http://redis')"`, "shop/redis:80"},
		{"python3", "import redis\nhost = os.environ['X']\nurl = base\nserver = redis\naddr = self.addr # it's", ""},
		{"python3", `redis.Redis(host="redis", port=6379); get(f"https://api.example.com:8443/{x}")`, "shop/redis:6379 api.example.com:8443"},
	} {
		args := []string{"/bin/" + tt.program, "-c", tt.script}
		extension := map[string]string{"sh": ".sh", "python3": ".py"}[tt.program]
		for form, s := range map[string]*scanner{
			"argument":   scanAs("", strings.Join(args, " "), commandSyntax(args)),
			"file":       scanAs("", tt.script, fileSyntax("run"+extension, tt.script)),
			"first line": scan("", "#!/usr/bin/env "+tt.program+"\n"+tt.script),
		} {
			if got := describe(v, s, ownSettings); got != tt.want {
				t.Errorf("%s %q: got %q, want %q", form, tt.script, got, tt.want)
			}
		}
	}
}
