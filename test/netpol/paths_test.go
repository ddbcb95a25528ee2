package netpol

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

const (
	answerLimit = 20 * time.Second       // for what must happen
	silence     = 500 * time.Millisecond // for what must not
	firstResend = 50 * time.Millisecond  // of a datagram
)

// TestPaths takes the probes of corpus/paths as connections that stay open.
func TestPaths(t *testing.T) {
	roottest.Need(t)
	t.Parallel()
	fixture := pathsFixture(t)
	allowed, denying := fixture.cases[0], fixture.cases[1:]
	k := fixture.up(t, lab.Options{})

	for _, c := range denying {
		t.Run("revocation and Reject/"+c.name, func(t *testing.T) {
			must(t, k.set(t.Context(), allowed.policies))
			open := k.dial(t, c.probes)
			open.check(t, func(x *call) error { return x.answered(1) })
			must(t, k.set(t.Context(), strings.ReplaceAll(c.policies, "spec:\n", "spec:\n  onDeny: Reject\n")))
			open.check(t, (*call).asExpected)
			k.dial(t, c.probes).check(t, (*call).answeredOrRejected)
		})
	}
	for _, name := range []string{"egress-denies-backends", "ingress-from-clients", "ingress-from-nodes"} { // each path is denied in one
		t.Run("restart/"+name, func(t *testing.T) {
			c := denying[slices.IndexFunc(denying, func(c testCase) bool { return c.name == name })]
			must(t, k.set(t.Context(), c.policies))
			open := k.dial(t, c.probes)
			open.check(t, (*call).asExpected)
			for _, n := range k.lab.Nodes {
				must(t, k.lab.StopDaemon(n.Name))
			}
			slices.Concat(open, k.dial(t, c.probes)).check(t, (*call).asExpected)
			for _, n := range k.lab.Nodes {
				must(t, k.lab.StartDaemon(t.Context(), n.Name))
			}
			slices.Concat(open, k.dial(t, c.probes)).check(t, (*call).asExpected)
		})
	}
	t.Run("small MTU", func(t *testing.T) {
		must(t, k.set(t.Context(), allowed.policies))
		k.narrowRoutes(t, "eth0", nil) // not within a bridge, which drops larger fragments without an error
		k.dial(t, allowed.probes).check(t, func(x *call) error { return x.answered(large) })
	})
}

// pathsFixture returns corpus/paths. Its first case allows every probe.
func pathsFixture(t *testing.T) fixture {
	fixtures := corpus(t)
	return fixtures[slices.IndexFunc(fixtures, func(f fixture) bool { return f.name == "paths" })]
}

// up starts a lab with the fixture's inventory and the outside clients of its first case.
func (f fixture) up(t *testing.T, o lab.Options) *kernel {
	o.Manifests = f.inventory
	k, err := newKernel(t.Context(), o)
	must(t, err)
	t.Cleanup(func() { must(t, k.close()) })
	must(t, k.lab.AddOutside(t.Context(), f.outside()...))
	return k
}

func (f fixture) outside() (out []netip.Addr) {
	for _, p := range f.cases[0].probes {
		if a, err := netip.ParseAddr(p.Client); err == nil && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// call is the connection of a probe. It connects when it first sends.
type call struct {
	probe
	lab     *lab.Lab
	conn    net.Conn
	answers *bufio.Reader
	sent    int

	sourcePort int // 0: any
}

type calls []*call

func (k *kernel) dial(t *testing.T, probes []probe) (out calls) {
	for _, p := range probes {
		x := &call{probe: p, lab: k.lab}
		t.Cleanup(func() {
			if x.conn != nil {
				x.conn.Close()
			}
		})
		out = append(out, x)
	}
	return out
}

// check runs f for all calls concurrently.
func (list calls) check(t *testing.T, f func(*call) error) {
	t.Helper()
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, x := range list {
		wg.Go(func() {
			if err := f(x); err != nil {
				errs[i] = fmt.Errorf("%s (%s): %w", x.probe, x.Because, err)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}

func (x *call) connect(wait time.Duration) error {
	network, where := strings.ToLower(x.Protocol), x.Client
	a, err := netip.ParseAddr(x.Client)
	if err == nil {
		where = "outside"
	}
	dialer := net.Dialer{Timeout: wait, LocalAddr: &net.TCPAddr{IP: a.AsSlice(), Port: x.sourcePort}}
	if network == "udp" {
		dialer = net.Dialer{LocalAddr: &net.UDPAddr{IP: a.AsSlice(), Port: x.sourcePort}}
	}
	return x.lab.Inside(where, func() error {
		conn, err := dialer.Dial(network, net.JoinHostPort(x.Server, x.Port.String()))
		if err == nil {
			x.conn, x.answers = conn, bufio.NewReaderSize(conn, 1<<16)
		}
		return err
	})
}

// exchange sends a line of at least size bytes and waits for its echo.
func (x *call) exchange(size int, wait time.Duration) error {
	if x.conn == nil {
		if err := x.connect(wait); err != nil {
			return err
		}
	}
	x.sent++
	line := fmt.Sprintf("%s<%d>\n", strings.Repeat("x", size), x.sent)
	err := x.conn.SetDeadline(time.Now().Add(wait))
	if err == nil {
		_, err = x.conn.Write([]byte(line))
	}
	for got := ""; err == nil && !strings.HasSuffix(got, line); {
		got, err = x.answers.ReadString('\n')
	}
	return err
}

// repeated is exchange with a long wait. UDP repeats, because a datagram can be lost to a lower MTU or a rate limit.
func (x *call) repeated(size int) (err error) {
	if x.Protocol == "TCP" {
		return x.exchange(size, answerLimit)
	}
	for wait := firstResend; wait < answerLimit; wait += wait / 2 {
		if err = x.exchange(size, wait); !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, unix.EMSGSIZE) {
			break
		}
	}
	return err
}

func (x *call) answered(size int) error {
	if err := x.repeated(size); err != nil {
		return fmt.Errorf("allowed, but: %w", err)
	}
	return nil
}

func (x *call) asExpected() error {
	if x.Expect == "allow" {
		return x.answered(1)
	}
	if x.exchange(1, silence) == nil {
		return errors.New("denied, but answered")
	}
	return nil
}

func (x *call) answeredOrRejected() error {
	if x.Expect == "allow" {
		return x.answered(1)
	}
	var errno unix.Errno
	if err := x.repeated(1); !errors.As(err, &errno) {
		return fmt.Errorf("want a rejection, got: %v", err)
	}
	return nil
}
