package gossip

import (
	"context"
	"testing"
)

func TestErrorCodes(t *testing.T) {
	failing := func(context.Context, string, []byte) ([]byte, error) { return nil, ErrUnknownQuestion }
	g := &Cluster{handlers: map[string]Handler{"failing": failing}}
	for _, tt := range []struct {
		name     string
		response *response
		want     errorCode
	}{
		{"no handler", g.respond(t.Context(), "a", &request{What: "other"}), codeUnknownQuestion},
		{"a handler's error with the same text", g.respond(t.Context(), "a", &request{What: "failing"}), codeFailed},
		{"no handler in v0.4.0", &response{Error: `no such question: "other"`}, codeUnknownQuestion},
		{"busy in v0.4.0", &response{Error: "busy: too many questions at a time"}, codeFailed},
	} {
		got, err := decode[response](encode(msgResponse, tt.response))
		if err != nil || got.Error == "" || got.code() != tt.want {
			t.Errorf("%s: %+v, %v; want code %d", tt.name, got, err, tt.want)
		}
	}
}
