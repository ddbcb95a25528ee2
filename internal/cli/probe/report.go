package probe

import (
	"slices"
	"strings"
)

// States of a result or a finding.
const (
	stateOK   = "ok"
	stateWarn = "warn" // the path could not be verified
	stateFail = "fail"
)

// Report is the outcome of a probe.
type Report struct {
	Image    string     `json:"image"`
	Nodes    []string   `json:"nodes"` // the server is on the first
	Paths    []Path     `json:"paths"`
	Omitted  []Omission `json:"omitted,omitempty"`
	Findings []Finding  `json:"findings"`
}

// Path has the results of one path, by the name of the phase. A path that fails its control has no others.
type Path struct {
	Name    string            `json:"name"`
	Results map[string]Result `json:"results"`
}

// Omission is a kind of path that the cluster refused to set up.
type Omission struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
}

// Result is the outcome of a path in one phase.
type Result struct {
	State   string `json:"state"`
	Passed  bool   `json:"passed"`
	Error   string `json:"error,omitempty"`   // of the call
	Explain string `json:"explain,omitempty"` // the daemon's verdict
}

// Finding is one cause, with the paths that it affects.
type Finding struct {
	State string   `json:"state"`
	Text  string   `json:"text"`
	Do    string   `json:"do"`
	Paths []string `json:"paths,omitempty"`
}

// Failed reports whether the installation is faulty, or nothing could be verified.
func (r *Report) Failed() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.State == stateFail })
}

// Table returns a header and a row for each path.
func (r *Report) Table() (header []string, rows [][]string) {
	header = []string{"PATH"}
	for _, ph := range phases {
		header = append(header, strings.ToUpper(ph.name))
	}
	for _, p := range r.Paths {
		row := []string{p.Name}
		for _, ph := range phases {
			row = append(row, p.Results[ph.name].cell())
		}
		rows = append(rows, row)
	}
	for _, o := range r.Omitted {
		rows = append(rows, append([]string{o.Path, "not offered"}, slices.Repeat([]string{"-"}, len(phases)-1)...))
	}
	return header, rows
}

func (r Result) cell() string {
	text := "blocked"
	if r.Passed {
		text = "passed"
	}
	switch r.State {
	case "":
		return "-"
	case stateOK:
		return text
	}
	return strings.ToUpper(r.State) + ": " + text
}

// record stores the result of a path test. If cause is not nil, it is a problem with the daemons, and replaces the
// diagnosis of every failure outside the control phase.
func (r *Report) record(t *pathTest, cause *Finding) {
	result := Result{State: stateOK, Passed: t.passed(), Error: t.failure, Explain: t.explained.Verdict}
	if f := diagnose(t); f != nil {
		if cause != nil && t.phase != control {
			f = cause
		}
		result.State = f.State
		r.add(f, t.name)
	}
	r.Paths[t.row].Results[t.phase.name] = result
}

// add adds a finding for a path, which may be empty. If the report already has that finding, only the path is added to it.
func (r *Report) add(f *Finding, path string) {
	i := slices.IndexFunc(r.Findings, func(g Finding) bool { return g.State == f.State && g.Text == f.Text })
	if i < 0 {
		i = len(r.Findings)
		r.Findings = append(r.Findings, *f)
	}
	if merged := &r.Findings[i]; path != "" && !slices.Contains(merged.Paths, path) {
		merged.Paths = append(merged.Paths, path)
	}
}
