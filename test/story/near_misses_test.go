package story

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"time"
)

// second returns a time within the minute of the alerts of [alertOf].
func second(n int) time.Time { return time.Date(2027, 1, 2, 3, 4, n, 0, time.UTC) }

func withDetail(alert object, key string, value any) object {
	alert["details"].(object)[key] = value
	return alert
}

// printing returns a play of one command, which ends at second 30 and after which the daemon has some alerts.
func printing(line, stdout string, alerts ...object) []outcome {
	o := inKubernetes(line, 0, stdout, "enforce")
	o.commands[0].ended, o.alerts = second(30), decodeAs[[]listedAlert](alerts)
	return []outcome{o}
}

func listing(alerts ...object) []outcome {
	return printing("alerts", string(toJSON(append([]object{}, alerts...))), alerts...)
}

// A playPair has the same story in two releases.
type playPair struct {
	name              string
	previous, current []outcome
	agree             bool
}

func checkPairs(t *testing.T, pairs []playPair) {
	t.Helper()
	for _, c := range pairs {
		if got := compare(c.previous, c.current, corrections).unlisted; (len(got) == 0) != c.agree {
			t.Errorf("%s: got the unlisted differences %q, want none: %t", c.name, namesOf(got, difference.place), c.agree)
		}
	}
}

func TestOnlyTimedIDsMayDiffer(t *testing.T) {
	of := func(id, cause string) object { return alertOf(id, cause, "db-1", "db") }
	inIncident := func(id, cause string) []outcome { return listing(withDetail(of("attack", cause), "clientID", id)) }
	episode := func(id string) []outcome { return listing(withDetail(of(id, ""), "episode", "db:TCP/80")) }
	ofTeam := func(id, cause string) []outcome {
		return printing("alerts", string(toJSON([]object{of(id, "")})), of(id, cause))
	}
	withIDOf := func(other object) []outcome {
		return printing("alerts", string(toJSON([]object{of("xyz789", "")})), other)
	}
	teamOutage := ofTeam("abc123", "change")

	checkPairs(t, []playPair{
		{"the ID of an outage of other calls", teamOutage, withIDOf(alertOf("xyz789", "change", "api-1", "api")), false},
		{"the ID of another client's outage", teamOutage, withIDOf(withValue(of("xyz789", "change"), "client", object{"service": "ops/mon"})), false},
		{"the ID of another kind", teamOutage, withIDOf(withValue(of("xyz789", "change"), "kind", "new-edge")), false},
		{"the ID of an episode", teamOutage, withIDOf(withDetail(of("xyz789", ""), "episode", "db:TCP/80")), false},
		{"a team's outage", ofTeam("abc123", "change"), ofTeam("xyz789", "change"), true},
		{"a team's denial", ofTeam("abc123", ""), ofTeam("xyz789", ""), false},
		{"an outage", listing(of("abc123", "change")), listing(of("xyz789", "change")), true},
		{"an episode", episode("abc123"), episode("xyz789"), true},
		{"an outage in an incident", inIncident("abc123", "change"), inIncident("xyz789", "change"), true},
		{"a denial", listing(of("abc123", "")), listing(of("xyz789", "")), false},
		{"a denial in an incident", inIncident("abc123", ""), inIncident("xyz789", ""), false},
	})
}

