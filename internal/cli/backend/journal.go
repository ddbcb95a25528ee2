package backend

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

const (
	maxEntries      = 100
	maxJournalBytes = 900 << 10 // compressed; a ConfigMap holds 1 MiB
)

var errTooLarge = errors.New("it is too large")

// journal is a ConfigMap with the recent changes that the plugin made. Users who may not write the central one keep
// theirs in the namespace of their policies.
type journal struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	BinaryData        map[string][]byte `json:"binaryData"`

	entries []policyhistory.Entry // newest first
}

func configMaps(namespace string) string { return "/api/v1/namespaces/" + namespace + "/configmaps" }

// readJournal returns the journal of a namespace, which is empty if it does not exist.
func (b *Cluster) readJournal(ctx context.Context, namespace string) (*journal, error) {
	j := &journal{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: policyhistory.JournalName},
	}
	if err := b.kube.Get(ctx, configMaps(namespace)+"/"+policyhistory.JournalName, j); api.HasCode(err, api.NotFound) {
		return j, nil
	} else if err != nil {
		return nil, err
	}
	if err := j.decode(); err != nil {
		return nil, err
	}
	return j, nil
}

// decode sets the entries from the data of the ConfigMap.
func (j *journal) decode() (err error) {
	if j.entries, err = policyhistory.DecodeJournal(j.BinaryData); err != nil {
		return api.Errorf(api.Internal, "ConfigMap %s/%s is not a journal of changes: %v; delete it to start a new one",
			j.Namespace, policyhistory.JournalName, err)
	}
	j.entries = slices.DeleteFunc(j.entries, func(e policyhistory.Entry) bool { return !e.IsValidIn(j.Namespace) })
	return nil
}

// encode stores the newest entries that fit.
func (j *journal) encode() error {
	for n := min(len(j.entries), maxEntries); n > 0; n = n * 3 / 4 {
		text, err := json.Marshal(j.entries[:n])
		if err != nil {
			return err
		}
		var data bytes.Buffer
		w := gzip.NewWriter(&data)
		_, _ = w.Write(text) // a buffer cannot fail
		_ = w.Close()
		if data.Len() <= maxJournalBytes && len(text) <= policyhistory.MaxJournalText {
			j.BinaryData = map[string][]byte{policyhistory.JournalKey: data.Bytes()}
			j.noteDropped(j.entries[n:])
			return nil
		}
	}
	return errTooLarge
}

// updateJournal edits the journal of a namespace. It calls edit again if another command wrote it in the meantime.
func (b *Cluster) updateJournal(ctx context.Context, namespace string, edit func(*journal)) error {
	const maxAttempts = 20
	for range maxAttempts {
		j, err := b.readJournal(ctx, namespace)
		if err != nil {
			return err
		}
		edit(j)
		if err := j.encode(); err != nil {
			return err
		}

		r := restclient.Request{Method: http.MethodPost, Path: configMaps(namespace), Body: j}
		if j.ResourceVersion != "" {
			r.Method = http.MethodPut
			r.Path += "/" + policyhistory.JournalName
		}
		if err := b.kube.Do(ctx, r, nil); !api.HasCode(err, api.Conflict) {
			return err
		}
	}
	return fmt.Errorf("other clients keep changing ConfigMap %s/%s", namespace, policyhistory.JournalName)
}
