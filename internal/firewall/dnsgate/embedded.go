package dnsgate

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
)

// embedded reads the responses that Docker's embedded resolver forwards from the node's namespace. They reach the
// workload over loopback, where no guard sees them and any process can forge them. Their addresses are therefore never
// used. Instead, the ID and name of a forwarded response identify the original that the node received, and the addresses
// are learned from that original.
type embedded struct {
	log   *guardAnswers // the log in the workload's namespace; its content is not trusted
	taps  []*tap
	local func(response []byte) // called with the responses that have no original

	released sync.Once
}

func (a *Answers) openEmbedded() (err error) {
	if len(a.cfg.HostResolvers) == 0 {
		return nil
	}
	log, err := openLog(a.cfg.Namespace, a.cfg.LogOnly, ruleset.EmbeddedGroup)
	if err != nil {
		return err
	}
	a.embedded = &embedded{log: log, local: a.notify}
	for _, resolver := range a.cfg.HostResolvers {
		t, err := openTap(tapKey{a.cfg.Node, resolver})
		if errors.Is(err, syscall.EAFNOSUPPORT) {
			continue // without IPv6, Docker cannot reach that resolver either
		}
		if err != nil {
			return fmt.Errorf("%w; the daemon needs CAP_NET_RAW", err)
		}
		a.embedded.taps = append(a.embedded.taps, t)
	}
	return nil
}

// poll reads new entries from the log, and returns the node's copy of each logged response.
func (e *embedded) poll() [][]byte {
	e.log.drain()
	return e.originals(e.log)
}

// originals consumes the responses that were already read from a log, and returns the node's copy of each. A response
// for the name of a container has no such copy, because Docker answers it itself.
func (e *embedded) originals(log *guardAnswers) (out [][]byte) {
	for _, forwarded := range log.all() {
		before := len(out)
		for _, t := range e.taps {
			out = append(out, t.originals(forwarded)...)
		}
		if len(out) == before {
			e.local(forwarded)
		}
	}
	return out
}

func (e *embedded) close() error {
	err := e.log.close()
	e.released.Do(func() {
		for _, t := range e.taps {
			err = errors.Join(err, t.release())
		}
	})
	return err
}
