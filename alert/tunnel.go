package alert

import (
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TunnelTest limits the information that a workload may leak in DNS queries, since the name server
// of a domain sees every name under it. The method and the default of 4 KiB per client, domain and
// day come from the paper below. The paper measures information by compression; this package uses
// the entropy of the characters.
//
// Source: V. Paxson, M. Christodorescu, M. Javed, J. Rao, R. Sailer, D. Schales, M. Stoecklin, K.
// Thomas, W. Venema, N. Weaver, Practical Comprehensive Bounds on Surreptitious Communication Over
// DNS, USENIX Security 2013.
type TunnelTest struct {
	Bytes  int      // limit per workload, domain and day; default 4096
	Ignore []string // exempt domains, such as a DNS blocklist
}

func (t *TunnelTest) defaults() {
	setDefault(&t.Bytes, 4096)
}

// Limits on the remembered queries of one workload.
const (
	maxDomains = 128
	maxNames   = 8192 // per domain
	tunnelSpan = 24 * time.Hour
)

// Questions tracks the names that one workload has queried. It is not safe for concurrent use.
type Questions struct {
	Test TunnelTest

	domains map[string]*domainNames
}

// domainNames records the names that were queried under one domain.
type domainNames struct {
	since   time.Time
	names   map[uint64]struct{} // hashes of the subdomains
	letters [256]uint32         // how often each character occurs in them
	total   uint32              // the sum of letters
	next    float64             // the amount of information, in bytes, at which the next alert is raised
}

// local reports whether a name is never resolved outside the local network.
func local(name string) bool {
	for _, top := range []string{"local", "internal", "arpa", "localhost"} {
		if name == top || strings.HasSuffix(name, "."+top) {
			return true
		}
	}
	return false
}

// Ask records a query for a name, which must be in lower case and without the final dot. It returns an alert when the
// domain exceeds the limit, and again whenever the amount has doubled.
func (q *Questions) Ask(name string, w *identity.Workload, now time.Time) *Alert {
	q.Test.defaults()
	domain, err := publicsuffix.EffectiveTLDPlusOne(name)
	if err != nil || len(domain) >= len(name) { // there is no subdomain that could carry data
		return nil
	}
	if local(name) || slices.Contains(q.Test.Ignore, domain) {
		return nil
	}
	d := q.domain(domain, now)
	subdomain := name[:len(name)-len(domain)-1]
	id := maphash.String(seed, subdomain)
	if _, known := d.names[id]; known || len(d.names) >= maxNames {
		return nil
	}
	d.names[id] = struct{}{}
	for _, c := range []byte(subdomain) {
		d.letters[c]++
		d.total++
	}
	leaked := d.bytes()
	if leaked < d.next {
		return nil
	}
	d.next = 2 * leaked
	return d.alert(w, domain, name, leaked, now)
}

// alert describes a tunnel through a domain. name is the latest query, and leaked is the information in bytes.
func (d *domainNames) alert(w *identity.Workload, domain, name string, leaked float64, now time.Time) *Alert {
	a := Alert{
		Kind:     DNSTunnel,
		Severity: High,
		Server:   Party{Service: "dns", Name: domain},
		Verdict:  policy.Allow,
		Time:     now,
		First:    d.since,
		Last:     now,
		Count:    uint64(len(d.names)),
		foldKey:  "names under " + domain,
	}
	a.Client = workloadParty(w)
	a.Reason = fmt.Sprintf("%s queried %d names under %s, which can carry %.1f KiB to that domain's name server; the last was %s",
		a.Client.name(), len(d.names), domain, leaked/1024, name)
	a.Advice = "find out what runs in " + a.Client.name() + "; if these queries are expected, " +
		"list the domain under alerts.dnsTunnel.ignore in the daemon's configuration"
	return &a
}

// domain returns the record of a domain, and starts a new one if there is none or it is older than tunnelSpan. If
// maxDomains are tracked, it first evicts the domain whose queried names have the fewest characters in total.
func (q *Questions) domain(domain string, now time.Time) *domainNames {
	d := q.domains[domain]
	if d != nil && now.Sub(d.since) < tunnelSpan {
		return d
	}
	if len(q.domains) >= maxDomains {
		smallest := ""
		for name, d := range q.domains {
			if smallest == "" || d.total < q.domains[smallest].total {
				smallest = name
			}
		}
		delete(q.domains, smallest)
	}
	if q.domains == nil {
		q.domains = map[string]*domainNames{}
	}
	d = &domainNames{since: now, names: map[uint64]struct{}{}, next: float64(q.Test.Bytes)}
	q.domains[domain] = d
	return d
}

// bytes returns the information in the names, estimated from the entropy of their characters.
func (d *domainNames) bytes() float64 {
	bits := 0.0
	for _, n := range d.letters {
		if n > 0 {
			bits -= float64(n) * math.Log2(float64(n)/float64(d.total))
		}
	}
	return bits / 8
}
