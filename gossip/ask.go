package gossip

import (
	"context"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// Handler serves a request of another node. It may block until ctx ends. The caller receives an error as text.
type Handler func(ctx context.Context, from string, body []byte) ([]byte, error)

// request and response are the messages of [Cluster.Ask]. They are sent over TCP.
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
	Body  []byte // with an Error: its errorCode in one byte, which releases up to v0.4.0 omit and ignore
}

// errorCode is the reason why a request failed.
type errorCode byte

const (
	codeFailed          errorCode = iota // the handler failed, or the node is busy
	codeUnknownQuestion                  // the node has no handler
)

// failure returns the response to a request that failed.
func failure(id uint64, code errorCode, text string) *response {
	return &response{ID: id, Error: text, Body: []byte{byte(code)}}
}

// code returns the reason of a response with an error.
func (a *response) code() errorCode {
	if len(a.Body) == 0 {
		return legacyCode(a.Error)
	}
	return errorCode(a.Body[0])
}

func (q *request) check() error  { return checkText("question", q.What, maxName) }
func (a *response) check() error { return nil }

// ErrUnreachable reports that a node is not a member or cannot be reached.
var ErrUnreachable = rpc.ErrUnreachable

// ErrUnknownQuestion reports that a node has no handler for a request, because it runs an older version.
var ErrUnknownQuestion = rpc.ErrUnknownMethod

// Ask sends a request to another node and waits for the response until ctx ends. The error wraps [ErrUnreachable],
// [ErrUnknownQuestion] or the error of ctx, or has the text of the handler's error.
func (g *Cluster) Ask(ctx context.Context, node, what string, body []byte) ([]byte, error) {
	to := g.member(node)
	list := g.list.Load()
	if to == nil || list == nil {
		return nil, fmt.Errorf("gossip: ask node %q: %w: no living member", node, ErrUnreachable)
	}
	id := g.lastRequestID.Add(1)
	responses := make(chan *response, 1)
	g.mu.Lock()
	g.waiting[id] = responses
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		delete(g.waiting, id)
		g.mu.Unlock()
	}()
	failed := make(chan error, 1)
	if ctx.Err() == nil {
		go func() { // SendReliable takes no context; it ends with memberlist's TCP timeout
			if err := list.SendReliable(to, g.frame(encode(msgRequest, &request{ID: id, What: what, Body: body}))); err != nil {
				failed <- err
			}
		}()
	}
	select {
	case err := <-failed:
		return nil, fmt.Errorf("gossip: ask node %q: %w: %w", node, ErrUnreachable, err)
	case a := <-responses:
		if a.Error != "" && a.code() == codeUnknownQuestion {
			return nil, fmt.Errorf("gossip: node %q answers: %w: %q", node, ErrUnknownQuestion, what)
		}
		if a.Error != "" {
			return nil, fmt.Errorf("gossip: node %q answers: %s", node, a.Error)
		}
		return a.Body, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("gossip: ask node %q for %s: %w", node, what, ctx.Err())
	}
}

// maxConcurrentRequests limits concurrent requests. Further ones are rejected.
const maxConcurrentRequests = 64

// onRequest serves a request in a new goroutine.
func (g *Cluster) onRequest(ctx context.Context, f frame) error {
	q, err := decode[request](f.message)
	if err != nil {
		return fmt.Errorf("gossip: from node %q: %w", f.from, err)
	}
	select {
	case g.requestSlots <- struct{}{}:
	default:
		g.reply(f.from, encode(msgResponse, failure(q.ID, codeFailed, "busy: too many questions at a time")))
		return nil
	}
	g.run(ctx, func(ctx context.Context) {
		defer func() { <-g.requestSlots }()
		g.reply(f.from, encode(msgResponse, g.respond(ctx, f.from, q)))
	})
	return nil
}

// respond calls the handler of a request.
func (g *Cluster) respond(ctx context.Context, from string, q *request) *response {
	handle := g.handlers[q.What]
	if handle == nil {
		return failure(q.ID, codeUnknownQuestion, fmt.Sprintf("%v: %q", ErrUnknownQuestion, q.What))
	}
	body, err := handle(ctx, from, q.Body)
	if err != nil {
		return failure(q.ID, codeFailed, err.Error())
	}
	return &response{ID: q.ID, Body: body}
}

func (g *Cluster) onResponse(f frame) error {
	a, err := decode[response](f.message)
	if err != nil {
		return fmt.Errorf("gossip: from node %q: %w", f.from, err)
	}
	g.mu.Lock()
	responses := g.waiting[a.ID]
	delete(g.waiting, a.ID)
	g.mu.Unlock()
	if responses != nil {
		responses <- a
	}
	return nil
}

// reply queues a message for one node.
func (g *Cluster) reply(to string, message []byte) {
	select {
	case g.outbox <- outgoing{to, message}:
	default:
		g.counts.Unsent.Add(1)
	}
}
