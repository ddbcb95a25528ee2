package story

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"
)

// alertOf returns an alert of shop/web. A call has the form "SERVER [later] [twice] [quarantined]", and the alert's own fields
// describe one to a pod.
func alertOf(id, cause, pod string, calls ...string) object {
	server, _, _ := strings.Cut(pod, "-")
	details := object{"workloads": []string{"web-1", "web-2"}, "edges": edgesOf(calls)}
	if cause != "" {
		details["cause"] = cause
	}
	return object{
		"id": id, "kind": "denied", "client": object{"service": "shop/web", "workload": "web-1"}, "protocol": "TCP", "port": 80,
		"server": object{"service": server, "workload": pod}, "violated": "policy-of-" + server, "details": details,
	}
}

func edgesOf(calls []string) (edges []object) {
	for _, c := range calls {
		words := strings.Fields(c)
		e := object{"server": words[0], "protocol": "TCP", "port": 80, "count": 1, "first": "2027-01-02T03:04:05Z"}
		for _, word := range words[1:] {
			switch word {
			case "later":
				e["first"] = "2027-01-02T03:04:07Z"
			case "twice":
				e["count"] = 2
			default:
				e[word] = true
			}
		}
		edges = append(edges, e)
	}
	return edges
}

func withValue(alert object, key string, value any) object {
	alert[key] = value
	return alert
}

