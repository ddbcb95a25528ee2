package store

import (
	"go.etcd.io/bbolt"
)

// The watched folders.
const (
	FolderPolicies  = "policies"
	FolderInventory = "inventory"
)

// PutFiles replaces the stored copy of a watched directory, which has the last valid text of each file, by path.
func (s *Store) PutFiles(folder string, texts map[string][]byte) error {
	return s.update(folder+" files", func(tx *bbolt.Tx) error { return putFiles(tx, folder, texts) })
}

// putFiles stores texts, to which it adds a nil entry for each stored file that must be deleted.
func putFiles(tx *bbolt.Tx, folder string, texts map[string][]byte) error {
	b, err := tx.Bucket(bucketFiles).CreateBucketIfNotExists([]byte(folder))
	if err != nil {
		return err
	}
	err = b.ForEach(func(k, _ []byte) error { // only marks removed files, because ForEach does not allow deleting
		if _, still := texts[string(k)]; !still {
			texts[string(k)] = nil
		}
		return nil
	})
	if err != nil {
		return err
	}
	return putRaw(b, texts)
}

// Files returns the files that PutFiles stored.
func (s *Store) Files(folder string) (map[string][]byte, error) {
	out := map[string][]byte{}
	err := s.db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucketFiles).Bucket([]byte(folder))
		if b == nil {
			return nil
		}
		return b.ForEach(func(k, v []byte) error {
			out[string(k)] = append([]byte{}, v...)
			return nil
		})
	})
	return out, err
}
