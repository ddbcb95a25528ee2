package story

import (
	"encoding/json"
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var update = flag.Bool("update", false, "write the generated part of docs/guides/upgrade.md")

func TestCorrectionsReference(t *testing.T) {
	const command = "go test ./test/story -run TestCorrectionsReference -update"
	manual.Generated(t, "../../docs/guides/upgrade.md", command, tableOfCorrections(), *update)
}

func TestBuildsLackLaterCorrections(t *testing.T) {
	for _, c := range []struct {
		name  string
		build buildInfo
		lacks bool // those of v0.8.0
	}{
		{"an earlier release", buildInfo{Version: "v0.7.0"}, true},
		{"no version", buildInfo{}, true},
		{"a commit before the release", buildInfo{"v0.8.0-0.20270102000000-0123456789ab", "0123456789abcdef"}, true},
		{"the release, from its commit", buildInfo{"v0.8.0-0.20270103001747-e50208ca8de6", "e50208ca8de6a1cf"}, false},
		{"the release, from an archive", buildInfo{Version: "v0.8.0"}, false},
		{"a commit after its tag", buildInfo{"v0.8.1-0.20270104000000-0123456789ab", "0123456789abcdef"}, false},
		{"a later release", buildInfo{Version: "v0.10.0"}, false},
	} {
		got := find(correctionsAfter(c.build), func(x *correction) bool { return x.since == "v0.8.0" }) != nil
		if got != c.lacks {
			t.Errorf("%s: got %t, want %t", c.name, got, c.lacks)
		}
	}
}

// A build of PREVIOUS that counted as an earlier commit would get the corrections of its own release as excuses.
func TestPreviousReleaseIsKnown(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	previous := regexp.MustCompile(`(?m)^PREVIOUS +\?= (\S+)$`).FindSubmatch(makefile)
	if previous == nil {
		t.Fatal("the Makefile does not set PREVIOUS")
	}
	if name := string(previous[1]); !strings.HasPrefix(name, "v") && untagged[name] == "" {
		t.Errorf("PREVIOUS is the commit %s; add it to untagged in release_names.go", name)
	}
}

// A matcher that accepts more than its correction hides faults.
func TestCorrectionsExplainNoPlantedFault(t *testing.T) {
	const narrowing = `{"steps":[{"action":"narrow","services":["shop/db"],"policies":"kind: NetworkPolicy"}]}`
	allowed, denied := verdict{egress: yes, ingress: yes, passes: yes}, verdict{egress: no, ingress: yes, passes: no}
	faults := map[string]difference{
		"an error":        {subject: ofExitCode, want: 0, got: exitError},
		"a refusal":       {subject: ofExitCode, want: 0, got: exitRefused},
		"an opening":      {subject: ofVerdict, about: "shop/web shop/db 5432", want: denied, got: allowed},
		"an outage":       {subject: ofVerdict, about: "shop/web shop/db 5432", want: allowed, got: denied},
		"lost packets":    {subject: ofPackets, about: "shop/web shop/db 5432", want: true, got: false},
		"a lower mode":    {subject: ofMode, about: "shop/db", want: "enforce", got: "learn"},
		"a missing field": {subject: ".steps[].services", want: []any{"shop/db"}},
		"a hidden lookup": {subject: ".denials[]", want: object{"client": "shop/web", "server": "pay.example", "protocol": "lookup", "state": "denied"}},
		"another loss":    {subject: ".effect.changes[]", got: object{"direction": "egress", "peer": "shop/db", "loses": "TCP/5432"}},
	}

	for _, line := range []string{"", "deny shop/web dns UDP/53", "protect -n shop", "policy apply -f policies", "alerts", "undo"} {
		var typed typedCommand // an event has no command
		if line != "" {
			typed = inKubernetes(line, 0, narrowing, "enforce").commands[0]
			must(json.Unmarshal([]byte(narrowing), typed.command))
		}
		for name, d := range faults {
			d.step, d.previous, d.current = line, typed, typed
			if c := find(corrections, func(c *correction) bool { return c.explains != nil && c.explains(d) }); c != nil {
				t.Errorf("%q: %s counts as the correction %q", line, name, c.result)
			}
		}
	}
}

// These differences resemble a correction, and only one of each pair is that correction.
func TestCorrectionsTellNearMisses(t *testing.T) {
	typed := func(line, stdout string) typedCommand {
		c := inKubernetes(line, exitNotYet, stdout, "alert").commands[0]
		must(json.Unmarshal([]byte(stdout), c.command))
		return c
	}
	withoutBlockers := func(next, steps string) difference {
		const tries = `{"action":"alert","services":["shop/api"]}`
		return difference{
			subject: ".services[].blockers", want: []any{object{"risk": "breaks"}},
			previous: typed("protect -n shop", `{"services":[{"name":"shop/db","blockers":[{"risk":"breaks"}]}]}`),
			current:  typed("protect -n shop", `{"services":[{"name":"shop/db","next":"`+next+`"}],"steps":[`+tries+steps+`]}`),
		}
	}
	warning := func(text string) difference {
		status := typed("status", "{}")
		return difference{subject: ".warningDetails[]", got: object{"text": text}, previous: status, current: status}
	}
	withoutDenial := func(acknowledged call) difference {
		protect := typed("protect -n shop", "{}")
		denial := object{"client": "shop/web", "server": "shop/db", "port": 5432.0, "state": "denied"}
		a := decodeAs[listedAlert](object{"kind": "denied", "client": object{"service": acknowledged.client}, "details": object{
			"acked": "2027-01-02T03:04:05Z", "edges": []object{{"server": acknowledged.server, "port": acknowledged.port}},
		}})
		return difference{subject: ".denials[]", want: denial, currentAlerts: []listedAlert{a}, previous: protect, current: protect}
	}
	withClient := func(former string) difference {
		quarantine := typed("quarantine shop/db --yes", `{"clients":["`+former+`"]}`)
		return difference{subject: ".clients[]", got: "shop/web", previous: quarantine, current: quarantine}
	}
	withoutRename := func(listed string) difference {
		show := typed("alerts show abc123", "{}")
		a := decodeAs[listedAlert](object{"kind": "unprotected", "id": "def456", "client": object{"service": listed}})
		omitted := object{"kind": "unprotected", "id": "abc123", "client": object{"service": "shop/new"}}
		return difference{subject: "[]", want: omitted, currentAlerts: []listedAlert{a}, previous: show, current: show}
	}
	allowedAddress := func(notes string) difference {
		const line = "explain shop/api 198.51.100.130 443"
		previous, current := typed(line, `{"server":"198.51.100.130"}`), typed(line, `{"server":"198.51.100.130","notes":[`+notes+`]}`)
		return difference{subject: ofExitCode, want: exitRefused, got: 0, previous: previous, current: current}
	}

	for _, c := range []struct {
		name     string
		d        difference
		isListed bool
	}{
		{"the service waits for the next run", withoutBlockers("enforce", ""), true},
		{"the service is enforced", withoutBlockers("enforce", `,{"action":"enforce","services":["shop/db"]}`), false},
		{"the service counts as done", withoutBlockers("", ""), false},
		{"the warning about a rename", warning("to carry the policies over, run a command"), true},
		{"another warning", warning("the disk is full"), false},
		{"the rename has its own ID", withoutRename("shop/new"), true},
		{"the rename has no alert", withoutRename("shop/db"), false},
		{"the quarantine hid its clients", withClient("shop/db"), true},
		{"the quarantine had other clients", withClient("shop/api"), false},
		{"the address has a name", allowedAddress(`"shop/api knows 198.51.100.130 as api.pay.example"`), true},
		{"the address has no name", allowedAddress(""), false},
		{"the call is acknowledged", withoutDenial(call{"shop/web", "shop/db", 5432}), true},
		{"another port is acknowledged", withoutDenial(call{"shop/web", "shop/db", 8080}), false},
		{"another client is acknowledged", withoutDenial(call{"shop/api", "shop/db", 5432}), false},
	} {
		cause := find(corrections, func(x *correction) bool { return x.explains != nil && x.explains(c.d) })
		if (cause != nil) != c.isListed {
			t.Errorf("%s: explained by %+v, want a correction: %t", c.name, cause, c.isListed)
		}
	}
}

func TestCorrectionOfCausesNeedsAQuarantine(t *testing.T) {
	const call = `"server":"shop/db","protocol":"TCP","port":80`
	shown := func(client, details string) []outcome {
		stdout := `[{"kind":"denied","client":{"service":"` + client + `"},"details":{` + details + `}}]`
		o := inKubernetes("alerts show abc123", 0, stdout, "enforce")
		must(json.Unmarshal([]byte(stdout), &o.alerts))
		return []outcome{o}
	}
	outage := shown("shop/web", `"cause":"change 3 on n1","edges":[{`+call+`,"until":"change 3 on n1 (to undo: bulkhead undo 3)"}]`)

	for edges, isListed := range map[string]bool{
		`{` + call + `,"quarantined":true}`:                                true,
		`{` + call + `,"alsoQuarantined":true}`:                            true,
		`{` + call + `}`:                                                   false,
		`{` + call + `},{"server":"shop/api","quarantined":true}`:          false,
		`{` + call + `,"quarantined":true},{"server":"shop/api","port":1}`: false,
	} {
		got := compare(outage, shown("shop/web", `"edges":[`+edges+`]`), corrections).unlisted
		if (len(got) == 0) != isListed {
			t.Errorf("%s: got the unlisted differences %v, want none: %t", edges, got, isListed)
		}
	}
}