func TestAlertsAreComparedByTheirCalls(t *testing.T) {
	of := func(pod string, calls ...string) object { return alertOf("abc123", "", pod, calls...) }
	from := func(pod string) object {
		return withValue(of("db-1", "db"), "client", object{"service": "shop/web", "workload": pod})
	}
	const otherServer = "[].server.service [].server.workload [].violated"

	for _, c := range []struct {
		name              string
		previous, current object
		want              string
	}{
		{"another of the concurrent calls", of("db-1", "db", "api"), of("api-1", "api", "db"), ""},
		{"another replica of the server", of("db-1", "db twice"), of("db-2", "db twice"), ""},
		{"another replica of the client", from("web-1"), from("web-2"), ""},

		{"a later call", of("db-1", "db", "api later"), of("api-1", "db", "api later"), otherServer},
		{"a server without a call", of("db-1", "db", "api"), of("mon-1", "db", "api"), otherServer},
		{"another pod for one connection", of("db-1", "db"), of("db-2", "db"), "[].server.workload"},
		{"a client without a call", from("web-1"), from("web-3"), "[].client.workload"},
		{"another policy for the same call", of("db-1", "db", "api"), withValue(of("db-1", "db", "api"), "violated", "x"), "[].violated"},
		{"no policy for another call", of("db-1", "db", "api"), withValue(of("api-1", "db", "api"), "violated", nil), "[].violated"},
		{"a lost call", of("db-1", "db", "api"), of("api-1", "api"), "[].details.edges[]"},
		{"a replaced call", of("db-1", "db", "api"), of("db-1", "db", "mon"), "[].details.edges[] [].details.edges[]"},
		{"another kind", of("db-1", "db"), withValue(of("db-1", "db"), "kind", "new-edge"), "[].kind"},
		{"a lost cause", alertOf("abc123", "change", "db-1", "db"), of("db-1", "db"), "[] []"},
	} {
		changes := compareJSON(string(toJSON([]any{c.previous})), string(toJSON([]any{c.current})))
		if got := strings.Join(namesOf(changes, func(v changedValue) string { return v.path }), " "); got != c.want {
			t.Errorf("%s: got differences at %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCounterpartID(t *testing.T) {
	list := func(alerts ...object) []listedAlert { return decodeAs[[]listedAlert](alerts) }
	own := list(alertOf("first1", "", "api-1", "api"), alertOf("outage", "change", "db-1", "db", "mon"))

	for _, c := range []struct {
		name, id, want string
		other          object
	}{
		{"an outage with another time", "outage", "other1", alertOf("other1", "change", "mon-1", "mon", "db")},
		{"an outage in quarantine", "outage", "other1", alertOf("other1", "", "db-1", "db quarantined")},
		{"an outage without its cause", "outage", "", alertOf("other1", "", "db-1", "db")},
		{"an outage of other calls", "outage", "", alertOf("other1", "change", "api-1", "api")},
		{"an ID that is stable", "first1", "", alertOf("other1", "", "api-1", "api")},
	} {
		if got, want := counterpartID(c.id, own, list(c.other)), cmp.Or(c.want, c.id); got != want {
			t.Errorf("%s: got %s, want %s", c.name, got, want)
		}
	}
}

func TestCorrectionsOnlyMoveQuarantinedCalls(t *testing.T) {
	outage := func(calls ...string) object { return alertOf("outage", "change", "db-1", calls...) }
	denial := func(calls ...string) object { return alertOf("first1", "", "api-1", calls...) }
	episode := func(calls ...string) object {
		a := alertOf("later1", "", "db-1", calls...)
		a["details"].(object)["episode"] = "db:TCP/80"
		return a
	}
	// printed returns the outcome of a command that prints the first n alerts.
	printed := func(line string, n int, alerts ...object) []outcome {
		o := inKubernetes(line, 0, string(toJSON(alerts[:n])), "enforce")
		o.alerts = decodeAs[[]listedAlert](alerts)
		return []outcome{o}
	}
	listed := func(alerts ...object) []outcome { return printed("alerts", len(alerts), alerts...) }
	shown := func(alerts ...object) []outcome { return printed("alerts show abc123", 1, alerts...) }

	for _, c := range []struct {
		name              string
		previous, current []outcome
		isListed          bool
	}{
		{"the outage joins an alert", listed(outage("db"), denial("api")), listed(denial("api", "db quarantined")), true},
		{"one call moves", listed(outage("db", "mon"), denial("api")), listed(outage("db"), denial("api", "mon quarantined")), true},
		{"the outage is shown", shown(outage("db"), denial("api")), shown(denial("api", "db quarantined")), true},
		{"the other alert is shown", shown(denial("api"), outage("db")), shown(denial("api", "db quarantined")), true},
		{"a new episode", listed(denial("api", "db quarantined")), listed(denial("api"), episode("db quarantined")), true},
		{"the earlier episode is shown", shown(denial("api", "db quarantined")), shown(denial("api"), episode("db quarantined")), true},
		{"later connections move", shown(outage("db quarantined")), shown(outage("db"), denial("db quarantined")), true},
		{"later connections begin an episode", shown(denial("db quarantined")), shown(denial("db"), episode("db quarantined")), true},

		{"later connections are lost", shown(outage("db quarantined")), shown(outage("db"), denial("api quarantined")), false},
		{"a new episode without a quarantine", listed(denial("api", "db")), listed(denial("api"), episode("db")), false},
		{"no episode has the call", shown(denial("api", "db quarantined")), shown(denial("api"), episode("mon quarantined")), false},
		{"a call is lost", listed(outage("db", "mon"), denial("api")), listed(denial("api", "db quarantined")), false},
		{"a call is new", listed(outage("db"), denial("api")), listed(denial("api", "db quarantined", "mon quarantined")), false},
		{"a new call is shown", shown(outage("db"), denial("api")), shown(denial("api", "db quarantined", "mon")), false},
		{"no quarantine applies", listed(outage("db"), denial("api")), listed(denial("api", "db")), false},
	} {
		if got := compare(c.previous, c.current, corrections).unlisted; (len(got) == 0) != c.isListed {
			t.Errorf("%s: got the unlisted differences %v, want none: %t", c.name, got, c.isListed)
		}
	}
}

func TestPace(t *testing.T) {
	x, start := call{"shop/web", "shop/db", 5432}, time.Now()
	denied := outcome{sent: map[call]bool{x: false}, matrix: matrix{verdicts: map[call]verdict{x: {egress: no, ingress: yes, passes: no}}}}
	steps := []string{"traffic", "bulkhead alerts -n shop", "show-alert 1", "bulkhead protect --prune --idle 3s"}

	p := pace{denied: map[call]verdict{}}
	for i, want := range [][]time.Duration{{alertDelay, alertDelay, alertDelay, 0}, {alertDelay, counterDelay, counterDelay, 0}} {
		p.note(denied, start)
		var got []time.Duration
		for _, step := range steps {
			got = append(got, max(0, p.due(step).Sub(start)))
		}
		if !slices.Equal(got, want) {
			t.Errorf("after denial %d: got the delays %v, want %v", i+1, got, want)
		}
	}

	later := start.Add(time.Minute)
	p.note(outcome{matrix: denied.matrix}, later)
	if p.due("traffic").After(later) {
		t.Error("a step without an effect delays the next one")
	}
	p.note(outcome{matrix: matrix{verdicts: map[call]verdict{x: {egress: yes, ingress: yes, passes: yes}}}}, later)
	if !p.due("traffic").After(later) {
		t.Error("a step that allows a denied call does not delay the next one")
	}
}
