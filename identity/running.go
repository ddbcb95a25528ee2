package identity

// IsRunning reports whether the workload is known to run. One on another member may have no address here, because its
// addresses are local to its host.
func (w *Workload) IsRunning() bool { return w.Local || len(w.Addrs) > 0 || w.Source == SourceGossip }
