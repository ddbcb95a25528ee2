package cli

// CountDetails is like [View.Omitted] for a list of which no item may be visible. label names the items.
func (v View) CountDetails(label string, n int) {
	if n > 0 && !v.details {
		v.Line("%s%d%s", label, n, OmissionNote)
	}
}
