// Package learned owns the learned edges of a node: its graph and baseline, and its copy of the cluster's archive. It
// combines them with the edges of other nodes, corrects the names of their ends (attribute.go), and decides how long
// they are kept (retention.go). Transports such as gossip and ServiceGraph objects only pass edges in and out.
package learned

import (
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned/archive"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// ClusterLimits limits a graph that combines the edges of several nodes.
var ClusterLimits = flow.Limits{Edges: 262_144, PerClient: 16_384}

// Options are the dependencies of the [Store].
type Options struct {
	Log        *slog.Logger
	Now        func() time.Time
	Disk       *store.Store
	Index      *identity.Index
	LabelOrder []string
	// Remote returns the edges that other nodes publish. They are not modified.
	Remote func() []flow.Edge
	// Learning reports whether a service is in mode learn.
	Learning func(identity.Service) bool
	// Changed is called when there is something to store.
	Changed func()
}

// Store has everything that the node has learned. It is safe for concurrent use, as are its fields.
type Store struct {
	Graph    *flow.Graph // the edges that this node has observed or decided
	Baseline *flow.Baseline

	o         Options
	archive   *archive.Archive
	forgotten forgottenEnds
	holds     atomic.Pointer[holdChanges]
}

// New returns an empty Store.
func New(o Options) *Store {
	return &Store{
		Graph:    flow.NewGraph(flow.Limits{}),
		Baseline: flow.NewBaseline(flow.Limits{}),
		o:        o,
		archive:  archive.New(o.Index, o.Now),
	}
}

// Load reads the stored edges. The daemon can work without them, so errors are only logged.
func (s *Store) Load() {
	edges, known, err := s.o.Disk.Learned()
	if err != nil {
		s.o.Log.Error("learned edges lost", "err", err)
	}
	s.Graph.Restore(edges)
	s.Baseline.Restore(known)
	archived, err := store.Archive(s.o.Disk)
	if err := errors.Join(err, s.archive.Restore(archived)); err != nil {
		s.o.Log.Error("archived edges lost", "err", err)
	}
}

// SaveArchive writes the changes of the archive. After an error they stay pending. Calls must not overlap.
func (s *Store) SaveArchive() error {
	return s.archive.Save(func(entries map[string][]byte) error { return store.PutArchive(s.o.Disk, entries) })
}

// Learn adds an allowed connection to the baselines of those of its services that are in mode learn.
func (s *Store) Learn(seen flow.Sighting, at time.Time) {
	for _, k := range append([]flow.Key{seen.Key}, seen.More...) {
		for _, end := range []flow.End{k.Client, k.Server} {
			if end.Kind == identity.Pod {
				s.FollowMode(end.Service) // a service of another node may have appeared since the last change of modes
			}
		}
	}
	s.Baseline.Learn(seen, at)
}

// FollowMode opens the baseline of a service in mode learn, and locks it otherwise.
func (s *Store) FollowMode(svc identity.Service) {
	if s.o.Learning(svc) {
		s.Baseline.Open(svc)
	} else {
		s.Baseline.Lock(svc, s.o.Now())
	}
}

// AllEdges returns the local graph merged with the edges of other nodes and the archive, with the holds of the latest
// review.
func (s *Store) AllEdges() *flow.Graph { return s.merged(s.holds.Load()) }

// UnreviewedEdges is like AllEdges, but keeps every hold. It is the input of a review.
func (s *Store) UnreviewedEdges() *flow.Graph { return s.merged(nil) }

func (s *Store) merged(holds *holdChanges) *flow.Graph {
	remote := s.o.Remote()
	if len(remote)+s.archive.Len() == 0 {
		return s.Graph
	}
	return s.combine(holds, s.Graph.Edges(), remote, s.archive.Edges())
}

// CallsToHosts returns those of AllEdges whose server is an outside host with one of some names. It combines only those,
// so it is much cheaper.
func (s *Store) CallsToHosts(isNamed func(string) bool) []flow.Edge {
	hasName := func(name flow.Seen[flow.DNSName]) bool { return isNamed(string(name.What)) }
	only := func(edges []flow.Edge) (out []flow.Edge) {
		for i := range edges {
			e := &edges[i]
			if e.Server.Kind == identity.World && (isNamed(e.Server.Name) || slices.ContainsFunc(e.Names.Items, hasName)) {
				out = append(out, *e)
			}
		}
		return out
	}
	return s.combine(s.holds.Load(), only(s.Graph.Edges()), only(s.o.Remote()), only(s.archive.Edges())).Edges()
}

func (s *Store) combine(holds *holdChanges, local, remote, archived []flow.Edge) *flow.Graph {
	g := flow.NewGraph(ClusterLimits)
	g.Restore(local)
	g.Restore(holds.applyTo(s.attributed(remote)))
	g.Import(holds.applyTo(s.attributed(archived)))
	return g
}

// Merge archives edges that no running node publishes, and reports whether that changed anything. It is idempotent.
func (s *Store) Merge(edges []flow.Edge) (changed bool) {
	return s.updateArchive(func() { s.archive.Add(edges) })
}

func (s *Store) updateArchive(update func()) (changed bool) {
	before := s.archive.Version()
	update()
	changed = s.archive.Version() != before
	if changed {
		s.o.Changed()
	}
	return changed
}

// Summary describes a node's copy of the archive.
type Summary = archive.Summary

// ArchiveSummary describes this node's copy of the archive.
func (s *Store) ArchiveSummary() Summary { return s.archive.Summary() }

// ArchiveVersion changes whenever the archived edges or the result of Accepts may have changed.
func (s *Store) ArchiveVersion() uint64 { return s.archive.Version() }

// ArchiveFullness returns the used share of the archive's limit.
func (s *Store) ArchiveFullness() float64 { return s.archive.Fullness() }

// PullArchive merges another node's copy. fetch sends a request to that node's [Store.ServeArchive].
func (s *Store) PullArchive(theirs Summary, fetch func(request []byte) ([]byte, error)) (err error) {
	s.updateArchive(func() { err = s.archive.Pull(theirs, fetch) })
	return err
}

// ServeArchive responds to a request of [Store.PullArchive].
func (s *Store) ServeArchive(request []byte) ([]byte, error) { return s.archive.Serve(request) }
