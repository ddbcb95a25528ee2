package crowd

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// These repeat unexported values of package gossip.
const (
	msgRequest, msgResponse = 10, 11
	maxReplies              = 2 * 1024 // that a member queues
)

type request struct {
	_    struct{} `cbor:",toarray"`
	ID   uint64
	What string
	Body []byte
}

type response struct {
	_     struct{} `cbor:",toarray"`
	ID    uint64
	Error string
	Body  []byte
}

type surveyRequest struct {
	Want   []byte
	Report bool
}

func (m *member) frame(message []byte) []byte {
	return slices.Concat([]byte{byte(len(m.name))}, []byte(m.name), message)
}

func (c *Crowd) send(from *member, message []byte) {
	frame := from.frame(message)
	c.sendStream(append(pack(userMsg, map[string]int{"UserMsgLen": len(frame)}), frame...))
}

// receive handles a message of the daemon.
func (c *Crowd) receive(m *member, frame []byte) {
	from, message := string(frame[1:1+frame[0]]), frame[1+frame[0]:]
	switch message[0] {
	case msgRequest:
		var q request
		check(cbor.Unmarshal(message[1:], &q))
		r := c.answer(m, q)
		r.ID = q.ID
		c.send(m, append([]byte{msgResponse}, must(cbor.Marshal(r))...))
	case msgResponse:
		var r response
		check(cbor.Unmarshal(message[1:], &r))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.waiting[r.ID] <- r
		delete(c.waiting, r.ID)
	default:
		if bytes.Equal(message, c.shared.Summary()) {
			c.agreed.Store(true)
		}
		replies, _ := c.shared.Receive(from, message) // the daemon's key may not be known yet
		for _, r := range replies[:min(len(replies), maxReplies)] {
			c.send(m, r)
		}
	}
}

func (c *Crowd) ask(what string, body []byte) response {
	id, result := rand.Uint64(), make(chan response, 1)
	c.mu.Lock()
	c.waiting[id] = result
	c.mu.Unlock()
	c.send(c.anyMember(), append([]byte{msgRequest}, must(cbor.Marshal(request{ID: id, What: what, Body: body}))...))
	select {
	case r := <-result:
		return r
	case <-time.After(5 * time.Minute):
		return response{Error: "no response to " + what}
	}
}

// Survey asks the daemon for its edges and its report, as a preview on another node does.
func (c *Crowd) Survey(daemon string) error {
	if r := c.ask("edges", must(json.Marshal(surveyRequest{c.shared.Request(daemon, gossip.Edges), true}))); r.Error != "" {
		return errors.New(r.Error)
	}
	return nil
}

// Agrees reports whether the daemon has once had the same state as the members.
func (c *Crowd) Agrees() bool { return c.agreed.Load() }

func jsonResponse(fields map[string]any) response { return response{Body: must(json.Marshal(fields))} }

func (c *Crowd) count(request string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests[request]++
}

func (c *Crowd) answer(m *member, q request) response {
	if q.What == "edges" {
		return c.answerSurvey(m, q)
	}
	c.count(q.What)
	switch q.What {
	case "call/protection":
		report := state.Report{Workloads: map[string]state.Rules{}, Orders: true, Refuses: true}
		for _, p := range c.Pods(m.number) {
			report.Workloads[p.Service.Namespace+"/"+p.name()] = state.Rules{Mode: policy.Learn}
		}
		return jsonResponse(map[string]any{"Value": report})
	case "life":
		return jsonResponse(map[string]any{"born": began})
	case "lives", "call/lookups":
		return jsonResponse(map[string]any{})
	case "offer", "greet":
		return response{}
	}
	return c.echoOf(q)()
}

func (c *Crowd) answerSurvey(m *member, q request) response {
	var in surveyRequest
	var report observe.Report
	check(json.Unmarshal(q.Body, &in))
	if in.Report {
		c.count("survey")
		listening := []identity.ContainerPort{{Protocol: identity.TCP, Port: serverPort}}
		for _, p := range c.Pods(m.number) {
			report.Services = append(report.Services, observe.ServiceReport{Service: p.Service, Since: began, StartSeen: true, Listening: listening})
		}
	} else {
		c.count(q.What)
	}
	version := m.state.Version(m.name, gossip.Edges)
	return jsonResponse(map[string]any{"Messages": must(m.state.Receive(m.name, in.Want)), "Version": version, "Report": report})
}

// echo is the daemon's own response to a query, which the members repeat for a while.
type echo struct {
	get   func() response
	until time.Time
}

func (c *Crowd) echoOf(q request) func() response {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := q.What + string(q.Body)
	if time.Now().After(c.echoes[key].until) {
		c.echoes[key] = echo{until: time.Now().Add(time.Minute), get: sync.OnceValue(func() response {
			r := c.ask(q.What, q.Body)
			if q.What == "call/status" { // without a digest, a member counts as having every policy
				r.Body = bytes.Replace(r.Body, []byte(`"digest"`), []byte(`"unused"`), 1)
			}
			return r
		})}
	}
	return c.echoes[key].get
}
