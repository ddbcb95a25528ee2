package gossip

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/memberlist"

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
func (resp *response) code() errorCode {
	if len(resp.Body) == 0 {
		return legacyCode(resp.Error)
	}
	return errorCode(resp.Body[0])
}

func (req *request) check() error   { return checkText("question", req.What, maxName) }
func (resp *response) check() error { return nil }

// ErrUnreachable reports that a node is not a member or cannot be reached.
var ErrUnreachable = rpc.ErrUnreachable

// ErrUnknownQuestion reports that a node has no handler for a request, because it runs an older version.
var ErrUnknownQuestion = rpc.ErrUnknownMethod

// Ask sends a request to another node and waits for the response until ctx ends. The error wraps [ErrUnreachable],
// [ErrUnknownQuestion] or the error of ctx, or has the text of the handler's error.
func (g *Cluster) Ask(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	to := g.member(node)
	list := g.list.Load()
	if to == nil || list == nil {
		return nil, fmt.Errorf("gossip: ask node %q: %w: no living member", node, ErrUnreachable)
	}
	return g.askAt(ctx, list, to, method, body)
}

// askAt sends a request to an address. Its ID is random, so that only the receiver can respond.
func (g *Cluster) askAt(ctx context.Context, list *memberlist.Memberlist, to *memberlist.Node, method string, body []byte) ([]byte, error) {
	node := to.Name
	var random [8]byte
	_, _ = rand.Read(random[:]) // it never fails
	id := binary.BigEndian.Uint64(random[:])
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
			message := encode(msgRequest, &request{ID: id, What: method, Body: body})
			if err := list.SendReliable(to, g.frame(message)); err != nil {
				failed <- err
			}
		}()
	}
	select {
	case err := <-failed:
		return nil, fmt.Errorf("gossip: ask node %q: %w: %w", node, ErrUnreachable, err)
	case resp := <-responses:
		if resp.Error != "" && resp.code() == codeUnknownQuestion {
			return nil, fmt.Errorf("gossip: node %q answers: %w: %q", node, ErrUnknownQuestion, method)
		}
		if resp.Error != "" {
			return nil, fmt.Errorf("gossip: node %q answers: %s", node, resp.Error)
		}
		return resp.Body, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("gossip: ask node %q for %s: %w", node, method, ctx.Err())
	}
}

// maxConcurrentRequests limits concurrent requests. Further ones are rejected.
const maxConcurrentRequests = 64

// onRequest serves a request in a new goroutine.
func (g *Cluster) onRequest(ctx context.Context, f frame) error {
	req, err := decode[request](f.message)
	if err != nil {
		return fmt.Errorf("gossip: from node %q: %w", f.from, err)
	}
	select {
	case g.requestSlots <- struct{}{}:
	default:
		busy := failure(req.ID, codeFailed, "busy: too many questions at a time")
		g.reply(f.from, encode(msgResponse, busy))
		return nil
	}
	g.run(ctx, func(ctx context.Context) {
		defer func() { <-g.requestSlots }()
		g.reply(f.from, encode(msgResponse, g.respond(ctx, f.from, req)))
	})
	return nil
}

// respond calls the handler of a request.
func (g *Cluster) respond(ctx context.Context, from string, req *request) *response {
	handle := g.handlers[req.What]
	if handle == nil {
		return failure(req.ID, codeUnknownQuestion, fmt.Sprintf("%v: %q", ErrUnknownQuestion, req.What))
	}
	body, err := handle(ctx, from, req.Body)
	if err != nil {
		return failure(req.ID, codeFailed, err.Error())
	}
	return &response{ID: req.ID, Body: body}
}

func (g *Cluster) onResponse(f frame) error {
	resp, err := decode[response](f.message)
	if err != nil {
		return fmt.Errorf("gossip: from node %q: %w", f.from, err)
	}
	g.mu.Lock()
	responses := g.waiting[resp.ID]
	delete(g.waiting, resp.ID)
	g.mu.Unlock()
	if responses != nil {
		responses <- resp
	}
	return nil
}

// reply queues a message for one node.
func (g *Cluster) reply(to string, message []byte) {
	select {
	case g.outbox.of(message) <- outgoing{to, message}:
	default:
		g.counts.Unsent.Add(1)
	}
}
