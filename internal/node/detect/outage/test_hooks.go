package outage

// Check runs the checks that raise alerts once.
func (m *Monitor) Check() {
	m.checkNodes()
	m.checkRenames()
}
