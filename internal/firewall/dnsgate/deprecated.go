package dnsgate

// Guarded says whether answers are believed as the guards saw them.
//
// Deprecated: nothing depends on it.
func (a *Answers) Guarded() bool { return a.guards != nil }
