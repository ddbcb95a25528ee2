package history

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

// MaxPage limits the rows of a page of records.
const MaxPage = 5000

// maxPageText limits the bytes of policy texts in a page. Further ones are omitted.
const maxPageText = 4 << 20

var endOfTime = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// Filter selects recorded rows. Its query has a limit and an end.
type Filter struct {
	api.RecordQuery
	services []string
	isMember func(service string) bool // in addition to services; may be nil
	text     int                       // the bytes of policies so far
	block    netip.Prefix
	needles  [][][]byte // the JSON of a matching row contains one of each list
}

// NewFilter validates a query. members are further services that its Service stands for.
func NewFilter(q api.RecordQuery, members []string) (*Filter, error) {
	f := &Filter{RecordQuery: q}
	f.Limit = min(cmp.Or(q.Limit, MaxPage), MaxPage)
	f.Since, f.Until = q.Since.Truncate(time.Millisecond), cmp.Or(q.Until, endOfTime)
	f.block, _ = netip.ParsePrefix(q.Address)
	if a, err := netip.ParseAddr(q.Address); err == nil {
		f.block = netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen())
	}
	if q.Service != "" {
		f.services = append([]string{q.Service}, members...)
	}
	if err := f.check(); err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}

	if q.Kind != api.RecordChanges {
		f.require(f.services...)
		f.require(q.Namespace)
	}
	if q.Kind == api.RecordCalls {
		f.require(q.Policy)
		f.require(q.Verdict)
		if f.block.IsSingleIP() {
			f.require(f.block.Addr().String())
		}
		if q.Port != 0 { // the end of "port" and of "backendPort"
			f.needles = append(f.needles, [][]byte{fmt.Appendf(nil, `ort":%d,`, q.Port)})
		}
	}
	return f, nil
}

// FlowFilter returns the filter of a query for recent flows. It looks up the services of an application in the view for each
// flow, so that a stream includes those that start later.
func FlowFilter(q api.FlowQuery, view *identity.View) *Filter {
	return &Filter{
		RecordQuery: api.RecordQuery{Kind: api.RecordCalls, Service: q.Service, Verdict: q.Verdict, Until: endOfTime},
		isMember:    func(service string) bool { return directory.Selects(view, q.Service, service) },
	}
}

func (f *Filter) check() error {
	switch {
	case !slices.Contains([]string{api.RecordCalls, api.RecordChanges, api.RecordProtection}, f.Kind):
		return fmt.Errorf("kind %q: want calls, changes or protection", f.Kind)
	case !slices.Contains([]string{"", "allow", "alert", "deny"}, f.Verdict):
		return fmt.Errorf("verdict %q: want allow, alert or deny", f.Verdict)
	case !slices.Contains([]string{"", "ingress", "egress"}, f.Direction):
		return fmt.Errorf("direction %q: want ingress or egress", f.Direction)
	case f.Address != "" && !f.block.IsValid():
		return fmt.Errorf("address %q: want an IP address or a CIDR block", f.Address)
	case f.Limit < 0:
		return fmt.Errorf("limit %d: want 0 or more", f.Limit)
	case f.Until.Before(f.Since):
		return fmt.Errorf("the period ends at %s, before its start at %s", FormatTime(f.Until), FormatTime(f.Since))
	}
	return nil
}

// require adds the condition that a row contains one of some strings.
func (f *Filter) require(texts ...string) {
	var list [][]byte
	for _, text := range texts {
		if quoted, _ := json.Marshal(text); text != "" { // a string always encodes
			list = append(list, quoted[1:len(quoted)-1])
		}
	}
	if len(list) > 0 {
		f.needles = append(f.needles, list)
	}
}

// MayMatch is false if some JSON certainly has no matching row.
func (f *Filter) MayMatch(text []byte) bool {
	for _, list := range f.needles {
		if !slices.ContainsFunc(list, func(needle []byte) bool { return bytes.Contains(text, needle) }) {
			return false
		}
	}
	return true
}

// Overlaps reports whether a period has a time in common with that of the query.
func (f *Filter) Overlaps(first, last time.Time) bool {
	return !last.Before(f.Since) && !first.After(f.Until)
}

// Call reports whether a row of calls matches.
func (f *Filter) Call(c *api.Flow) bool {
	matches := func(want, got string) bool { return want == "" || strings.EqualFold(want, got) }
	return f.Overlaps(c.Time, cmp.Or(c.Last, c.Time)) &&
		f.involves(c.Client, c.Server, c.Backend) &&
		matches(f.Verdict, c.Verdict) && matches(f.Direction, c.Direction) && matches(f.Protocol, c.Protocol) &&
		(f.Port == 0 || f.Port == c.Port || f.Port == c.BackendPort) &&
		(f.Address == "" || f.contains(c.ClientIP) || f.contains(c.ServerIP)) &&
		(f.Policy == "" || f.namesPolicy(c.Policies))
}

func (f *Filter) involves(services ...string) bool {
	named := func(s string) bool {
		return f.Service == "" || slices.Contains(f.services, s) || f.isMember != nil && f.isMember(s)
	}
	inside := func(s string) bool { return f.Namespace == "" || strings.HasPrefix(s, f.Namespace+"/") }
	return slices.ContainsFunc(services, named) && slices.ContainsFunc(services, inside)
}

func (f *Filter) contains(address string) bool {
	a, err := netip.ParseAddr(address)
	return err == nil && f.block.Contains(a)
}

func (f *Filter) namesPolicy(list string) bool {
	for name := range strings.SplitSeq(list, ",") {
		if name == f.Policy || strings.HasSuffix(name, "/"+f.Policy) {
			return true
		}
	}
	return false
}

// Period reports whether a period of protection matches.
func (f *Filter) Period(p *api.ProtectionPeriod) bool {
	return f.Overlaps(p.Time, p.Last) && f.involves(p.Service)
}

// Change reports whether a change matches, and removes its texts unless the query asks for them.
func (f *Filter) Change(c *api.RecordedChange) bool {
	if !f.Overlaps(c.Time, c.Time) {
		return false
	}
	for _, e := range c.Edits {
		f.text += len(e.Before) + len(e.After)
	}
	if !f.Texts || f.text > maxPageText {
		c.Edits = WithoutTexts(c.Edits)
	}
	return true
}

// WithoutTexts returns a copy of edits without the texts of policies.
func WithoutTexts(edits []api.RecordedEdit) []api.RecordedEdit {
	edits = slices.Clone(edits)
	for i := range edits {
		if e := &edits[i]; e.What != "" {
			e.Before, e.After, e.Partial = "", "", true
		}
	}
	return edits
}

// Gap reports whether a gap may hide rows that the selected services would have reported.
func (f *Filter) Gap(g *api.Gap) bool {
	return f.Overlaps(g.Time, g.Last) && (g.Affects == "" || g.Affects == f.Kind) && (g.Service == "" || f.involves(g.Service))
}
