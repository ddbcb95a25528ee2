package kubesync

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// Journal returns the entries that the kubectl plugin has written in a namespace, newest first.
func (k *API) Journal(ctx context.Context, namespace string) ([]policyhistory.Entry, error) {
	var journal struct {
		BinaryData map[string][]byte `json:"binaryData"`
	}
	switch err := k.Client().Get(ctx, "/api/v1/namespaces/"+namespace+"/configmaps/"+policyhistory.JournalName, &journal); {
	case apierrors.IsNotFound(err): // no command has written to this namespace
		return nil, nil
	case err != nil:
		return nil, err
	}
	return policyhistory.DecodeJournal(journal.BinaryData)
}
