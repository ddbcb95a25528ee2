package flow

// Application is the application protocol of an edge, detected from its first bytes. It never affects a verdict.
type Application struct {
	Name       string `json:"name,omitempty"`
	ServerName string `json:"serverName,omitempty"` // the TLS server name (SNI)
	Seen       int    `json:"seen,omitempty"`       // number of connections on which it was detected; if Name is empty, number of failed detections
}

// maxApplicationSeen caps Application.Seen, so that an active edge is not rewritten to the store
// for every connection.
const maxApplicationSeen = 100

// Speaks records the application protocol that was detected on one connection of an edge, and returns the previous value.
// An empty name in detected means that the detection failed. The function same reports whether two names may denote the
// same protocol. If the edge already has a protocol and the detected one is different, the edge keeps its protocol.
func (g *Graph) Speaks(k Key, detected Application, same func(a, b string) bool) (previous Application) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.findLocked(k)
	if n == nil {
		return Application{}
	}
	previous = n.Application
	known := previous.Name != ""
	if !known && detected.Name != "" {
		previous.Seen = 0 // until the first success, Seen counts the failed detections
	}
	if known && (detected.Name == "" || !same(previous.Name, detected.Name)) {
		return previous
	}
	if previous.Seen >= maxApplicationSeen {
		return previous
	}
	if known && detected.Name == "TLS" && detected.ServerName == "" {
		detected = previous // the earlier result is more specific
	}
	detected.Seen = previous.Seen + 1
	n.Application = detected
	g.markDirtyLocked(n)
	return previous
}
