package servicegraph

import (
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// HeartbeatSuffix turns the name of the daemons' DaemonSet into that of the heartbeat.
const HeartbeatSuffix = "-graphs"

const (
	incompleteKey   = "bulkhead.dev/incomplete"
	incompleteInKey = "bulkhead.dev/incomplete-in"
	pendingKey      = "bulkhead.dev/pending"
	// pendingBuckets is the number of groups into which namespaces are hashed.
	pendingBuckets = 1024
)

// Heartbeat reports when the ServiceGraph objects were last compared with the learned edges. The objects cannot show this,
// because an unchanged object is not written again. The heartbeat is stored in a Lease that every user can read, so it
// contains hashes of namespaces instead of their names.
type Heartbeat struct {
	At         time.Time
	ValidFor   time.Duration // the next one is overdue after this time
	Incomplete bool          // some nodes did not report all of their connections
	pending    []string      // the sorted hash buckets of the namespaces with unwritten changes

	incompleteIn []string // the same of the namespaces that Incomplete concerns; empty for all
}

func bucketOf(namespace string) string {
	h := fnv.New32a()
	h.Write([]byte(namespace))
	return strconv.Itoa(int(h.Sum32() % pendingBuckets))
}

// AddPending records that a change in a namespace is not written yet.
func (h *Heartbeat) AddPending(namespace string) { h.pending = withBucket(h.pending, namespace) }

func withBucket(sorted []string, namespace string) []string {
	bucket := bucketOf(namespace)
	if i, found := slices.BinarySearch(sorted, bucket); !found {
		return slices.Insert(sorted, i, bucket)
	}
	return sorted
}

// AddIncomplete records that connections of a namespace may be missing.
func (h *Heartbeat) AddIncomplete(namespace string) {
	if !h.IsIncomplete(namespace) {
		h.Incomplete, h.incompleteIn = true, withBucket(h.incompleteIn, namespace)
	}
}

// IsIncomplete reports whether connections of a namespace may be missing.
func (h *Heartbeat) IsIncomplete(namespace string) bool {
	return h.Incomplete && (len(h.incompleteIn) == 0 || slices.Contains(h.incompleteIn, bucketOf(namespace)))
}

// Pending reports whether a change in a namespace may not be written yet.
func (h *Heartbeat) Pending(namespace string) bool {
	return slices.Contains(h.pending, bucketOf(namespace))
}

// LeasePath returns the path of the Lease "namespace/name".
func LeasePath(name string) string {
	return "/apis/coordination.k8s.io/v1/namespaces/" + strings.Replace(name, "/", "/leases/", 1)
}

// Lease returns the heartbeat as the Lease "namespace/name".
func (h *Heartbeat) Lease(name string) *coordinationv1.Lease {
	namespace, name, _ := strings.Cut(name, "/")
	return &coordinationv1.Lease{
		TypeMeta: metav1.TypeMeta{APIVersion: "coordination.k8s.io/v1", Kind: "Lease"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: namespace,
			Name:      name,
			Annotations: map[string]string{
				incompleteKey:   strconv.FormatBool(h.Incomplete),
				incompleteInKey: strings.Join(h.incompleteIn, " "),
				pendingKey:      strings.Join(h.pending, " "),
			},
		},
		Spec: coordinationv1.LeaseSpec{
			RenewTime:            new(metav1.NewMicroTime(h.At)),
			LeaseDurationSeconds: new(int32(h.ValidFor / time.Second)),
		},
	}
}

// HeartbeatOf is the inverse of [Heartbeat.Lease].
func HeartbeatOf(l *coordinationv1.Lease) Heartbeat {
	return Heartbeat{
		At:           ptr.Deref(l.Spec.RenewTime, metav1.MicroTime{}).Time,
		ValidFor:     time.Duration(ptr.Deref(l.Spec.LeaseDurationSeconds, 0)) * time.Second,
		Incomplete:   l.Annotations[incompleteKey] != "false",
		pending:      strings.Fields(l.Annotations[pendingKey]),
		incompleteIn: strings.Fields(l.Annotations[incompleteInKey]),
	}
}
