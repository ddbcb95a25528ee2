package story

import (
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

	checkPairs(t, []playPair{
		{"an outage", listing(of("abc123", "change")), listing(of("xyz789", "change")), true},
		{"an episode", episode("abc123"), episode("xyz789"), true},
		{"an outage in an incident", inIncident("abc123", "change"), inIncident("xyz789", "change"), true},
		{"a denial", listing(of("abc123", "")), listing(of("xyz789", "")), false},
		{"a denial in an incident", inIncident("abc123", ""), inIncident("xyz789", ""), false},
	})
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
