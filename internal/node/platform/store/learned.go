package store

import (
	"errors"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Observed is the changes of everything that is learned from traffic.
type Observed struct {
	Edges   []flow.Edge
	Removed []flow.Key // edges
	Known   []flow.Known

	Services  []identity.Remembered
	Forgotten []identity.Service

	Former FormerOwnersChange
}

// PutObserved writes the changes in one transaction.
func PutObserved(s *Store, o Observed) error {
	if len(o.Edges)+len(o.Removed)+len(o.Known)+len(o.Services)+len(o.Forgotten)+len(o.Former.Added) == 0 {
		return nil
	}
	return s.updateShared("edges", func(tx *bbolt.Tx) error {
		return errors.Join(putEdges(tx, &o), putServices(tx, &o), putFormerOwners(tx, o.Former))
	})
}

func putEdges(tx *bbolt.Tx, o *Observed) error {
	baseline := tx.Bucket(bucketBaseline)
	edges := tx.Bucket(bucketEdges)
	// Edges are written in runs of adjacent keys, so nothing is added later to the first part of a split page. With the
	// default FillPercent of 0.5, that part would hold only two edges of 700 bytes, which is a third of a page.
	edges.FillPercent = 0.9
	for _, k := range o.Removed {
		if err := edges.Delete([]byte(k.ID())); err != nil {
			return err
		}
	}
	for _, e := range o.Edges {
		raw, err := flow.EncodeEdge(e)
		if err == nil {
			err = edges.Put([]byte(e.Key.ID()), raw)
		}
		if err != nil {
			return err
		}
	}
	for _, e := range o.Known {
		raw, err := flow.EncodeKnown(e)
		if err == nil {
			err = baseline.Put([]byte(e.Key.ID()), raw)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DeleteKnown deletes edges from the baseline.
func DeleteKnown(s *Store, keys []flow.Key) error {
	if len(keys) == 0 {
		return nil
	}
	return s.update("baseline", func(tx *bbolt.Tx) error {
		for _, k := range keys {
			if err := tx.Bucket(bucketBaseline).Delete([]byte(k.ID())); err != nil {
				return err
			}
		}
		return nil
	})
}

// Learned returns the graph and the baseline. Unreadable records are skipped and reported in the error.
func (s *Store) Learned() ([]flow.Edge, []flow.Known, error) {
	edges, err := readList(s.db, bucketEdges, flow.DecodeEdge)
	known, knownErr := readList(s.db, bucketBaseline, flow.DecodeKnown)
	return edges, known, errors.Join(err, knownErr)
}

// bucketServices holds the labels of services, so that those without a workload can be named and selected:
// "namespace/name" → identity.Remembered.
var bucketServices = []byte("services")

func putServices(tx *bbolt.Tx, o *Observed) error {
	records := map[string]*identity.Remembered{}
	for i := range o.Services {
		records[o.Services[i].Service().String()] = &o.Services[i]
	}
	for _, f := range o.Forgotten {
		records[f.String()] = nil
	}
	return putEach(tx, bucketServices, records)
}

// Services returns the remembered services.
func (s *Store) Services() ([]identity.Remembered, error) {
	return readList(s.db, bucketServices, decodeJSON[identity.Remembered])
}
