package story

import (
	"fmt"
	"maps"
	"testing"
)

// newShopPlayer returns a player without machines, for the laws that only compare matrices.
func newShopPlayer(platform string) *player {
	s := story{platform: platform, steps: []string{"deploy shop/web", "deploy shop/api", "deploy shop/db tier=data"}}
	p := &player{memory: newMemory(), counts: counts{}}
	p.platform, p.services, p.zone = platforms[platform], s.application().services, &zone{family: ipv4}
	return p
}

// brokenCheck returns the name of the check that fails, or "".
func brokenCheck(p *player, check func(*checker)) (name string) {
	defer func() {
		if cause := recover(); cause != nil {
			name = cause.(*failure).check
		}
	}()
	p.checkLaw(1, check)
	return ""
}

var (
	webToAPI     = call{"shop/web", "shop/api", webPort}
	webToDB      = call{"shop/web", "shop/db", dataPort}
	apiToDB      = call{"shop/api", "shop/db", dataPort}
	strangerToDB = call{ipv4.stranger, "shop/db", webPort}
	webToName    = call{"shop/web", outsideNames[0], outsidePort}

	passing  = verdict{egress: yes, ingress: yes, passes: yes}
	blocking = verdict{egress: no, ingress: no, passes: no}
	alerting = verdict{egress: no, ingress: no, passes: yes}
	cutOff   = verdict{egress: yes, ingress: yes, passes: no}
)

// shopMatrix returns the matrix of an enforced shop, with some differences.
func shopMatrix(verdicts map[call]verdict, modes map[string]string) matrix {
	m := matrix{
		verdicts: map[call]verdict{
			webToAPI: passing, apiToDB: passing, webToDB: blocking, strangerToDB: blocking, webToName: blocking, webToName.lookup(): blocking,
		},
		modes: map[string]string{"shop/web": "enforce", "shop/api": "enforce", "shop/db": "enforce"},
	}
	maps.Copy(m.verdicts, verdicts)
	maps.Copy(m.modes, modes)
	return m
}

func advised(calls ...call) (out []advisedCall) {
	for _, x := range calls {
		out = append(out, advisedCall{Client: x.client, Server: x.server, Protocol: x.protocol(), Port: x.port})
	}
	return out
}

