package identity

// Ownership is how a pod of the Kubernetes API came to belong to its service. The zero value means by its name, or unknown.
type Ownership uint8

const (
	ByOwner  Ownership = iota + 1 // a controller owns it
	ByLabels                      // it has no owner, and only its labels name the service
)

// noteOwner remembers the services that have a controller.
func (m *memory) noteOwner(w *Workload) {
	if w.Ownership == ByOwner {
		m.owned.Store(w.Service, true)
	}
}

// IsStray reports whether only its labels put a pod into the service of a controller.
func (ix *Index) IsStray(w *Workload) bool {
	if w.Ownership != ByLabels {
		return false
	}
	_, owned := ix.memory.owned.Load(w.Service)
	return owned
}
