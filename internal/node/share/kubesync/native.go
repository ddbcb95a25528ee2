package kubesync

import (
	"context"
	"crypto/sha256"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// NativeObject is the latest version of an object of a kind that Bulkhead defines.
type NativeObject struct {
	live.Reference
	ResourceVersion string
	Generation      int64
	Status          live.PolicyStatus
	Problem         string // why it is not active as written
	Overridden      bool   // a policy of another source has its name

	content [sha256.Size]byte // hash of everything but the status
	text    store.Hash        // hash of the policy
}

// Defines reports whether a policy comes from this version of the object. An earlier version stays active if this one
// is unusable.
func (o *NativeObject) Defines(p desired.Policy) bool {
	return p.From == store.SourceKubernetes && (o.Problem == "" || store.HashOf(p.Text) == o.text)
}

// putPolicy queues a new version of a policy, unless only its status has changed. Every node receives each status, so
// these updates must cause no other work.
func (k *API) putPolicy(o *live.Object) {
	key := objectKey(o.Kind, o.Namespace, o.Name)
	k.mu.Lock()
	known := k.native[key]
	k.mu.Unlock()
	if known.content != sha256.Sum256(o.Data) {
		k.queue(map[string]*live.Object{key: o})
	}
	k.recordNative(o)
}

// recordNative must be called after the object is queued, so that NativeObjects returns only versions that are applied.
func (k *API) recordNative(o *live.Object) {
	if !o.Kind.Native() {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.native[objectKey(o.Kind, o.Namespace, o.Name)] = NativeObject{
		Reference:       live.Reference{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, UID: o.UID},
		ResourceVersion: o.ResourceVersion,
		Generation:      o.Generation,
		Status:          *o.Status,
		content:         sha256.Sum256(o.Data),
		text:            store.HashOf(o.Policy),
	}
}

// NativeObjects returns the objects of the native kinds. ok is false while changes are waiting to be applied.
func (k *API) NativeObjects() (list []NativeObject, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.policies) > 0 || k.applying {
		return nil, false
	}
	for key, o := range k.native {
		o.Problem = k.problems[key]
		o.Overridden = k.refused[key] != nil
		list = append(list, o)
	}
	return list, true
}

// WriteStatus replaces the status of an object, unless it has changed since NativeObjects returned it.
func (k *API) WriteStatus(ctx context.Context, o *NativeObject, status live.PolicyStatus) error {
	return k.source.WriteStatus(ctx, o.Reference, o.ResourceVersion, status)
}
