package story

import (
	"slices"
	"strings"
	"testing"
)

func TestOnlyGossipMayBeMissing(t *testing.T) {
	const (
		gossip = `{"client":"node:n2","server":"shop/web","protocol":"UDP","port":7946}`
		other  = `{"client":"shop/api","server":"shop/db","protocol":"TCP","port":80}`
	)
	alertTo := func(ports ...int) object {
		var edges []object
		for _, port := range ports {
			edges = append(edges, object{"server": "shop/web", "protocol": "UDP", "port": port})
		}
		return object{"id": "abc123", "kind": "denied", "client": object{"service": "node:n2"}, "details": object{"edges": edges}}
	}
	alert, mixed := alertTo(7946), alertTo(7946, 53)
	pair := func(name string, agree bool, previous, current []outcome) playPair {
		reuse := []outcome{{step: "reuse-address shop/web"}}
		return playPair{name, slices.Concat(reuse, previous), slices.Concat(reuse, current), agree}
	}
	denying := func(calls ...string) []outcome {
		return printing("undo", `{"denies":[`+strings.Join(calls, ",")+`]}`)
	}
	with := func(old, text string) []outcome { return denying(strings.Replace(gossip, old, text, 1)) }
	exiting := func(line string, code int, stderr string, alerts ...object) []outcome {
		play := printing(line, "", alerts...)
		play[0].commands[0].code, play[0].commands[0].stderr = code, stderr
		return play
	}
	status := func(key string, n int) []outcome {
		return printing("status", string(toJSON(object{key: n, "nodes": []string{"n2"}})))
	}
	const unknown, waits = "alert abc123: not known", "node:n2 calls shop/web on UDP/7946"

	checkPairs(t, []playPair{
		pair("an alert", true, listing(alert), listing()),
		pair("a call", true, denying(gossip, other), denying(other)),
		pair("a whole list", true, denying(gossip), printing("undo", "{}")),
		pair("a count", true, status("edges", 7), status("edges", 6)),
		pair("a shown alert", true, exiting("alerts show abc123", 0, "", alert), exiting("alerts show abc123", exitError, unknown)),
		pair("a decided alert", true, exiting("allow abc123", 0, "", alert), exiting("allow abc123", exitError, unknown)),
		pair("protect has learned it", true, printing("protect", `{"steps":[{"calls":[{"port":7946}]}]}`), printing("protect", `{"steps":[]}`)),
		pair("protect has waited", true, exiting("protect", exitNotYet, waits), exiting("protect", 0, "")),

		{"no address was reused", listing(alert), listing(), false},
		{"a lower count without a reused address", status("edges", 7), status("edges", 6), false},
		pair("an alert with another call", false, listing(mixed), listing()),
		pair("another call too", false, denying(gossip, other), denying()),
		pair("another server", false, with("shop/web", "shop/db"), denying()),
		pair("another client", false, with("node:n2", "nodejs/app"), denying()),
		pair("another port", false, with("7946", "8080"), denying()),
		pair("new gossip", false, denying(), denying(gossip)),
		pair("a much lower count", false, status("edges", 7), status("edges", 4)),
		pair("a count that is no number", false, status("edges", 2), printing("status", `{"edges":"2","nodes":["n2"]}`)),
		pair("another count", false, status("policies", 7), status("policies", 6)),
		pair("another error", false, exiting("alerts show abc123", 0, "", alert), exiting("alerts show abc123", exitError, "no daemon")),
		pair("another unknown alert", false, exiting("allow abc123", 0, "", mixed), exiting("allow abc123", exitError, unknown)),
		pair("protect has waited for another call", false, exiting("protect", exitNotYet, "", alert), exiting("protect", 0, "")),
		pair("protect has only listed it", false, printing("protect", `{"done":true,"denials":[`+gossip+`]}`), printing("protect", `{"done":false}`)),
		pair("protect fails", false, exiting("protect", exitNotYet, waits), exiting("protect", exitError, "")),
		pair("a later difference", false, append(listing(alert), denying(other)...), append(listing(), denying()...)),
	})
}
