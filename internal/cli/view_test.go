package cli

import (
	"strings"
	"testing"
)

func TestRender(t *testing.T) {
	type result struct {
		Message string `json:"message"`
		Secret  string `json:"-"`
	}
	printResult := func(v View, r result) {
		v.Line("message: %s%s", r.Message, r.Secret)
		v.Detail().Line("a detail")
		v.Omitted("  ", 1)
	}
	const message = "see bulkhead status on the node in default/x"

	for _, c := range []struct {
		name, output string
		brief        bool
		want         string
	}{
		{"brief", "table", true, "message: " + message + `\x1b` + "\n  and 1 more; --details lists them\n"},
		{"details", "table", false, "message: " + message + `\x1b` + "\na detail\n"},
		{"JSON", "json", true, "{\n  \"message\": \"" + message + "\\u001b\"\n}\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			env := NewEnv(nil, &out, &out)
			env.Output = c.output
			env.brief = c.brief
			env.commands = map[string]string{"status": "kubectl bulkhead status"}

			err := Render(env, result{Message: message + "\x1b", Secret: "not in the JSON"}, printResult)
			if err != nil || out.String() != c.want {
				t.Errorf("got %q, %v; want %q", &out, err, c.want)
			}
		})
	}
}
