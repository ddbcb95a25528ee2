package firewall

import (
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Without a guard on the node, leaving enforce mode removes a hook in the namespace while a response is queued.
func TestQueuedAnswerOutlastsRemovedHook(t *testing.T) {
	l := newDNSLab(t, false, policy.NameEntry{Name: "api.example"})
	l.zone.serve(func(string, dnsmessage.Type) []dnsmessage.Resource { return nil })
	queued, done := make(chan struct{}), make(chan struct{})
	defer close(done)
	l.onResponse = func([]byte) {
		close(queued)
		<-done // as a reader that waits for the change
	}
	l.apply(policy.Enforce)
	l.read()

	c := l.dialDNS("udp", false)
	defer c.Close()
	if _, err := c.Write(dnsQuery(1, "api.example", dnsmessage.TypeA)); err != nil {
		t.Fatal(err)
	}
	<-queued
	l.apply(policy.Learn)
	_ = c.SetDeadline(deadline(true))
	if _, err := c.Read(make([]byte, 512)); err != nil {
		t.Errorf("the response is lost: %v", err)
	}
}

// While names are enforced, a response may neither pass unread nor be lost with the hook of a filter.
func TestQueuedAnswerOutlastsEndOfFilter(t *testing.T) {
	l := newDNSLab(t, false, policy.NameEntry{Name: "api.example"})
	l.zone.serve(func(string, dnsmessage.Type) []dnsmessage.Resource { return nil })
	queued, changed := make(chan struct{}), make(chan struct{})
	holdFirst := sync.OnceFunc(func() { close(queued); <-changed })
	release := sync.OnceFunc(func() { close(changed) })
	defer release()
	l.onResponse = func([]byte) { holdFirst() }
	l.apply(policy.Enforce)
	l.read()

	filter, err := NewQueryFilter([]string{"api.example"}, false)
	if err != nil {
		t.Fatal(err)
	}
	spec := l.spec(policy.Enforce)
	change := func(next QueryFilter) {
		active := spec.Queries
		spec.Queries = next
		spec.Queries = ruleset.KeepQueryHooks(active, spec)
		if _, err := l.client.ns.Apply(Compile(spec)); err != nil {
			t.Fatal(err)
		}
	}
	c := l.dialDNS("udp", false)
	defer c.Close()
	ask := func(name string, meanwhile func()) dnsmessage.RCode {
		t.Helper()
		if _, err := c.Write(dnsQuery(1, name, dnsmessage.TypeA)); err != nil {
			t.Fatal(err)
		}
		meanwhile()
		_ = c.SetDeadline(deadline(true))
		response := make([]byte, 512)
		if _, err := c.Read(response); err != nil {
			t.Fatalf("the response for %s is lost: %v", name, err)
		}
		header, _ := new(dnsmessage.Parser).Start(response)
		return header.RCode
	}

	change(filter)
	ask("api.example", func() {
		<-queued
		change(QueryFilter{})
		change(QueryFilter{})
		release()
	})
	if got := ask("other.example", func() {}); got != dnsmessage.RCodeSuccess {
		t.Errorf("without the filter: got %v, want the resolver's response", got)
	}
	change(filter)
	if got := ask("other.example", func() {}); got != dnsmessage.RCodeNameError {
		t.Errorf("with the filter again: got %v, want NXDOMAIN", got)
	}
}

// On a kernel without persistent tables, a restart deletes the standby copy of a filter that has ended.
func TestQueuedAnswerOutlastsStandbyCopy(t *testing.T) {
	kernelWithout(t, "persist")
	l := newDNSLab(t, false, policy.NameEntry{Name: "api.example"})
	l.zone.serve(func(string, dnsmessage.Type) []dnsmessage.Resource { return nil })
	filtered := l.spec(policy.Enforce)
	var err error
	if filtered.Queries, err = NewQueryFilter([]string{"api.example"}, false); err != nil {
		t.Fatal(err)
	}
	if _, err := l.client.open(t).Apply(Compile(filtered)); err != nil {
		t.Fatal(err)
	}
	l.client.stop(t)

	// The query is sent between the new rules and the first transaction of the copies.
	queued, done := make(chan struct{}), make(chan struct{})
	defer close(done)
	l.onResponse = func([]byte) {
		close(queued)
		<-done
	}
	ns := l.client.open(t)
	c := l.dialDNS("udp", false)
	defer c.Close()
	ask := sync.OnceFunc(func() {
		_, _ = c.Write(dnsQuery(1, "api.example", dnsmessage.TypeA)) // the read fails too
		<-queued
	})
	drain := ns.standby.drain
	ns.standby.drain = func(changes []Change) func() {
		ask()
		return drain(changes)
	}
	l.read()
	l.apply(policy.Enforce)

	_ = c.SetDeadline(deadline(true))
	if _, err := c.Read(make([]byte, 512)); err != nil {
		t.Errorf("the response is lost: %v", err)
	}
}
