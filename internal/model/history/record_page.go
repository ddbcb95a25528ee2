package history

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Page collects the first rows from a time on, in constant memory and from input in any order. A page ends at a time
// instead of a position, so one value continues a query on all nodes.
type Page[T any] struct {
	rows   []*T
	timeOf func(*T) time.Time
	limit  int
	trimAt int

	// Positions are Unix milliseconds times sign. The page has those from start to just before end.
	sign, start, end int64
}

// NewPage returns the empty page of a query, which must have a limit.
func NewPage[T any](q api.RecordQuery, timeOf func(*T) time.Time) *Page[T] {
	p := &Page[T]{timeOf: timeOf, limit: q.Limit, trimAt: q.Limit, sign: 1, start: math.MinInt64, end: math.MaxInt64}
	if q.Newest {
		p.sign = -1
	}
	if !q.Page.IsZero() {
		p.start = p.position(q.Page)
	}
	return p
}

func (p *Page[T]) position(t time.Time) int64 { return p.sign * t.UnixMilli() }

// Overlaps reports whether a row of a period can belong to the page.
func (p *Page[T]) Overlaps(first, last time.Time) bool {
	a, b := p.position(first), p.position(last)
	return max(a, b) >= p.start && min(a, b) < p.end
}

// EndBefore leaves a period to later pages, unless this page would then not advance.
func (p *Page[T]) EndBefore(first, last time.Time) {
	if at := min(p.position(first), p.position(last)); at > p.start {
		p.end = min(p.end, at)
	}
}

// Add adds a row if it belongs to the page.
func (p *Page[T]) Add(row T) {
	if t := p.timeOf(&row); p.Overlaps(t, t) {
		p.rows = append(p.rows, &row)
	}
	if len(p.rows) > p.trimAt {
		p.trim()
	}
}

// Merge adds the page of one node, which ends before next unless that is zero.
func (p *Page[T]) Merge(rows []T, next time.Time) {
	if !next.IsZero() {
		p.EndBefore(next, next)
	}
	for _, row := range rows {
		p.Add(row)
	}
}

// trim ends the page at the first new time beyond the limit.
func (p *Page[T]) trim() {
	at := func(row *T) int64 { return p.position(p.timeOf(row)) }
	slices.SortStableFunc(p.rows, func(a, b *T) int { return cmp.Compare(at(a), at(b)) })
	for i := p.limit; i < len(p.rows); i++ {
		if at(p.rows[i]) != at(p.rows[i-1]) {
			p.end = min(p.end, at(p.rows[i]))
			break
		}
	}
	p.rows = slices.DeleteFunc(p.rows, func(row *T) bool { return at(row) >= p.end })
	p.trimAt = max(len(p.rows), p.limit) * 5 / 4
}

// Rows returns the rows, oldest first, and the start of the next page or zero.
func (p *Page[T]) Rows() (rows []T, next time.Time) {
	p.trim()
	slices.SortStableFunc(p.rows, func(a, b *T) int { return p.timeOf(a).Compare(p.timeOf(b)) })
	rows = make([]T, len(p.rows))
	for i, row := range p.rows {
		rows[i] = *row
	}
	if p.end != math.MaxInt64 {
		next = time.UnixMilli(p.sign * p.end).UTC()
	}
	return rows, next
}
