package migrate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lookupList has the names that one Cilium rule set lets its pods look up.
type lookupList struct {
	object *object
	target target
	names  []string
}

func (l lookupList) restricts() bool { return !slices.Contains(l.names, "*") }

// hasDNSPort reports whether an item of toPorts names port 53.
func hasDNSPort(v value) bool {
	return slices.ContainsFunc(v.get("ports").items(), func(p value) bool { return p.get("port").scalar() == "53" })
}

// ciliumLookups collects the DNS rules of an egress list. A rule for port 53 without DNS rules allows every name.
func (c *Converter) ciliumLookups(o *object, t target, allow []value) {
	list := lookupList{object: o, target: t}
	var last value
	for _, rule := range allow {
		for _, v := range rule.get("toPorts").items() {
			if !hasDNSPort(v) {
				continue
			}
			last = v.get("rules").get("dns")
			if !last.filled() || !t.isolate { // without a default deny, Cilium only observes the queries
				list.names = append(list.names, "*")
			}
			for _, item := range last.items() {
				list.names = append(list.names, ciliumLookup(item))
			}
		}
	}
	if len(list.names) == 0 {
		return
	}
	if list.restricts() {
		last.report(Exact, "internal names and those of toFQDNs can be looked up too; other names get NXDOMAIN from "+
			"every server, even if a NetworkPolicy or a rule without ports allows that server")
	} else {
		list.names = []string{"*"}
	}
	c.lookups = append(c.lookups, list)
}

// ciliumLookup converts one DNS rule to a pattern.
func ciliumLookup(v value) string {
	v.only("matchName", "matchPattern")
	name := cmp.Or(v.get("matchName").text(), v.get("matchPattern").text())
	name = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(name)), ".")
	if !fqdnPattern.MatchString(name) {
		v.invalid("want a DNS name in matchName or matchPattern")
	}
	if strings.HasPrefix(name, "*.") {
		name = "?" + name // a native leading "*." would match several labels
	}
	return repeatedStars.ReplaceAllString(name, "*")
}

// emitLookups writes the lists. They add up, so those that allow every name matter only if another one restricts.
func (c *Converter) emitLookups() {
	if !slices.ContainsFunc(c.lookups, lookupList.restricts) {
		return
	}
	for _, l := range c.lookups {
		spec := &l.object.document(l.target).Spec
		spec.Lookups = cmp.Or(spec.Lookups, &policy.Lookups{})
		spec.Lookups.Names = slices.Compact(slices.Sorted(slices.Values(append(spec.Lookups.Names, l.names...))))
	}
}
