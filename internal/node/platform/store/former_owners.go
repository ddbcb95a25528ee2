package store

import (
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// bucketFormer has lists of former owners of addresses, keyed by the time of their write. Earlier releases wrote a
// single list with another key.
var bucketFormer = []byte("former owners")

// FormerKept is how long former owners of addresses are stored. Clients may retry an address for hours.
const FormerKept = 24 * time.Hour

// formerPerKey keeps each list within about one page. bbolt rewrites a value whenever a key is added beside it, and needs
// contiguous pages for it, so a large value would make the file grow although it has enough free pages.
const formerPerKey = 4

// FormerOwnersChange adds former owners of addresses, and removes those that were stored more than FormerKept ago.
type FormerOwnersChange struct {
	Added   []identity.FormerOwner
	Now     time.Time
	Replace bool // Added is complete, so remove all others
}

func putFormerOwners(tx *bbolt.Tx, c FormerOwnersChange) error {
	if len(c.Added) == 0 {
		return nil
	}
	b, err := tx.CreateBucketIfNotExists(bucketFormer)
	if err != nil {
		return err
	}
	keyOf := func(t time.Time) string { return t.UTC().Format("20060102T150405.000000000") }
	cursor := b.Cursor()
	expired := keyOf(c.Now.Add(-FormerKept))
	var obsolete [][]byte
	for key, _ := cursor.First(); key != nil; key, _ = cursor.Next() {
		if !c.Replace && string(key) >= expired {
			break
		}
		obsolete = append(obsolete, key)
	}
	for _, key := range obsolete {
		if err := b.Delete(key); err != nil {
			return err
		}
	}
	for list := range slices.Chunk(c.Added, formerPerKey) {
		for b.Get([]byte(keyOf(c.Now))) != nil { // an earlier list has this time
			c.Now = c.Now.Add(time.Nanosecond)
		}
		if err := putJSON(b, keyOf(c.Now), list); err != nil {
			return err
		}
	}
	return nil
}

// FormerOwners returns the stored former owners of addresses, oldest first.
func FormerOwners(s *Store) (out []identity.FormerOwner, err error) {
	err = each(s.db, bucketFormer, decodeJSON[[]identity.FormerOwner], func(_ string, list []identity.FormerOwner) {
		out = append(out, list...)
	})
	slices.SortStableFunc(out, func(a, b identity.FormerOwner) int { return a.Until.Compare(b.Until) })
	return out, err
}
