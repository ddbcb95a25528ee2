package syncorder_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	early     = syncorder.Wave + ": '-1'"
	last      = syncorder.Options + ": 'Validate=false, PruneLast=true'"
	generated = early + ", " + last
	enforce   = "bulkhead.dev/workload-mode: enforce"
)

func native(name, annotations, spec string) string {
	return fmt.Sprintf("---\napiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop, annotations: {%s}}\nspec: {%s}\n",
		name, annotations, spec)
}

// db returns a policy that admits only some clients to the pods of db.
func db(name, annotations string, clients ...string) string {
	var rules []string
	for _, client := range clients {
		rules = append(rules, "{from: [{podSelector: {matchLabels: {app: "+client+"}}}], ports: [{port: 5432}]}")
	}
	return native(name, annotations, "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: ["+strings.Join(rules, ", ")+"]")
}

func wall(annotations string) string {
	return native("wall", annotations, "podSelector: {}, policyTypes: [Ingress]")
}

func set(t *testing.T, text string) *policy.Set {
	t.Helper()
	list, err := policy.Parse("test", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	s, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func summary(gaps []syncorder.Gap) string {
	var lines []string
	for _, g := range gaps {
		harm := map[bool]string{true: "opens"}[g.Opens] + map[bool]string{true: "cuts"}[g.Cuts]
		name := func(key string) string { return key[strings.LastIndex(key, "/")+1:] }
		lines = append(lines, fmt.Sprintf("%s %s until %s %v", name(g.Policy), harm, name(g.Until), g.Tools))
	}
	return strings.Join(lines, "; ")
}

func TestGaps(t *testing.T) {
	carrier := func(name string) string {
		return native(name, enforce, "podSelector: {matchLabels: {app: db}}, isolate: false")
	}
	lookups := func(name string) string {
		return native(name, "", "podSelector: {matchLabels: {app: db}}, isolate: false, lookups: {names: [a.example]}")
	}
	office := func(name string) string {
		return "---\napiVersion: bulkhead.dev/v1alpha1\nkind: AddressGroup\nmetadata: {name: " + name + "}\nspec: {cidrs: [192.0.2.0/24]}\n" +
			native("db", "", "podSelector: {matchLabels: {app: db}}, ingress: [{from: [{addressGroup: "+name+"}]}]")
	}
	for name, c := range map[string]struct{ before, after, want, remedy string }{
		"rename":                     {db("db", "", "web"), db("pg", "", "web"), "db opens until pg [Argo CD]", "PruneLast=true"},
		"rename in closed namespace": {wall("") + db("db", "", "web"), wall("") + db("pg", "", "web"), "db cuts until pg [Argo CD]", "PruneLast=true"},
		"rename of generated":        {db("db", generated, "web"), db("pg", generated, "web"), "", ""},
		"rename into earlier wave":   {db("db", "", "web"), db("pg", early, "web"), "", ""},
		"option only in the commit":  {db("db", "", "web"), db("pg", last, "web"), "db opens until pg [Argo CD]", "earlier commit"},
		"rename with a new rule":     {db("db", "", "web"), db("pg", "", "web", "job"), "db opens until pg [Argo CD]", ""},
		"rename of a mode":           {wall("") + carrier("a"), wall("") + carrier("b"), "a opens until b [Argo CD]", ""},
		"rename of lookups":          {lookups("a"), lookups("b"), "a opens until b [Argo CD]", ""},
		"rename of a group":          {office("a"), office("b"), "AddressGroup a cuts until db [Argo CD]; db cuts until AddressGroup b [Helm]", ""},
		"deletions exchange waves": {
			db("db", "", "web") + native("other", syncorder.Wave+": '-2'", "podSelector: {matchLabels: {app: other}}"),
			db("pg", early, "web"), "db opens until pg [Argo CD]", ""},

		"merge":                {db("a", "", "web") + db("b", "", "job"), db("a", "", "web", "job"), "b cuts until a [Argo CD]", ""},
		"merge of generated":   {db("a", generated, "web") + db("b", generated, "job"), db("a", generated, "web", "job"), "", ""},
		"split with new names": {db("db", generated, "web", "job"), db("a", generated, "web") + db("b", generated, "job"), "", ""},
		"split keeps first name": {
			db("a", generated, "web", "job"), db("a", generated, "web") + db("b", generated, "job"), "a cuts until b [Argo CD Flux Helm]", "new names"},
		"split keeps last name": {
			db("b", "", "web", "job"), db("b", "", "web") + db("a", early, "job"), "b cuts until a [Helm]", ""},

		"closing precedes an old file": {db("db", "", "web") + native("api", "", "podSelector: {matchLabels: {app: api}}, isolate: false"),
			db("db", "", "web") + wall(generated) + native("api", "", "podSelector: {matchLabels: {app: api}}, ingress: [{}]"),
			"wall cuts until api [Argo CD]", `sync-wave: "-2"`},
		"first commit":      {carrier("a"), carrier("a") + wall("") + db("db", "", "web"), "", ""},
		"unrelated changes": {db("db", "", "web"), native("api", "", "podSelector: {matchLabels: {app: api}}"), "", ""},
	} {
		gaps := syncorder.Gaps(identity.NewIndex("").View(), set(t, c.before), set(t, c.after))
		if got := summary(gaps); got != c.want || got != "" && !strings.Contains(gaps[0].Reason, c.remedy) {
			t.Errorf("%s: got %q with %+v, want %q with %q", name, got, gaps, c.want, c.remedy)
		}
	}
}

func TestGapsOfFiles(t *testing.T) {
	for name, c := range map[string]struct{ before, files, want string }{
		"rename":             {db("db", "", "web"), db("pg", "", "web"), "db opens until pg [Argo CD]"},
		"split":              {wall("") + db("db", "", "web", "job"), db("a", "", "web") + db("b", "", "job"), "db cuts until b [Argo CD]"},
		"addition":           {db("db", "", "web"), db("more", "", "job"), ""},
		"a live rule's copy": {wall("") + db("live", "bulkhead.dev/separate: 'true'", "web"), db("db", "", "web"), ""},
	} {
		gaps, err := syncorder.GapsOfFiles(identity.NewIndex("").View(), set(t, c.before), set(t, c.files))
		if got := summary(gaps); err != nil || got != c.want || got != "" && !gaps[0].Assumed {
			t.Errorf("%s: got %+v and %v, want %q", name, gaps, err, c.want)
		}
	}
}
