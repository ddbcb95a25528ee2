// Package kerneltest has the namespaces and packets that the tests of the kernel packages share.
package kerneltest

import (
	"crypto/rand"
	"encoding/hex"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// Namespace creates a network namespace with loopback up and returns its path. It is deleted when the test ends.
func Namespace(t testing.TB) string {
	t.Helper()
	roottest.Need(t)
	var b [4]byte
	_, _ = rand.Read(b[:])
	name := "bhfw" + hex.EncodeToString(b[:])
	Run(t, "ip", "netns", "add", name)
	t.Cleanup(func() {
		if t.Failed() {
			rules, _ := exec.Command("ip", "netns", "exec", name, "nft", "list", "ruleset").CombinedOutput()
			t.Logf("rules and counters in %s:\n%.20000s", name, rules)
		}
		Run(t, "ip", "netns", "del", name)
	})
	Run(t, "ip", "-n", name, "link", "set", "lo", "up")
	return "/run/netns/" + name
}

// Run runs a program that must succeed and returns what it printed.
func Run(t testing.TB, argv ...string) string {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	var warnings strings.Builder
	cmd.Stderr = &warnings
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(argv, " "), err, warnings.String(), out)
	}
	return string(out)
}

// In runs a program inside the namespace at path; it must succeed.
func In(t testing.TB, path string, argv ...string) string {
	t.Helper()
	return Run(t, append([]string{"ip", "netns", "exec", filepath.Base(path)}, argv...)...)
}

// Load loads nft text into the namespace at path.
func Load(t testing.TB, path, ruleset string) {
	t.Helper()
	cmd := exec.Command("ip", "netns", "exec", filepath.Base(path), "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(ruleset)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("nft -f: %v\n%s\n%s", err, out, ruleset)
	}
}

// Counters returns the number of packets that [ReaderRules] have logged. TCP is counted twice, because the input chain
// logs it as well.
func Counters(t testing.TB, path string) uint64 {
	t.Helper()
	var sum uint64
	ruleset := In(t, path, "nft", "list", "ruleset")
	for i, m := range regexp.MustCompile(`counter packets (\d+)`).FindAllStringSubmatch(ruleset, -1) {
		n, _ := strconv.ParseUint(m[1], 10, 64)
		if i == 0 { // the rule for TCP
			n *= 2
		}
		sum += n
	}
	return sum
}

// ReaderRules log like the real rules but use no sets, so that every new connection is logged.
const ReaderRules = `
table inet bulkhead {
	chain output {
		type filter hook output priority filter; policy accept;
		tcp flags & (syn | ack) == syn counter log prefix "bh out allow" group 4711 snaplen 128
		udp dport 53 counter log prefix "bh out allow" group 4711 snaplen 128
		icmp type echo-request log prefix "bh out deny" group 4711 snaplen 128 drop
		icmpv6 type echo-request log prefix "bh out alert" group 4711 snaplen 128
		udp dport 9 counter log prefix "SPAM: " group 4711
	}
	chain input {
		type filter hook input priority filter; policy accept;
		tcp flags & (syn | ack) == syn log prefix "bh in allow" group 4711 snaplen 128
	}
}`

// ProcessTime returns the CPU time that the process has used.
func ProcessTime(t testing.TB) time.Duration {
	t.Helper()
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Patience returns how long a probe waits for a response: long if one is expected, since the machine may be busy, and
// short otherwise.
func Patience(want bool) time.Duration {
	if want {
		return 30 * time.Second
	}
	return 250 * time.Millisecond
}
