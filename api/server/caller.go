package server

import (
	"context"
	"net/http"
)

// Caller is who makes a call, as the kernel knows it since connect(2).
type Caller struct {
	UID   uint32
	PID   int32 // as this process's namespace numbers it; 0: of another one
	Role  Role
	Agent string // what the program calls itself (User-Agent)

	// Person is who calls where it was no process of this machine, as the page of the daemon's own knows them; UID
	// and PID say nothing then.
	Person string

	// KubernetesUser is the user on whose behalf root calls, from api.HeaderUser.
	KubernetesUser string
}

type callerKey struct{}

// CallerOf gives the caller of the call whose context this is. False: ctx is none of a call's.
func CallerOf(ctx context.Context) (Caller, bool) {
	c, ok := ctx.Value(callerKey{}).(Caller)
	return c, ok
}

// As gives the context in which [Server.Handler] answers a person's calls. The caller has made sure of who it is.
func As(ctx context.Context, person string, role Role) context.Context {
	return context.WithValue(ctx, callerKey{}, Caller{Person: person, Role: role})
}

// Handler answers the API for calls that do not come by the socket; see [As].
func (s *Server) Handler() http.Handler { return s.http.Handler }
