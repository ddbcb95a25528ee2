package kerneltest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// spelledByVersion matches the conditions that releases of nft print differently, although each reads all those forms.
var spelledByVersion = regexp.MustCompile(strings.Join([]string{
	`tcp flags (!= )?[\w,]+ / [\w,]+`,
	`(ip frag-off|@(ll|nh|th),\d+,\d+) & \w+ [!=]= \w+`,
	`icmp(v6)? code [a-z-]+`,
	`icmpv6 type \S+ @th,64,128 (0x\w+|@(?P<set>\w+))`,
}, "|"))

// Respell returns the text of a table as the installed nft prints it, for a comparison with "nft list".
//
// nft cannot load the whole text, because rules look up raw bytes in typed sets. So it gets only the conditions whose
// spelling depends on its release, each as a rule of its own.
func Respell(t testing.TB, table string) string {
	t.Helper()
	var conditions []string
	var script strings.Builder
	script.WriteString("add table netdev spelling\nadd chain netdev spelling c\n")
	for _, m := range spelledByVersion.FindAllStringSubmatch(table, -1) {
		if slices.Contains(conditions, m[0]) {
			continue
		}
		conditions = append(conditions, m[0])
		if set := m[spelledByVersion.SubexpIndex("set")]; set != "" {
			fmt.Fprintf(&script, "add set netdev spelling %s { typeof @th,64,128; }\n", set)
		}
		fmt.Fprintf(&script, "add rule netdev spelling c %s accept\n", m[0])
	}

	path := Namespace(t)
	Load(t, path, script.String())
	var printed []string
	for line := range strings.Lines(In(t, path, "nft", "list", "chain", "netdev", "spelling", "c")) {
		if condition, isRule := strings.CutSuffix(strings.TrimSpace(line), " accept"); isRule {
			printed = append(printed, condition)
		}
	}
	if len(printed) != len(conditions) {
		t.Fatalf("nft lists the rules %q, want one for each of %q", printed, conditions)
	}
	return spelledByVersion.ReplaceAllStringFunc(table, func(c string) string { return printed[slices.Index(conditions, c)] })
}
