//go:build resolvers

package protect

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
)

const nettyJars = "$(echo /usr/share/java/netty-*.Final.jar /usr/share/java/jctools-core.jar | tr ' ' :)"

// resolverPrograms read names and print their addresses. Their commands run in a directory for temporary files, and
// find their sources in $SRC.
var resolverPrograms = []struct {
	name, build, run string
	server           string // the name server of the program, if it is not the lab's
	asksForTargets   bool
}{
	{name: "glibc", build: "gcc -o glibc $SRC/libc.c", run: "./glibc"},
	{name: "musl", build: "musl-gcc -static -o musl $SRC/libc.c", run: "./musl"},
	{name: "go", build: "go build -o gonet $SRC/main.go", run: "./gonet"},
	{name: "c-ares", build: "gcc -o cares $SRC/cares.c -lcares", run: "./cares"},
	{name: "netty", build: "javac -cp " + nettyJars + " -d . $SRC/Netty.java", run: "java -cp " + nettyJars + ":. Netty", asksForTargets: true},
	{
		name: "unbound", build: "gcc -o stub $SRC/libc.c", server: "127.0.0.1", asksForTargets: true,
		run: "unbound -d -c $SRC/unbound.conf & until ss -Hlun src 127.0.0.1:53 | grep -q .; do sleep 0.1; done; ./stub",
	},
}

// resolverProgram is a running program in the namespace of db.
type resolverProgram struct {
	names io.Writer
	lines *bufio.Scanner
}

func (s *dnsShop) startResolver(build, run, server string) resolverProgram {
	source, err := filepath.Abs("testdata/resolvers")
	s.must(err)
	conf := "search shop.svc.cluster.local corp.example\noptions ndots:5\nnameserver " + server + "\n"
	s.must(os.WriteFile(filepath.Join(s.dir, "resolv.conf"), []byte(conf), 0o644))
	s.run(0, "SRC="+source+"; "+build)

	cmd := exec.Command("nsenter", "--net="+s.db, "unshare", "-m", "sh", "-ec", "mount --bind resolv.conf /etc/resolv.conf; "+run)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, append(os.Environ(), "SRC="+source), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	names, err := cmd.StdinPipe()
	s.must(err)
	lines, err := cmd.StdoutPipe()
	s.must(err)
	s.must(cmd.Start())
	s.t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait() // it reports the signal
	})
	return resolverProgram{names, bufio.NewScanner(lines)}
}

// follow resolves and calls a name until it has an address. Every lookup and every call on the way must succeed.
func (s *dnsShop) follow(p resolverProgram, name string, want netip.Addr) {
	s.t.Helper()
	for end := time.Now().Add(4 * dnstest.AliasTTL * time.Second); ; time.Sleep(200 * time.Millisecond) {
		_, err := fmt.Fprintln(p.names, name)
		s.must(err)
		p.lines.Scan()
		got, err := netip.ParseAddr(p.lines.Text())
		if err != nil || time.Now().After(end) {
			s.t.Fatalf("%s: got %q, want %s", name, p.lines.Text(), want)
		}
		if s.connects(got); got == want {
			return
		}
	}
}

// TestRealResolvers has each program resolve an allowed name whose target gets another address, and is then replaced.
func TestRealResolvers(t *testing.T) {
	for _, program := range resolverPrograms {
		t.Run(program.name, func(t *testing.T) {
			const name = "api.vendor.example"
			s := newDNSShop(t, "enforce")
			second, third := vendorAddr.Next(), vendorAddr.Next().Next()
			s.serveOutside(second, third)
			s.restrict()
			p := s.startResolver(program.build, program.run, cmp.Or(program.server, resolverAddr.Addr().String()))

			for _, step := range []struct {
				target string
				addr   netip.Addr
			}{{"a.cdn.example", vendorAddr}, {"a.cdn.example", second}, {"b.cdn.example", third}} {
				zone := map[string]netip.Addr{"a.cdn.example": second}
				zone[step.target] = step.addr
				s.resolver.Zone.Store(&zone)
				s.resolver.Aliases.Store(&map[string]string{name: step.target})
				s.follow(p, name, step.addr)
			}

			if _, asked := s.resolver.Queried.Load("a.cdn.example"); program.asksForTargets && !asked {
				t.Error("the resolver got no query for the target, want one from this program")
			}
			s.expectNoAlerts()
		})
	}
}
