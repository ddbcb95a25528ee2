package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// hostsLab is a dnsLab whose resolver has an address for every hN.example.com.
type hostsLab struct {
	*dnsLab
	v6 bool
}

func eachHostsLab(t *testing.T, test func(*testing.T, hostsLab)) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		t.Run(familyName(v6), func(t *testing.T) {
			t.Parallel()
			l := hostsLab{newDNSLab(t, true, web[0]), v6}
			l.zone.serve(func(name string, _ dnsmessage.Type) []dnsmessage.Resource {
				var i int
				_, _ = fmt.Sscanf(name, "h%d.", &i)
				return []dnsmessage.Resource{recordA(name, 5, l.host(i))}
			})
			l.server.serve(t, 80, 0)
			test(t, l)
		})
	}
}

func (l hostsLab) host(i int) netip.Addr {
	if l.v6 {
		return netip.MustParseAddr(fmt.Sprintf("fd78::1:%x", i))
	}
	return netip.AddrFrom4([4]byte{10, 78, byte(1 + i>>8), byte(i)})
}

// resolves reports whether a query for the i-th host is answered.
func (l hostsLab) resolves(c net.Conn, i int, want bool) bool {
	_ = c.SetDeadline(deadline(want))
	_, _ = c.Write(dnsQuery(1, fmt.Sprintf("h%d.example.com", i), dnsmessage.TypeA))
	_, err := c.Read(make([]byte, 512))
	return err == nil
}

func (l hostsLab) socket() net.Conn {
	c := l.dialDNS("udp", l.v6)
	l.t.Cleanup(func() { c.Close() })
	return c
}

// freeze blocks the reader until resume is called.
func (l hostsLab) freeze() (resume func()) {
	l.frozen.Lock()
	resume = sync.OnceFunc(l.frozen.Unlock)
	l.t.Cleanup(resume)
	return resume
}

// unconfirmed reports whether the watchdog is waiting for the reader.
func (l hostsLab) unconfirmed() bool {
	ns := l.client.ns
	ns.mu.Lock()
	defer ns.mu.Unlock()
	found, _ := ns.workloadSock.HasElement(ns.ownTable(), ruleset.PendingSet, Element{Key: string([]byte{byte(identity.UDP), 0, 0, 0, byte(identity.UDP), 0, 0, 0})})
	return found
}

// DNS recovers while the reader is frozen, and the reader catches up when it resumes.
func TestFrozenReader(t *testing.T) {
	eachHostsLab(t, func(t *testing.T, l hostsLab) {
		l.apply(policy.Enforce)
		l.read()
		resume, c := l.freeze(), l.socket()
		if l.resolves(c, 1, false) {
			t.Fatal("the first answer did not wait")
		}
		wait.Until(t, "answers bypass the queue", func() (any, bool) { return l.answers.Stats(), l.resolves(c, 1, false) })
		if !l.resolves(l.socket(), 2, true) || l.connects(l.host(2), false) {
			t.Fatal("want an answer that allows nothing yet")
		}
		if !l.unconfirmed() {
			t.Fatal("the frozen reader confirmed an answer")
		}
		resume()
		if !l.connects(l.host(2), true) || l.connects(l.host(3), false) {
			t.Fatal("want exactly the bypassed answer to be learned")
		}
		wait.Until(t, "the watchdog is reset", func() (any, bool) { return l.answers.Stats(), !l.unconfirmed() })
		l.freeze()
		if l.resolves(l.socket(), 3, false) {
			t.Error("answers do not wait again")
		}
	})
}

// Answers that do not fit in the queue are delivered, and their addresses allowed.
func TestFullAnswerQueue(t *testing.T) {
	eachHostsLab(t, func(t *testing.T, l hostsLab) {
		spec := l.spec(policy.Enforce)
		spec.AnswersWatchdog = false
		if _, err := l.client.open(t).Apply(Compile(spec)); err != nil {
			t.Fatal(err)
		}
		l.read()
		resume, c := l.freeze(), l.socket()
		wait.Until(t, "the queue is full", func() (any, bool) {
			_ = c.SetDeadline(deadline(true))
			for range dnsgate.AnswersWaiting / 8 {
				_, _ = c.Write(dnsQuery(1, "h1.example.com", dnsmessage.TypeA))
			}
			return l.answers.Stats(), l.resolves(c, 1, false)
		})
		if !l.resolves(l.socket(), 2, true) {
			t.Fatal("no answer")
		}
		resume()
		if !l.connects(l.host(2), true) || l.connects(l.host(3), false) {
			t.Error("want exactly the bypassed answer to be learned")
		}
	})
}

// Answers still wait until their addresses are allowed when the reply sets are full.
func TestNamesWithFullReplySets(t *testing.T) {
	eachHostsLab(t, func(t *testing.T, l hostsLab) {
		if _, err := l.client.open(t).Apply(shrinkSets(Compile(l.spec(policy.Enforce)), everyLimitedSet...)); err != nil {
			t.Fatal(err)
		}
		l.read()
		for i := range crowdSize {
			if !l.resolves(l.socket(), i, true) || !slices.Contains(l.client.ns.Learned(), l.host(i)) || !l.connects(l.host(i), true) {
				t.Fatalf("host %d is not allowed after its answer", i)
			}
		}
	})
}
