package story

import (
	"slices"
	"testing"
)

func TestCompareJSON(t *testing.T) {
	for _, c := range []struct {
		name, previous, current string
		want                    []string
	}{
		{"a new key", `{"a":1}`, `{"a":1,"b":2}`, nil},
		{"another order", `[{"n":"a","p":1},{"n":"b","p":2}]`, `[{"n":"b","p":2},{"n":"a","p":1}]`, nil},
		{"another time", `{"until":"2027-01-02T03:04:05Z"}`, `{"until":"2027-01-02T03:04:06.5Z"}`, nil},
		{"another number in Kubernetes", `{"number":1798948985867}`, `{"number":1798948989191}`, nil},
		{"another alert", `[{"id":"92m38d"}]`, `[{"id":"1p824w"}]`, nil},
		{"other sentences", `{"notes":["db has no policy yet"]}`, `{"notes":["no policy selects db","web is open"]}`, nil},
		{"a command with another flag", `{"next":"bulkhead protect"}`, `{"next":"bulkhead protect -n shop"}`, nil},
		{"a new key of a policy in JSON", `{"yaml":"{\"apiVersion\":\"v1\"}"}`, `{"yaml":"{\"apiVersion\":\"v1\",\"a\":1}"}`, nil},
		{"another layout of YAML", `{"yaml":"apiVersion: v1\nspec: {a: 1}"}`, `{"yaml":"# note\napiVersion: v1\nspec:\n  a: 1"}`, nil},
		{"other counts of a shadow", `{"shadow":{"passed":3}}`, `{"shadow":{"passed":0}}`, nil},
		{"JSON instead of text", `Done.`, `{"done":true}`, nil},

		{"a lost key", `{"a":{"b":1}}`, `{"a":{}}`, []string{".a.b"}},
		{"a lost time", `[{"until":"2027-01-02T03:04:05Z"}]`, `[{}]`, []string{"[].until"}},
		{"another type", `{"port":80}`, `{"port":"80"}`, []string{".port"}},
		{"another count", `{"created":1}`, `{"created":2}`, []string{".created"}},
		{"another boolean", `{"done":true}`, `{"done":false}`, []string{".done"}},
		{"another enumeration value", `[{"cause":"kubernetes"}]`, `[{"cause":"undo of 5"}]`, []string{"[].cause"}},
		{"another reason of one word", `{"reason":"removed"}`, `{"reason":"down"}`, []string{".reason"}},
		{"an emptied list", `{"expiring":["web is in quarantine until noon"]}`, `{"expiring":[]}`, []string{".expiring[]"}},
		{"an emptied sentence", `{"reason":"db has no policy"}`, `{"reason":""}`, []string{".reason"}},
		{"a lost element", `["shop/db","shop/web"]`, `["shop/web"]`, []string{"[]"}},
		{"a new element", `[{"n":"a"}]`, `[{"n":"b"},{"n":"a"}]`, []string{"[]"}},
		{"another command", `{"next":"bulkhead protect"}`, `{"next":"bulkhead status"}`, []string{".next"}},
		{"another policy in JSON", `{"yaml":"{\"apiVersion\":\"v1\"}"}`, `{"yaml":"{\"apiVersion\":\"v2\"}"}`, []string{".yaml[].apiVersion"}},
		{"another policy", `{"yaml":"apiVersion: v1\nspec: {a: 1}"}`, `{"yaml":"apiVersion: v1\nspec: {a: 2}"}`, []string{".yaml[].spec.a"}},
		{"the first rule of a policy", `{"spec":{}}`, `{"spec":{"egress":[{}]}}`, []string{".spec.egress[]"}},
		{"objects instead of sentences", `{"notes":["db has no policy yet"]}`, `{"notes":[{"text":"db has no policy"}]}`, []string{".notes[]"}},
		{"another type of a count", `{"count":2}`, `{"count":"2"}`, []string{".count"}},
		{"fewer passed tests", `[{"file":"a","passed":3,"failed":[]}]`, `[{"file":"a","passed":0,"failed":[]}]`, []string{"[].passed"}},
		{"a failed probe", `{"passed":true}`, `{"passed":false}`, []string{".passed"}},
		{"text instead of JSON", `{"done":true}`, `Done.`, []string{""}},
	} {
		got := namesOf(compareJSON(c.previous, c.current), func(v changedValue) string { return v.path })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got differences at %q, want %q", c.name, got, c.want)
		}
	}
}