func TestAStandInIsADifference(t *testing.T) {
	decide := func(id, cause string, calls ...string) []outcome {
		play := printing("allow "+id, "{}", alertOf(id, cause, "db-1", calls...))
		play[0].step = "decide-alert allow"
		return play
	}
	outage, denial := decide("outage", "change", "db"), decide("first1", "", "db")

	checkPairs(t, []playPair{
		{"an outage with another time", outage, decide("other1", "change", "db"), true},
		{"an outage in quarantine", outage, decide("first1", "", "db quarantined"), true},
		{"an outage without its cause", outage, denial, false},
		{"a denial with a cause", denial, outage, false},
	})

	for _, c := range []struct {
		name       string
		own, other []outcome
		want       string
	}{
		{"an outage without its cause", outage, denial, "first1"},
		{"a denial with a cause", denial, outage, "outage"},
		{"other calls", outage, decide("first1", "", "api"), "outage"},
		{"an ID that is stable", denial, decide("other1", "", "db"), "first1"},
	} {
		if got := standInID(c.own[0].alerts[0].ID, c.own[0].alerts, c.other[0].alerts); got != c.want {
			t.Errorf("%s: got the stand-in %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAnotherFirstCallExcusesNoLostValue(t *testing.T) {
	of := func(pod, key string, value any) []outcome {
		a := withValue(alertOf("abc123", "", pod, "db", "api"), "severity", "high")
		a["server"].(object)["ip"] = "10.0.0." + pod
		if key == "ip" {
			delete(a["server"].(object), key)
		} else {
			a[key] = value
		}
		return listing(a)
	}
	previous := of("db-1", "count", 2)

	checkPairs(t, []playPair{
		{"another count", previous, of("api-1", "count", 3), true},
		{"no count", previous, of("api-1", "count", 0), false},
		{"no address", of("db-1", "severity", "high"), of("api-1", "ip", nil), false},
		{"another severity", of("db-1", "severity", "high"), of("api-1", "severity", "low"), false},
	})
}

func TestCorrectionsOfEmptyLists(t *testing.T) {
	const warning = `"if your network plugin also enforces NetworkPolicies, do not narrow them"`
	risks := func(list string) []outcome { return printing("protect", `{"steps":[{"risks":`+list+`}]}`) }
	permissions := func(list string) []outcome { return printing("exposure", `{"services":[{"permissions":`+list+`}]}`) }

	checkPairs(t, []playPair{
		{"no risks", risks("[" + warning + "]"), risks("null"), true},
		{"empty risks", risks("[" + warning + "]"), risks("[]"), true},
		{"another lost risk", risks("[" + warning + `,"no policy would isolate db"]`), risks("null"), false},
		{"a first permission", permissions("null"), permissions(`[{"rule":"built-in self"}]`), true},
		{"another first permission", permissions("null"), permissions(`[{"rule":"shop/db ingress[0]"}]`), false},
	})
}

func TestCallsThatWereAlreadyThereHaveNotMoved(t *testing.T) {
	first, outage := alertOf("first1", "", "db-1", "db quarantined"), alertOf("outage", "change", "db-1", "db")
	later := withDetail(alertOf("later1", "", "db-1", "db quarantined"), "episode", "db:TCP/80")

	checkPairs(t, []playPair{
		{"an outage joins an earlier denial", listing(outage, alertOf("first1", "", "db-1", "db")), listing(first), true},
		{"an outage vanishes", listing(outage, first), listing(first), false},
		{"the first episode vanishes", listing(first, later), listing(later), false},
	})
}

func TestCounterpartOfARepeatedCall(t *testing.T) {
	list := func(ids ...string) (alerts []listedAlert) {
		for _, id := range ids {
			a := alertOf(id, "", "db-1", "db")
			if id != "first1" {
				withDetail(a, "episode", id)
			}
			alerts = append(alerts, decodeAs[listedAlert](a))
		}
		return alerts
	}
	own := list("first1", "later1", "later2")
	for id, want := range map[string]string{"first1": "first1", "later1": "other1", "later2": "other2"} {
		if got := counterpartID(id, own, list("first1", "other1", "other2")); got != want {
			t.Errorf("%s: got %s, want %s", id, got, want)
		}
	}
	if got := counterpartID("later2", own, list("first1", "other1")); got != "other1" {
		t.Errorf("with fewer episodes: got %s, want the latest one", got)
	}
}

func TestOnlyAcknowledgedCallsAreOmitted(t *testing.T) {
	const (
		denial = `{"client":"shop/web","server":"db","protocol":"TCP","port":80,"state":"denied"}`
		lookup = `{"client":"shop/web","name":"pay.example","state":"denied"}`
	)
	acked := func(kind string, edge object) object {
		a := withDetail(withValue(alertOf("abc123", "", "db-1", "db"), "kind", kind), "acked", second(10))
		maps.Copy(a["details"].(object)["edges"].([]object)[0], edge)
		return a
	}
	omits := func(name, line, key, element string, agree bool, alerts ...object) playPair {
		return playPair{name, printing(line, `{"`+key+`":[`+element+`]}`), printing(line, `{}`, alerts...), agree}
	}
	with := func(old, text string) string { return strings.Replace(denial, old, text, 1) }
	plain := acked("denied", nil)
	ofLookup := withValue(acked("denied-lookup", nil), "server", object{"name": "pay.example"})
	toName := acked("denied", object{"server": "203.0.113.8", "name": "pay.example"})
	again := withDetail(acked("denied", object{"last": second(20)}), "acked", nil)

	checkPairs(t, []playPair{
		omits("a call", "protect", "denials", denial, true, plain),
		omits("a lookup", "protect", "denials", `{"client":"shop/web","server":"pay.example","protocol":"lookup","state":"denied"}`, true, ofLookup),
		omits("a call of a scan", "protect", "denials", denial, true, acked("port-scan", nil)),
		omits("a call to any outside host", "protect", "denials", with(`"db"`, `"world"`), true, acked("denied", object{"server": "203.0.113.7"})),
		omits("a call in a review", "review", "denied", denial, true, plain),
		omits("a name in a review", "review", "denied", with(`"db"`, `"203.0.113.7","names":["pay.example"]`), true, toName),
		omits("a lookup in a review", "review", "lookups", lookup, true, ofLookup),
		omits("a call that recurs after the command", "protect", "denials", denial, true, acked("denied", object{"last": second(40)})),

		omits("a full review", "review --all", "denied", denial, false, plain),
		omits("another name", "review", "denied", with(`"db"`, `"203.0.113.7","names":["mail.example"]`), false, toName),
		omits("a held call", "review", "held", denial, false, plain),
		omits("another protocol", "protect", "denials", with("TCP", "UDP"), false, plain),
		omits("a call that has passed", "protect", "denials", with("denied", "alerted"), false, plain),
		omits("a call of another client", "protect", "denials", denial, false, acked("denied", object{"client": "shop/api"})),
		omits("a call that has recurred", "protect", "denials", denial, false, acked("denied", object{"last": second(20)})),
		omits("a call that has recurred in another alert", "protect", "denials", denial, false, plain, again),
	})
}

func TestOnlyAnEndedClientExcusesTheAdviceToQuarantine(t *testing.T) {
	advising := func(command string) []outcome {
		return listing(withDetail(alertOf("abc123", "", "db-1", "db"), "commands", []string{command}))
	}
	silentBeside := func(pods ...string) []outcome {
		play := listing(alertOf("abc123", "", "db-1", "db"))
		play[0].pods = pods
		return play
	}
	checkPairs(t, []playPair{
		{"the clients have ended", advising("bulkhead quarantine abc123"), silentBeside("web-3"), true},
		{"one still runs", advising("bulkhead quarantine abc123"), silentBeside("web-2"), false},
		{"another command", advising("bulkhead allow abc123"), silentBeside("web-3"), false},
	})
}

func TestAcknowledgingANewKindExcusesNothingElse(t *testing.T) {
	const one, other = `{"id":"abc123","alerts":1}`, `{"id":"xyz789","alerts":1}`
	previous := printing("alerts ack abc123", one)
	current := func(kind, stdout string) []outcome {
		return printing("alerts ack abc123 xyz789", stdout, object{"id": "abc123", "kind": "denied"}, object{"id": "xyz789", "kind": kind})
	}

	checkPairs(t, []playPair{
		{"a loss of protection", previous, current("unprotected", one+other), true},
		{"the emergency switch", previous, current("emergency", one+other), true},
		{"results without IDs", printing("alerts ack abc123", `{"alerts":1}`), current("emergency", `{"alerts":1}{"alerts":1}`), true},
		{"results that gain IDs", printing("alerts ack abc123", `{"alerts":1}`), current("emergency", one+other), true},
		{"a denial without its ID", printing("alerts ack abc123", `{"alerts":1}`), current("denied", `{"alerts":1}{"alerts":1}`), false},
		{"another denial", previous, current("denied", one+other), false},
		{"another number", previous, current("unprotected", `{"id":"abc123","alerts":2}`+other), false},
		{"a lost field", previous, current("unprotected", `{"id":"abc123"}`+other), false},
	})
}

func TestOnlyCallsUnderTheSwitchRaiseMoreAlerts(t *testing.T) {
	after := func(name string, began int, lifted any, agree bool) playPair {
		edge := withValue(withValue(alertOf("abc123", "", "db-1", "db"), "kind", "new-edge"), "first", second(began))
		emergency := object{"kind": "emergency", "details": object{"episode": "emergency switch of 2027-01-02T03:04:10.5Z", "acked": lifted}}
		return playPair{name, listing(), printing("alerts", string(toJSON([]object{edge})), edge, emergency), agree}
	}
	checkPairs(t, []playPair{
		after("the switch is on", 15, nil, true),
		after("the switch has been lifted since", 15, second(20), true),
		after("a call before it", 5, nil, false),
		after("a call after it", 25, second(20), false),
	})
}

func TestOnlyTheSameListMayBeSeparate(t *testing.T) {
	const (
		head     = "apiVersion: bulkhead.dev/v1alpha1\nmetadata: {namespace: shop, name: "
		list     = "podSelector: {matchLabels: {app: web}}, lookups: {names: [pay.example]}}"
		merged   = head + "p123}\nspec: {policyTypes: [Egress], " + list
		separate = head + "web-lookups}\nspec: {isolate: false, " + list
	)
	writing := func(action, policies string) []outcome {
		stdout := toJSON(object{"steps": []object{{"action": action, "policies": policies}}})
		play := printing("protect --lookups", string(stdout))
		must(json.Unmarshal(stdout, play[0].commands[0].command))
		return play
	}
	previous := writing("lookups", merged)
	with := func(old, text string) []outcome { return writing("lookups", strings.Replace(separate, old, text, 1)) }

	checkPairs(t, []playPair{
		{"the same list", previous, writing("lookups", separate), true},
		{"other names", previous, with("pay.example", "mail.example"), false},
		{"other workloads", previous, with("app: web", "app: db"), false},
		{"another namespace", previous, with("shop", "ops"), false},
		{"a list that isolates", previous, with("isolate: false", "isolate: true"), false},
		{"a list with rules", previous, with("isolate: false", "isolate: false, egress: [{}]"), false},
		{"another step", writing("enforce", merged), writing("enforce", separate), false},
		{"a renamed list", writing("lookups", separate), with("web-lookups", "www-lookups"), false},
		{"a second list is lost", writing("lookups", merged+"\n---\n"+strings.ReplaceAll(separate, "web", "db")), writing("lookups", separate), false},
	})
}

func TestPaceOfCallsOutsideTheMatrix(t *testing.T) {
	now := time.Now()
	for _, step := range []string{"unidentified shop/db nobody", "by-address shop/web pay.example", "emergency by-address shop/web pay.example"} {
		var p pace
		if p.note(outcome{step: step}, now); !p.due("bulkhead alerts").After(now) {
			t.Errorf("%q does not delay the next step", step)
		}
	}
	if p := (pace{countersDue: now}); !p.due("script allow ALERT=denied").Equal(now) {
		t.Error("a script chooses an alert before the counters are read")
	}
}
