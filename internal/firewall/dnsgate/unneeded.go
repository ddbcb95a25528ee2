package dnsgate

import (
	"errors"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
)

// unneeded has the logs of the responses that skip the queue because no rule can need them. They still name addresses,
// end searches and reveal tunnels. Without guards, they are in the log of the namespace.
type unneeded struct {
	guards, embedded *guardAnswers // either may be nil
}

// openUnneeded binds those logs. The queue works without them, so a group that is taken is no error.
func (a *Answers) openUnneeded() {
	if a.guards != nil {
		var groups []uint16
		for _, ifc := range a.cfg.Interfaces {
			groups = append(groups, ruleset.UnneededGroup(ifc))
		}
		a.unneeded.guards, _ = openLog(a.cfg.Node, true, groups...)
	}
	if a.embedded != nil {
		a.unneeded.embedded, _ = openLog(a.cfg.Namespace, true, ruleset.UnneededEmbeddedGroup)
	}
}

// learnUnneeded learns the responses that were read from the logs. The caller holds a.mu.
func (a *Answers) learnUnneeded(learn func(flow.Answer) error) {
	if g := a.unneeded.guards; g != nil {
		a.learnLogged(a.requested(g), learn)
	}
	if log := a.unneeded.embedded; log != nil {
		a.learnLogged(a.embedded.originals(log), learn)
	}
}

// requested consumes the datagrams of a log. It omits those with answers that the workload did not ask for.
func (a *Answers) requested(g *guardAnswers) [][]byte {
	g.dgrams = slices.DeleteFunc(g.dgrams, func(d guardDatagram) bool {
		return hasAnswers(d.payload) && a.cfg.Queried != nil && !a.cfg.Queried(d.from)
	})
	return g.all()
}

// hasAnswers reports whether the header of a DNS message announces an answer (RFC 1035, 4.1.1).
func hasAnswers(message []byte) bool { return len(message) >= 8 && message[6]|message[7] != 0 }

func (u *unneeded) logs() (out []*guardAnswers) {
	for _, log := range []*guardAnswers{u.guards, u.embedded} {
		if log != nil {
			out = append(out, log)
		}
	}
	return out
}

func (u *unneeded) close() (err error) {
	for _, log := range u.logs() {
		err = errors.Join(err, log.close())
	}
	return err
}
