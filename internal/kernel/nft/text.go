package nft

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// String prints the table as nft does.
func (t *Table) String() string {
	var b strings.Builder
	t.Print(&b)
	return b.String()
}

func (t *Table) Print(b *strings.Builder) {
	fmt.Fprintf(b, "table %s %s {\n", t.Family, t.Name)
	first := true
	sep := func() { // writes a blank line between objects
		if !first {
			b.WriteByte('\n')
		}
		first = false
	}
	for _, name := range t.Counters {
		sep()
		fmt.Fprintf(b, "\tcounter %s {\n\t}\n", name)
	}
	for _, s := range t.Sets {
		sep()
		s.print(b)
	}
	for _, c := range t.Chains {
		sep()
		c.print(b)
	}
	b.WriteString("}\n")
}

func (s *Set) print(b *strings.Builder) {
	if s.Value != 0 {
		fmt.Fprintf(b, "\tmap %s {\n\t\ttype %s : %s\n", s.Name, s.Key, Key{s.Value})
	} else {
		fmt.Fprintf(b, "\tset %s {\n\t\ttype %s\n", s.Name, s.Key)
	}
	if s.Size > 0 {
		fmt.Fprintf(b, "\t\tsize %d\n", s.Size)
	}
	if f := s.flagNames(); len(f) > 0 {
		fmt.Fprintf(b, "\t\tflags %s\n", strings.Join(f, ","))
	}
	if s.Counted {
		b.WriteString("\t\tcounter\n")
	}
	if s.Timeout > 0 {
		fmt.Fprintf(b, "\t\ttimeout %s\n", SpanText(s.Timeout))
	}
	if s.Comment != "" {
		fmt.Fprintf(b, "\t\tcomment %q\n", s.Comment)
	}
	elements := s.Elements()
	for i, e := range elements {
		if i == 0 {
			b.WriteString("\t\telements = { ")
		} else {
			b.WriteString(",\n\t\t\t     ")
		}
		if s.Value != 0 { // End is the value, and not the end of a range
			b.WriteString(s.Key.Text(Element{Key: e.Key}) + " : " + Key{s.Value}.Text(Element{Key: e.End}))
		} else {
			b.WriteString(s.Key.Text(e))
		}
	}
	if len(elements) > 0 {
		b.WriteString(" }\n")
	}
	b.WriteString("\t}\n")
}

func (s *Set) flagNames() []string {
	var f []string
	if s.Interval {
		f = append(f, "interval")
	}
	if s.Dynamic {
		f = append(f, "dynamic")
	}
	if s.Timeout > 0 && len(f) > 0 { // nft omits this flag if it is the only one
		f = append(f, "timeout")
	}
	return f
}

func (c *Chain) print(b *strings.Builder) {
	fmt.Fprintf(b, "\tchain %s {\n", c.Name)
	if c.Hook != nil {
		fmt.Fprintf(b, "\t\t%s\n", c.Hook)
	}
	for _, r := range c.Rules {
		b.WriteString("\t\t" + r.Text)
		if r.Comment != "" {
			fmt.Fprintf(b, " comment %q", r.Comment)
		}
		b.WriteByte('\n')
	}
	b.WriteString("\t}\n")
}

// The names of the hooks in the inet and bridge families, and in the netdev family.
var (
	hookNames = map[uint32]string{
		HookPrerouting:  "prerouting",
		HookInput:       "input",
		HookForward:     "forward",
		HookOutput:      "output",
		HookPostrouting: "postrouting",
	}
	netdevHookNames = map[uint32]string{HookIngress: "ingress", HookEgress: "egress"}
)

// String prints the hook as nft does.
func (h *Hook) String() string {
	hook := hookNames[h.Number]
	if h.Device != "" {
		hook = fmt.Sprintf("%s device %q", netdevHookNames[h.Number], h.Device)
	}
	policy := "accept"
	if h.Drop {
		policy = "drop"
	}
	return fmt.Sprintf("type %s hook %s priority %s; policy %s;", h.chainType(), hook, priorityText(h.Priority), policy)
}

// priorityText prints a priority as nft does: relative to the name "filter" if it is within 10 of it.
func priorityText(priority int32) string {
	switch {
	case priority < -10 || priority > 10:
		return strconv.Itoa(int(priority))
	case priority < 0:
		return fmt.Sprintf("filter - %d", -priority)
	case priority > 0:
		return fmt.Sprintf("filter + %d", priority)
	}
	return "filter"
}

// SpanText prints a duration as nft does: 3m, 1d, 1m30s.
func SpanText(d time.Duration) string {
	var b strings.Builder
	units := []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}}
	for _, u := range units {
		if n := d / u.size; n > 0 {
			fmt.Fprintf(&b, "%d%s", n, u.name)
			d -= n * u.size
		}
	}
	return b.String()
}

func SortElements(e []Element) { slices.SortFunc(e, Element.Compare) }
