package dnspacket

import (
	"slices"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

func responseWithTargets(t testing.TB) []byte {
	name := dnsmessage.MustNewName
	record := func(owner string, ttl uint32, body dnsmessage.ResourceBody) dnsmessage.Resource {
		return dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: name(owner), Class: dnsmessage.ClassINET, TTL: ttl}, Body: body}
	}
	m := dnsmessage.Message{
		Header:    dnsmessage.Header{Response: true},
		Questions: []dnsmessage.Question{{Name: name("_db._tcp.example."), Type: dnsmessage.TypeSRV, Class: dnsmessage.ClassINET}},
		Answers: []dnsmessage.Resource{
			record("next.example.", 600, &dnsmessage.SRVResource{Target: name("one.example.")}),
			record("_DB._tcp.example.", 300, &dnsmessage.CNAMEResource{CNAME: name("Next.example.")}),
			record("next.example.", 100, &dnsmessage.SRVResource{Target: name("two.example.")}),
			record("next.example.", 100, &dnsmessage.SRVResource{Target: name("*.example.")}),
			record("next.example.", 100, &dnsmessage.SRVResource{Target: name(".")}),
			record("unrelated.example.", 300, &dnsmessage.CNAMEResource{CNAME: name("other.example.")}),
		},
	}
	response, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	return response
}

func TestReadLookupFollowsOnlyTheQueriedName(t *testing.T) {
	want := []Target{{"next.example", 300 * time.Second, false}, {"one.example", 300 * time.Second, true}, {"two.example", 100 * time.Second, true}}
	if got, ok := ReadLookup(responseWithTargets(t)); !ok || !slices.Equal(got.Targets, want) {
		t.Errorf("got %v, %t; want %v", got.Targets, ok, want)
	}
}

func FuzzReadLookup(f *testing.F) {
	f.Add(responseWithTargets(f))
	f.Fuzz(func(t *testing.T, response []byte) {
		l, _ := ReadLookup(response)
		if slices.ContainsFunc(l.Targets, func(t Target) bool { return !IsPlainName(t.Name) || t.TTL < 0 }) {
			t.Errorf("got targets %v, want plain names and valid TTLs", l.Targets)
		}
	})
}
