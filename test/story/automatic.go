package story

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
)

// The daemon's own changes: the response enforce, and promotions.

func (g *generator) response() []string {
	x := g.callThat(no)
	isPossible := !g.kubernetes && !g.folder && isService(x.client) && isService(x.server) && x.isTCP()
	return g.only(isPossible, "respond "+g.pick("ack", "keep")+" "+x.String())
}

// respond makes a denied call in mode alert, to which the daemon responds with the mode enforce. The daemon restarts. The
// user may then keep that mode, and acknowledges the alert. All of it is one turn, which has to leave the matrix as it was.
func (p *player) respond(args []string) {
	x := parseCall(args[1:])
	client := p.service(x.client)
	if p.kubernetes || p.partitioned || !slices.Contains(p.calls(), x) || client.host != p.terminal || p.switchIsOn() {
		p.idleFollows++
		return
	}
	p.run([]string{"mode", client.id, "alert"}, false)

	p.turn("respond", func(t *turn) {
		config := p.terminal.config
		rule := object{"kinds": []string{"denied"}, "severity": "low", "services": []string{p.stored(client)}, "do": "enforce", "for": "1h"}
		p.withoutDaemon(t, syscall.SIGTERM, func() { config["responses"] = []object{rule} })
		p.settle()
		p.makeCalls(t, []call{x})
		poll(longWait, func() bool { return p.hasResponded(client) })
		p.withoutDaemon(t, syscall.SIGTERM, func() { delete(config, "responses") })
		p.settle()

		if id := p.responseOf(client); id != "" {
			p.endResponse(t, client, id, args[0] == "keep")
		} else {
			p.note("  # no response has begun")
			p.idleFollows++
		}
		t.after = matrix{} // it is observed again
	})
	p.undoable = nil // undo does not know which of these changes are the user's
}

// endResponse checks an active response, and its end. With keep, the user sets the mode enforce before that.
func (p *player) endResponse(t *turn, client *service, id string, keep bool) {
	during := p.observe(matrix{})
	p.between = append(p.between, during)                                      // the history shows the calls that the response has blocked
	p.flight.closeIf(func(s *stream) bool { return s.verdict(during) != yes }) // the response has ended them
	p.checkLaw(7, func(k *checker) {
		for _, x := range sortedCalls(k.observed) {
			isBlocked := t.before.verdicts[x].passes == yes && during.verdicts[x].passes == no
			isSubject := x.client == client.id && slices.ContainsFunc(p.terminal.alerts(), func(a alert) bool {
				return a.ID == id && strings.Contains(a.text, fmt.Sprint(`"port":`, x.port))
			})
			k.require(t, "response-breaks", !isBlocked || isSubject, "%v passed before, and the response to %s blocks it", x, id)
		}
	})

	want := "alert"
	if keep {
		want = "enforce"
		p.execute("mode", client.id, want, "--yes")
	}
	p.execute("alerts", "ack", id)
	ended := poll(patience, func() bool { return p.responseOf(client) == "" })
	p.settle()
	got := p.observe(matrix{}).modes[client.id]
	p.checkLaw(9, func(k *checker) {
		k.require(t, "mode-outlasts-response", ended && got == want, "%s has the mode %s after the response, want %s", client.id, got, want)
	})
	if keep {
		p.execute("mode", client.id, "alert", "--yes")
	}
}

// hasResponded reports whether a response is active for a service, or an alert says why there is none.
func (p *player) hasResponded(s *service) bool {
	declined := func(a alert) bool { return strings.Contains(a.text, p.stored(s)+" stays in mode") }
	return p.responseOf(s) != "" || slices.ContainsFunc(p.terminal.alerts(), declined)
}

// responseOf returns the ID of the alert whose response enforces a service, or "".
func (p *player) responseOf(s *service) string {
	var modes []struct {
		Service  string
		Response struct{ Alert string }
	}
	p.terminal.get("/v1/modes", &modes)
	for _, m := range modes {
		if m.Service == p.stored(s) {
			return m.Response.Alert
		}
	}
	return ""
}

func (g *generator) promotion() []string {
	return g.only(!g.kubernetes && !g.folder, fmt.Sprint("promote ", policyKinds[g.IntN(len(policyKinds))].name, " ", g.project(), " ", g.IntN(1000)))
}

// promote applies one of policyKinds as a shadow, arms its promotion, and then promotes it by hand. No story lasts long
// enough for the evidence of an automatic one.
func (p *player) promote(args []string) {
	if p.kubernetes || p.folder || p.partitioned {
		return
	}
	o := p.writePolicy(args)
	p.note("  # policy.json: %s", toJSON(o))
	p.deniesBogons = p.deniesBogons || args[0] == bogons
	writeFile(p.dir+"/policy.json", toJSON(o))
	meta := o["metadata"].(object)
	namespace, _ := meta["namespace"].(string) // a cluster-wide policy has none
	name := path.Join(o["kind"].(string), namespace, meta["name"].(string))

	shadowed := p.run([]string{"policy", "apply", "--shadow", "-f", "policy.json"}, false)
	if shadowed.command.code != 0 {
		return
	}
	var c *command
	armed := p.turn("arm", func(*turn) { c = p.execute("policy", "promote", name, "--after", "1000000") })
	p.checkLaw(5, func(k *checker) { k.require(armed, "known-names", c.code == 0, "got %s", c.outcome()) })
	p.checkLaw(2, func(k *checker) {
		k.require(armed, "shadow-decides-nothing", shadowed.before.same(armed.after), "%v changed", shadowed.before.changed(armed.after))
	})
	p.run([]string{"policy", "promote", name, "--now"}, false)
}
