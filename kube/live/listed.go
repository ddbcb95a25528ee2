package live

// Listed reports whether a complete list of a kind was read since the start.
func (s *Source) Listed(kind Kind) bool {
	for _, f := range s.followers {
		if f.kind == kind {
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.synced
		}
	}
	return false
}
