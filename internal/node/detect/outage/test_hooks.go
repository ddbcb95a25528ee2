package outage

// CloseEnded closes the alerts about removed nodes once.
func (m *Monitor) CloseEnded() { m.closeEnded() }

// Check runs the checks that raise alerts once.
func (m *Monitor) Check() { m.checkNodes() }
