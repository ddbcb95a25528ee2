package store

import (
	"errors"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// PutLearned writes what changed in graph and baseline.
func (s *Store) PutLearned(changed []flow.Edge, removed []flow.Key, known []flow.Known) error {
	if len(changed)+len(removed)+len(known) == 0 {
		return nil
	}
	return s.update("edges", func(tx *bbolt.Tx) error {
		edges, baseline := tx.Bucket(bucketEdges), tx.Bucket(bucketBaseline)
		for _, k := range removed {
			if err := edges.Delete([]byte(k.ID())); err != nil {
				return err
			}
		}
		for _, e := range changed {
			raw, err := flow.EncodeEdge(e)
			if err == nil {
				err = edges.Put([]byte(e.Key.ID()), raw)
			}
			if err != nil {
				return err
			}
		}
		for _, e := range known {
			raw, err := flow.EncodeKnown(e)
			if err == nil {
				err = baseline.Put([]byte(e.Key.ID()), raw)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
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
	edges, err := decodeAll(s.db, bucketEdges, flow.DecodeEdge)
	known, knownErr := decodeAll(s.db, bucketBaseline, flow.DecodeKnown)
	return edges, known, errors.Join(err, knownErr)
}

// bucketServices holds what services looked like, so that those without a workload can be named and
// selected: "namespace/name" → identity.Remembered.
var bucketServices = []byte("services")

// PutServices writes what changed of the services that are remembered.
func (s *Store) PutServices(changed []identity.Remembered, forgotten []identity.Service) error {
	if len(changed)+len(forgotten) == 0 {
		return nil
	}
	return s.update("services", func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketServices)
		if err != nil {
			return err
		}
		for i := range changed {
			if err := putJSON(b, changed[i].Service().String(), &changed[i]); err != nil {
				return err
			}
		}
		for _, f := range forgotten {
			if err := b.Delete([]byte(f.String())); err != nil {
				return err
			}
		}
		return nil
	})
}

// Services returns what PutServices wrote.
func (s *Store) Services() ([]identity.Remembered, error) {
	var out []identity.Remembered
	err := eachJSON(s.db, bucketServices, func(_ string, r identity.Remembered) { out = append(out, r) })
	return out, err
}

// bucketFormer holds one list, of former owners of addresses.
var bucketFormer = []byte("former owners")

// PutFormerOwners replaces the list of recent owners of addresses.
func PutFormerOwners(s *Store, list []identity.FormerOwner) error {
	return s.update("former owners", func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketFormer)
		if err != nil {
			return err
		}
		return putJSON(b, "latest", list)
	})
}

// FormerOwners returns the list that PutFormerOwners stored.
func FormerOwners(s *Store) (out []identity.FormerOwner, err error) {
	err = eachJSON(s.db, bucketFormer, func(_ string, list []identity.FormerOwner) { out = list })
	return out, err
}