func TestAdviceIsJudgedByItsEffect(t *testing.T) {
	type verdicts = map[call]verdict
	db := []string{"shop/db"}
	allow := advice{Purpose: "allow", Calls: advised(webToDB)}
	allowName := advice{Purpose: "allow", Calls: advised(webToName)}
	allowLookup := advice{Purpose: "allow", Calls: advised(webToName.lookup())}
	deny := advice{Purpose: "deny", Calls: advised(apiToDB)}
	protect := advice{Purpose: "protect", Services: db}
	restrict := advice{Purpose: "restrict", Services: []string{"shop/api", "shop/db"}}
	enforce := advice{Purpose: "enforce", Command: "bulkhead mode shop/db enforce", Services: db}
	open := advice{Purpose: "open", Command: "bulkhead mode shop/db alert", Services: db}
	quarantine := advice{Purpose: "quarantine", Services: db}
	release := advice{Purpose: "release", Services: db}
	restart := advice{Purpose: "restart", Services: db}

	same := shopMatrix(nil, nil)
	with := func(v verdicts) matrix { return shopMatrix(v, nil) }
	dbInAlert := shopMatrix(verdicts{strangerToDB: alerting}, map[string]string{"shop/db": "alert"})
	apiInAlert := shopMatrix(nil, map[string]string{"shop/api": "alert"})

	for _, c := range []struct {
		name          string
		advice        advice
		before, after matrix
		want          string
	}{
		{"nothing changes", advice{Purpose: "inspect"}, same, same, ""},
		{"a call opens", advice{Purpose: "inspect"}, same, with(verdicts{webToDB: passing}), "inspect-changes-other"},
		{"a call closes", advice{Purpose: "record"}, same, with(verdicts{apiToDB: blocking}), "record-changes-other"},
		{"a mode changes", advice{Purpose: "repair"}, same, apiInAlert, "repair-changes-mode"},

		{"its call opens", allow, same, with(verdicts{webToDB: passing}), ""},
		{"its call stays denied", allow, same, same, "allow-misses-call"},
		{"its packets stay blocked", allow, same, with(verdicts{webToDB: passing}).withResults(map[call]bool{webToDB: false}), "allow-misses-packets"},
		{"a stranger gets in too", allow, same, with(verdicts{webToDB: passing, strangerToDB: passing}), "allow-changes-other"},
		{"a stranger's packets get in", allow, same, with(verdicts{webToDB: passing}).withResults(map[call]bool{strangerToDB: true}), "allow-changes-other"},
		{"another call closes", allow, same, with(verdicts{webToDB: passing, apiToDB: blocking}), "allow-changes-other"},
		{"a name opens with its lookup", allowName, same, with(verdicts{webToName: passing, webToName.lookup(): passing}), ""},
		{"only a lookup opens", allowLookup, same, with(verdicts{webToName.lookup(): passing}), ""},

		{"its call closes", deny, same, with(verdicts{apiToDB: blocking}), ""},
		{"its call stays allowed", deny, same, same, "deny-misses-call"},
		{"another call closes too", deny, same, with(verdicts{apiToDB: blocking, webToAPI: blocking}), "deny-changes-other"},

		{"only a stranger is blocked", protect, dbInAlert, same, ""},
		{"a learned call is blocked", protect, dbInAlert, with(verdicts{apiToDB: blocking}), "protect-blocks-service"},
		{"another service is enforced", protect, apiInAlert, same, "protect-changes-mode"},

		{"a learned call is blocked", restrict, same, with(verdicts{apiToDB: blocking}), ""},
		{"a learned call returns", restrict, with(verdicts{apiToDB: blocking}), same, "restrict-opens"},
		{"an allowed call returns", restrict, with(verdicts{webToAPI: blocking}), same, ""},
		{"a new call opens", restrict, same, with(verdicts{webToDB: passing}), "restrict-opens"},
		{"another service is enforced", advice{Purpose: "restrict", Services: db}, apiInAlert, same, "restrict-changes-mode"},

		{"its service blocks", enforce, dbInAlert, same, ""},
		{"its mode stays", enforce, dbInAlert, dbInAlert, "enforce-misses-mode"},
		{"a call opens", enforce, dbInAlert, with(verdicts{webToDB: passing}), "enforce-reverses"},
		{"its service stops blocking", open, same, dbInAlert, ""},
		{"its mode stays", open, same, same, "open-misses-mode"},
		{"another service opens", open, same, apiInAlert, "open-changes-mode"},

		{"its service is cut off", quarantine, same, with(verdicts{apiToDB: cutOff}), ""},
		{"a call keeps passing", quarantine, same, same, "quarantine-misses-call"},
		{"another service is cut off", quarantine, same, with(verdicts{apiToDB: cutOff, webToAPI: cutOff}), "quarantine-changes-other"},
		{"its calls return", release, with(verdicts{apiToDB: cutOff}), same, ""},
		{"a call closes", release, same, with(verdicts{apiToDB: cutOff}), "release-reverses"},

		{"the shown call opens", advice{Purpose: "apply"}, same, with(verdicts{webToDB: passing}), ""},
		{"another call opens", advice{Purpose: "apply"}, same, with(verdicts{strangerToDB: passing}), "apply-changes-other"},

		{"all calls pass", restart, same, same, ""},
		{"packets are lost", restart, same, same.withResults(map[call]bool{apiToDB: false}), "restart-blocks-service"},
	} {
		t.Run(c.advice.Purpose+"/"+c.name, func(t *testing.T) {
			p, a := newShopPlayer("cni"), c.advice
			shown := effect{Changes: []permissionChange{{Service: "shop/db", Direction: "ingress", Peer: "shop/web", Gains: "TCP/5432"}}}
			a.source, a.learned = &command{output: output{Effect: &shown}}, map[call]bool{webToAPI: true, apiToDB: true}
			p.granted = map[call]bool{webToAPI: true}
			followed := &turn{before: c.before, after: c.after, command: parseCommand(argumentsOf(a.Command))}

			if got := brokenCheck(p, func(k *checker) { k.adviceIsTrue(followed, a) }); got != c.want {
				t.Errorf("got the broken check %q, want %q", got, c.want)
			}
			if got := p.counts[purposeCounter(a.Purpose)]; got != 1 {
				t.Errorf("got %d applications for the purpose, want 1", got)
			}
		})
	}
}

