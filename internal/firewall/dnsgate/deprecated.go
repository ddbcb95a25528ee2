package dnsgate

// Guarded reports whether responses are verified against the guards' log.
//
// Deprecated: nothing depends on it.
func (a *Answers) Guarded() bool { return a.guards != nil }
