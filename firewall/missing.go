package firewall

// Missing returns the tables that [Open] expected and did not find, as "family name". For a workload that had rules
// before, those tables were not filtering. A table whose standby copy took over is not missing.
func (ns *Namespace) Missing() []string { return ns.missing }

// findMissing compares the expected tables with those that were just read.
func (ns *Namespace) findMissing(expected *Ruleset) (missing []string) {
	for _, t := range ns.placed(expected).Tables {
		if ns.have.table(t) == nil && !ns.standby.covers(t) {
			missing = append(missing, t.Family.String()+" "+t.Name)
		}
	}
	return missing
}
