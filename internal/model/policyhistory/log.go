package policyhistory

import (
	"github.com/bulkhead-firewall/bulkhead/api"
)

// Storage keeps generations.
type Storage interface {
	// Generations calls f for each generation, newest first, until it returns false.
	Generations(f func(Generation) bool) error
	// Texts returns the texts of earlier versions of policies.
	Texts([]Hash) (map[Hash]string, error)
}

// Log is a policy history.
type Log struct {
	Storage
	// Since is 0 for a daemon's policy history, whose generations are counted from 1. In the history of Kubernetes objects
	// the numbers are Unix times, and Since is the time from which the policy history is complete.
	Since uint64
}

// List returns the newest generations without their changes, or all if limit is 0.
func (l Log) List(limit int) ([]api.Generation, error) {
	return l.list(limit, func(*Generation) bool { return true })
}

func (l Log) list(limit int, wanted func(*Generation) bool) ([]api.Generation, error) {
	out := []api.Generation{}
	err := l.Generations(func(g Generation) bool {
		if !wanted(&g) {
			return true
		}
		r := row(&g)
		r.Changes = nil
		out = append(out, r)
		return len(out) != limit
	})
	return out, err
}

// Show returns one generation with its changes, and with the texts of policies that the storage has.
func (l Log) Show(n uint64) (api.Generation, error) {
	g, err := l.find(n)
	if err != nil {
		return api.Generation{}, err
	}
	out := row(g)
	for i, c := range g.Changes {
		out.Changes[i].Before, out.Changes[i].After = l.textOf(c.Before), l.textOf(c.After)
	}
	return out, nil
}

// textOf returns a version of a policy, or "" if it is not kept. The current one is not.
func (l Log) textOf(version *PolicyState) string {
	if version == nil {
		return ""
	}
	texts, _ := l.Texts([]Hash{version.Text})
	if text := texts[version.Text]; text != OmittedText {
		return text
	}
	return ""
}

// Latest returns the newest generation that matches, or nil.
func (l Log) Latest(matches func(*Generation) bool) (found *Generation, err error) {
	err = l.Generations(func(g Generation) bool {
		if matches(&g) {
			found = &g
		}
		return found == nil
	})
	return found, err
}

func (l Log) find(n uint64) (*Generation, error) {
	g, err := l.Latest(func(g *Generation) bool { return g.Number <= n })
	if err != nil {
		return nil, err
	}
	if g != nil && g.Number == n {
		return g, nil
	}
	if err := l.reaches(n); err != nil {
		return nil, err
	}
	return nil, api.Errorf(api.NotFound, "generation %d is not known; bulkhead policy history lists them", n)
}

// reaches returns an error unless the state after generation n can be reconstructed.
func (l Log) reaches(n uint64) error {
	var newest, oldest uint64 // the range of generations whose resulting state is known
	_, err := l.Latest(func(g *Generation) bool {
		newest = max(newest, g.Number)
		oldest = g.Number - 1 // reverting g gives the state after its predecessor
		return oldest <= n
	})
	if l.Since != 0 {
		oldest = l.Since
	}
	switch {
	case err != nil:
		return err
	case n > newest && l.Since == 0:
		return api.Errorf(api.NotFound, "generation %d: the newest is %d; bulkhead policy history lists them", n, newest)
	case n < oldest:
		return api.Errorf(api.NotFound, "generation %d is not kept any more; the oldest to go back to is %d", n, oldest)
	}
	return nil
}

// Memory is a [Storage] in memory.
type Memory struct {
	List  []Generation // newest first
	texts map[Hash]string
}

// Generations implements [Storage].
func (m *Memory) Generations(f func(Generation) bool) error {
	for _, g := range m.List {
		if !f(g) {
			break
		}
	}
	return nil
}

// Texts implements [Storage].
func (m *Memory) Texts([]Hash) (map[Hash]string, error) { return m.texts, nil }
