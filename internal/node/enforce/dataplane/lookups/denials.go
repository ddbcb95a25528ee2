package lookups

import (
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// searchTime is how long a resolver library may take to try the names of its search list.
	searchTime = time.Second

	maxRecent  = 2048
	maxPending = 256
	maxDomains = 128
	// namesPerDomain is the number of denied names under one domain that get an alert of their own.
	namesPerDomain = 3
)

// sighting is the latest query for a name.
type sighting struct {
	at       time.Time
	answered bool
	exists   bool
	stopped  bool
}

// denial is a denied name that the application may have wanted.
type denial struct {
	sighting
	name     string
	short    string   // the single label that a failed search expanded to the name, if any
	searched []string // the stopped expansions of the name
	domain   string   // set if many names under this domain were denied

	host        string // the host whose optional settings the name stands for, if any; see settingPrefixes
	hostQueried bool
}

// settingPrefixes begin the names that gRPC's clients look up beside the address of each host, and do without if they do
// not exist (gRFC A2 and A5).
var settingPrefixes = []string{"_grpc_config.", "_grpclb._tcp."}

// hostOfSettings returns the host whose settings a name stands for, or "".
func hostOfSettings(name string) string {
	for _, prefix := range settingPrefixes {
		if host, found := strings.CutPrefix(name, prefix); found {
			return host
		}
	}
	return ""
}

// denials separates the names that an application wanted from those that its resolver library derived from them. It
// delays each denied name until the other queries of the same search have been seen. It is not safe for concurrent use.
type denials struct {
	search  []string // the workload's search list; nil if it is not known
	recent  map[string]sighting
	pending map[string]time.Time
	domains map[string][]string // the first denied names under each domain
	seen    chan struct{}       // signaled while due has work to do
}

func newDenials(search []string) *denials {
	return &denials{search, map[string]sighting{}, map[string]time.Time{}, map[string][]string{}, make(chan struct{}, 1)}
}

// see records a query or its response.
func (d *denials) see(name string, s sighting, denied bool) {
	routine.Wake(d.seen)
	before, known := d.recent[name]
	if known || len(d.recent) < maxRecent || (denied && len(d.pending) < maxPending) {
		d.recent[name] = sighting{s.at, s.answered || before.answered, s.exists || before.exists, s.stopped}
	}
	if _, waiting := d.pending[name]; denied && !waiting && len(d.pending) < maxPending {
		d.pending[name] = s.at
	}
}

// due removes and returns the denials whose search is over. unseen reports the names whose queries cannot be seen.
func (d *denials) due(now time.Time, unseen func(name string) bool) (out []denial) {
	for _, name := range slices.Sorted(maps.Keys(d.pending)) {
		if now.Sub(d.pending[name]) < searchTime {
			continue
		}
		delete(d.pending, name)
		s := d.recent[name]
		switch stem := d.stemOf(name, unseen); {
		case s.exists || stem == "":
			x := denial{sighting: s, name: name, searched: d.stoppedExpansions(name), host: hostOfSettings(name)}
			x.hostQueried = !d.recent[x.host].at.IsZero()
			out = append(out, x)
		case s.stopped && !strings.Contains(stem, ".") && !d.resolved(stem):
			// A single label is always allowed, so only its expansions can explain the failure.
			out = append(out, denial{sighting: s, name: name, short: stem})
		}
	}
	maps.DeleteFunc(d.recent, func(_ string, s sighting) bool { return now.Sub(s.at) > 3*searchTime })
	if len(d.recent)+len(d.pending) > 0 {
		routine.Wake(d.seen)
	}
	return out
}

// stemOf returns the longest prefix of a name that was also queried alone, or under another search domain. If the
// search list is not known, any domain may be in it.
func (d *denials) stemOf(name string, unseen func(string) bool) string {
	queried := func(other string) bool { return other != name && !d.recent[other].at.IsZero() }
	for i := len(name) - 1; i > 0; i-- {
		if name[i] != '.' {
			continue
		}
		stem, inList := name[:i], slices.Contains(d.search, name[i+1:])
		switch {
		case d.search != nil && !inList: // db.other is a name of its own beside db
		case queried(stem), unseen(stem) && (inList || strings.Contains(stem, ".")):
			return stem
		case inList && slices.ContainsFunc(d.search, func(domain string) bool { return queried(stem + "." + domain) }):
			return stem
		}
	}
	return ""
}

// resolved reports whether a label exists, alone or under some domain.
func (d *denials) resolved(label string) bool {
	for name, s := range d.recent {
		if first, _, _ := strings.Cut(name, "."); s.exists && first == label {
			return true
		}
	}
	return false
}

// stoppedExpansions returns the stopped queries for a name under the search domains.
func (d *denials) stoppedExpansions(name string) (out []string) {
	for _, domain := range d.search {
		if full := name + "." + domain; d.recent[full].stopped {
			out = append(out, full)
		}
	}
	return out
}

// group sets the domain of the denials that are some of many under it, as those of a tunnel are.
func (d *denials) group(list []denial) {
	if len(d.domains) >= maxDomains {
		clear(d.domains)
	}
	for i, x := range list {
		domain, _ := publicsuffix.EffectiveTLDPlusOne(x.name) // empty for a public suffix
		list[i].domain = domain
		if names := d.domains[domain]; len(names) <= namesPerDomain && !slices.Contains(names, x.name) {
			d.domains[domain] = append(names, x.name)
		}
	}
	for i, x := range list {
		if len(d.domains[x.domain]) <= namesPerDomain {
			list[i].domain = ""
		}
	}
}

// forget stops counting the names that policy has allowed since they were denied.
func (d *denials) forget(allowed func(name string) bool) {
	for domain, names := range d.domains {
		d.domains[domain] = slices.DeleteFunc(names, allowed)
	}
}
