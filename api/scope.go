package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	// HeaderNodes is a request header with a node name or AllNodes. Without it, a daemon responds with its own data.
	HeaderNodes = "Bulkhead-Nodes"
	// HeaderNamespace is a request header with the namespace of [WithNamespace]. Older daemons ignore it.
	HeaderNamespace = "Bulkhead-Namespace"
	// HeaderMaxAge is a request header with the age up to which reports may be reused, such as "1.5s"; see [WithReportsSince].
	HeaderMaxAge = "Bulkhead-Max-Age"
	// HeaderCoverage is a response header with a Coverage as JSON.
	HeaderCoverage = "Bulkhead-Coverage"
	// EventCoverage is a stream event with a Coverage. It is sent whenever the coverage changes.
	EventCoverage = "coverage"
	// AllNodes selects every node of the cluster.
	AllNodes = "*"
)

// Scope selects the nodes that a call covers. It applies to Status, Flows, FollowFlows, Policies, Audit, VerifyAudit,
// Unprotected and Adopt. Graph returns only the current counters of the nodes, and Rules and Trace run on a named node.
type Scope struct {
	Node   string         // a node name or AllNodes
	Report func(Coverage) // receives the coverage of the response; may be nil
}

// Coverage lists the nodes whose data a response lacks.
type Coverage struct {
	Answered int           `json:"answered"`
	Missing  []MissingNode `json:"missing,omitempty"` // by name
}

// MissingNode is a node that did not answer.
type MissingNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
	Idle   bool   `json:"idle,omitempty"` // it is not a member and runs no pods, so it has no traffic to report

	Forgotten bool `json:"forgotten,omitempty"` // it still has a Node object, but "cluster forget" keeps its daemon from joining
}

// Gaps returns the names of the missing nodes that may have seen traffic.
func (c Coverage) Gaps() []string {
	var out []string
	for _, m := range c.Missing {
		if !m.Idle {
			out = append(out, m.Node)
		}
	}
	return out
}

// Equal reports whether two responses cover the same nodes.
func (c Coverage) Equal(o Coverage) bool {
	sameNode := func(a, b MissingNode) bool { return a.Node == b.Node }
	return c.Answered == o.Answered && slices.EqualFunc(c.Missing, o.Missing, sameNode)
}

// SortMissing orders the missing nodes by name.
func (c *Coverage) SortMissing() {
	slices.SortFunc(c.Missing, func(a, b MissingNode) int { return strings.Compare(a.Node, b.Node) })
}

type scopeKey struct{}

// WithScope returns a context whose calls cover the nodes of s. A [Client] sends the scope to the daemon, and the
// server passes it to its backend in the same way.
func WithScope(ctx context.Context, s Scope) context.Context {
	if s.Report == nil {
		s.Report = func(Coverage) {}
	}
	return context.WithValue(ctx, scopeKey{}, s)
}

// ScopeOf returns the scope of a call, or false if it has none.
func ScopeOf(ctx context.Context) (Scope, bool) {
	s, ok := ctx.Value(scopeKey{}).(Scope)
	return s, ok
}

type namespaceKey struct{}

// WithNamespace returns a context that limits the result of [Client.Preview] to one namespace. The limit applies only if
// the previewed change is confined to that namespace. A server also passes the namespace of [Client.HistoryIn] in this way.
func WithNamespace(ctx context.Context, namespace string) context.Context {
	return context.WithValue(ctx, namespaceKey{}, namespace)
}

// NamespaceOf returns the namespace of [WithNamespace], or "".
func NamespaceOf(ctx context.Context) string {
	namespace, _ := ctx.Value(namespaceKey{}).(string)
	return namespace
}

type reportsSinceKey struct{}

// maxReportAge limits the age of the reports on which a command decides. A report can change although its node publishes
// nothing, for example if the node fails to write its rules.
const maxReportAge = time.Minute

// WithReportsSince returns a context whose calls may reuse the reports that the daemon has requested from other nodes since
// a time, so that the calls of one command share one survey. A [Client] accepts them for at most a minute. The daemon still asks
// the nodes that have published a change, those on which a previewed change could deny a call, and those whose rules are not
// confirmed. Older daemons always ask all nodes.
func WithReportsSince(ctx context.Context, since time.Time) context.Context {
	return context.WithValue(ctx, reportsSinceKey{}, since)
}

// ReportsSince returns the time of [WithReportsSince], or false if there is none.
func ReportsSince(ctx context.Context) (time.Time, bool) {
	since, ok := ctx.Value(reportsSinceKey{}).(time.Time)
	return since, ok
}

func sendScope(req *http.Request) {
	if since, ok := ReportsSince(req.Context()); ok { // an age is independent of the daemon's clock
		req.Header.Set(HeaderMaxAge, min(time.Since(since), maxReportAge).Truncate(time.Millisecond).String())
	}
	if namespace := NamespaceOf(req.Context()); namespace != "" && req.URL.Path == PathPreview {
		req.Header.Set(HeaderNamespace, url.PathEscape(namespace))
	}
	if s, ok := ScopeOf(req.Context()); ok {
		req.Header.Set(HeaderNodes, s.Node)
	}
}

// receiveCoverage passes an encoded Coverage to the scope of a call. A daemon of an older version sends none.
func (c *Client) receiveCoverage(ctx context.Context, data []byte) {
	s, ok := ScopeOf(ctx)
	if !ok {
		return
	}
	var coverage Coverage
	if err := json.Unmarshal(data, &coverage); err != nil {
		return
	}
	c.received(&coverage)
	s.Report(coverage)
}
