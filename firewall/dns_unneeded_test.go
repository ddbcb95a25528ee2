package firewall

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// packUncompressed packs a message whose answers are A, CNAME or SRV records.
func packUncompressed(m dnsmessage.Message) ([]byte, error) {
	b := dnsmessage.NewBuilder(nil, m.Header)
	err := errors.Join(b.StartQuestions(), b.Question(m.Questions[0]), b.StartAnswers())
	for _, r := range m.Answers {
		switch body := r.Body.(type) {
		case *dnsmessage.AResource:
			err = errors.Join(err, b.AResource(r.Header, *body))
		case *dnsmessage.CNAMEResource:
			err = errors.Join(err, b.CNAMEResource(r.Header, *body))
		case *dnsmessage.SRVResource:
			err = errors.Join(err, b.SRVResource(r.Header, *body))
		}
	}
	out, packErr := b.Finish()
	return out, errors.Join(err, packErr)
}

// recordsByPrefix returns the answers for a name, which its first label describes.
func recordsByPrefix(name string, _ dnsmessage.Type) []dnsmessage.Resource {
	const target = "api.example"
	one, other := netip.MustParseAddr("10.78.0.1"), netip.MustParseAddr("10.78.0.2")
	switch first, _, _ := strings.Cut(name, "."); first {
	case "absent":
		return nil
	case "headless":
		return []dnsmessage.Resource{recordA(name, 5, one), recordA(name, 5, other)}
	case "external":
		return []dnsmessage.Resource{recordCNAME(name, target), recordA(target, 0, one)}
	case "alias":
		return []dnsmessage.Resource{recordCNAME(name, target)}
	case "srv":
		return []dnsmessage.Resource{record(name, 5, &dnsmessage.SRVResource{Target: dnsmessage.MustNewName(target + ".")})}
	}
	return []dnsmessage.Resource{recordA(name, 5, one)}
}

// Only the responses that a rule can need are queued, and the daemon reads all of them.
func TestUnneededAnswersSkipQueue(t *testing.T) {
	const longDomain = "a-cluster-with-a-long-name.example"
	rows := []struct {
		domain, rule, name string
		queued             bool
	}{
		{"cluster.local", "api.example", "db.shop.svc.cluster.local", false},
		{"cluster.local", "api.example", "a.cluster.local", false},
		{"cluster.local", "api.example", strings.Repeat("x", 63) + ".monitoring.svc.cluster.local", false},
		{"cluster.local", "api.example", "headless.shop.svc.cluster.local", false},
		{"cluster.local", "api.example", "absent.example.shop.svc.cluster.local", false},
		{"cluster.local", "api.example", "absent.example", false},
		{"cluster.local", "api.example", "api.example", true},
		{"cluster.local", "api.example", "db.cluster.local.example", true},
		{"cluster.local", "api.example", "db", true},
		{"cluster.local", "api.example", "external.svc.cluster.local", true},
		{"cluster.local", "api.example", "external.shop.svc.cluster.local", true},
		{"cluster.local", "api.example", "alias.shop.svc.cluster.local", true},
		{"cluster.local", "api.example", "srv.shop.svc.cluster.local", true},
		{"cluster.local", "*.shop.svc.cluster.local", "db.shop.svc.cluster.local", true},
		{"cluster.local", "*.local", "db.shop.svc.cluster.local", true},
		{"cluster.local", "*.local", "absent.shop.svc.cluster.local", false},
		{longDomain, "api.example", "db.shop.svc." + longDomain, false},
		{longDomain, "api.example", "db.shop.svc.cluster.local", true},
		{longDomain, "*.example", "db.shop.svc." + longDomain, true},
		{ruleset.SingleLabels, "api.example", "db", false},
		{ruleset.SingleLabels, "api.example", "external", true},
		{ruleset.SingleLabels, "api.example", "api.example", true},
		{ruleset.SingleLabels, "printer", "printer", true},
	}
	for _, variant := range []struct{ guarded, uncompressed, v6 bool }{{guarded: true}, {guarded: true, uncompressed: true, v6: true}, {}} {
		t.Run(fmt.Sprintf("%+v", variant), func(t *testing.T) {
			l := newDNSLab(t, variant.guarded, policy.NameEntry{Name: "api.example"})
			l.zone.uncompressed = variant.uncompressed
			l.zone.serve(recordsByPrefix)
			var read sync.Map
			l.onResponse = func(response []byte) {
				name, _ := flow.Asked(response)
				read.Store(name, true)
			}
			l.apply(policy.Enforce)
			l.read()

			c := l.dialDNS("udp", variant.v6)
			defer c.Close()
			for _, row := range rows {
				l.localDomain = row.domain
				l.name([]policy.NameEntry{{Name: row.rule}})
				l.apply(policy.Enforce)
				read.Clear()
				before := l.answers.Stats().Packets
				lookUp(t, c, row.name, dnsmessage.TypeA)
				if queued := l.answers.Stats().Packets > before; queued != row.queued {
					t.Errorf("%+v: got queued %t", row, queued)
				}
				wait.Until(t, "the response for "+row.name+" is read", func() (any, bool) { return read.Load(row.name) })
			}
			if unseen := l.answers.Stats().Unseen; unseen > 0 {
				t.Errorf("the guard has not logged %d queued responses", unseen)
			}
			if err := l.client.ns.Check(); err != nil {
				t.Error(err)
			}
			kerneltest.In(t, l.client.path, "nft", "list", "ruleset")
		})
	}
}

// A reader that is behind delays no local lookup, loses no copy of a needed response to them, and releases that in time.
func TestBlockedReader(t *testing.T) {
	l := newDNSLab(t, true, policy.NameEntry{Name: "api.example"})
	l.localDomain = "cluster.local"
	l.zone.serve(recordsByPrefix)
	l.apply(policy.Enforce)
	l.read()
	c := l.dialDNS("udp", false)
	defer c.Close()

	l.frozen.Lock()
	resume := sync.OnceFunc(l.frozen.Unlock)
	defer resume()
	for range 5000 {
		lookUp(t, c, "db.shop.svc.cluster.local", dnsmessage.TypeA)
	}
	addrs := lookUp(t, c, "api.example", dnsmessage.TypeA)

	resume()
	wait.Equal(t, "the allowed addresses", fmt.Sprint(addrs), func() string { return fmt.Sprint(l.client.ns.Learned()) })
}