func TestAdviceToUndo(t *testing.T) {
	before, after := shopMatrix(nil, nil), shopMatrix(map[call]verdict{webToDB: passing}, nil)
	for _, c := range []struct {
		undone int
		result matrix
		want   string
	}{
		{1700000000007, before, ""},
		{7, before, "undo-other-change"},
		{1700000000007, after, "undo-restores"},
	} {
		p := newShopPlayer("kubernetes")
		made := &command{verb: "allow", output: output{Undo: "bulkhead undo 1700000000007"}}
		p.generations = []*turn{{before: before, after: after, command: made}}
		a := advice{Command: "bulkhead undo 7", Purpose: "undo", Change: 1700000000007, source: made}
		followed := &turn{before: after, after: c.result, command: &command{verb: "undo", output: output{Undone: c.undone}}}

		if got := brokenCheck(p, func(k *checker) { k.adviceIsTrue(followed, a) }); got != c.want {
			t.Errorf("change %d is undone: got the broken check %q, want %q", c.undone, got, c.want)
		}
	}
}

func TestResultsStateTheirAdvice(t *testing.T) {
	allowing := func(calls ...call) string {
		return fmt.Sprintf(`{"advice": [{"command": "bulkhead allow a1", "purpose": "allow", "calls": %s}]}`, toJSON(advised(calls...)))
	}
	for _, c := range []struct{ verb, result, want string }{
		{"protect", `{"next": "bulkhead protect -n shop"}`, "unstated"},
		{"protect", `{"next": "bulkhead protect -n shop", "advice": [{"command": "bulkhead protect -n ops", "purpose": "protect"}]}`, "unstated"},
		{"protect", `{"next": "bulkhead protect default/shop-db", "advice": [{"command": "bulkhead protect shop/db", "purpose": "protect"}]}`, ""},
		{"protect", `{"restarts": [{"command": "docker restart shop-db-1"}], "services": [{"next": "enforce"}]}`, ""},
		{"explain", `{"remedy": "bulkhead allow shop/web shop/db 5432"}`, ""},
		{"allow", `{"undo": "bulkhead undo 1700000000007", "advice": [{"command": "bulkhead undo 7", "purpose": "undo", "change": 1700000000007}]}`, ""},
		{"alerts", `[{"advice": "a sentence", "details": {"commands": ["bulkhead alerts show a1"]}}]`, "unstated"},

		{"status", `{"advice": [{"command": "bulkhead alerts", "purpose": "look"}]}`, "purpose"},
		{"status", `{"advice": [{"command": "bulkhead exposure SERVICE", "purpose": "inspect"}]}`, "placeholder"},
		{"protect", allowing(), "subject"},
		{"protect", allowing(strangerToDB), ""},
		{"protect", allowing(webToAPI, apiToDB), ""},
		{"protect", allowing(apiToDB, strangerToDB), "admits-blocked"},
	} {
		p := newShopPlayer("compose")
		p.observed, p.blocked = map[call]bool{webToAPI: true, apiToDB: true}, map[call]bool{strangerToDB: true}
		printed := &turn{after: shopMatrix(nil, nil), command: &command{verb: c.verb, stdout: c.result}}

		if got := brokenCheck(p, func(k *checker) { k.adviceHolds(printed) }); got != c.want {
			t.Errorf("%s prints %s: got the broken check %q, want %q", c.verb, c.result, got, c.want)
		}
	}
}
