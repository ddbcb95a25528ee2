package identity

// IsRunning reports whether the workload is known to be running. A workload reported by another gossip member may have
// no address here, because its addresses are valid only on its own host.
func (w *Workload) IsRunning() bool { return w.Local || len(w.Addrs) > 0 || w.Source == SourceGossip }
