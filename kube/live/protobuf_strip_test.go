package live

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/randfill"
)

// TestStripKeepsWhatIsRead fills every field of pods and nodes, and compares their protobuf with their JSON.
func TestStripKeepsWhatIsRead(t *testing.T) {
	type message interface{ Marshal() ([]byte, error) }
	for seed := range int64(20) {
		fill := randfill.NewWithSeed(seed).NilChance(0).NumElements(1, 2).Funcs(
			func(f *metav1.FieldsV1, _ randfill.Continue) { f.SetRawBytes([]byte("{}")) },
			func(p *corev1.Protocol, _ randfill.Continue) { *p = corev1.ProtocolUDP },
			func(p *corev1.ContainerRestartPolicy, _ randfill.Continue) { *p = corev1.ContainerRestartPolicyAlways },
			func(p *corev1.PodConditionType, _ randfill.Continue) { *p = corev1.PodReady })
		for kind, object := range map[Kind]message{Pods: &corev1.Pod{}, Nodes: &corev1.Node{}} {
			fill.Fill(object)
			encoded, err := object.Marshal()
			if err != nil {
				t.Fatal(err)
			}
			data, err := toJSON(kind, encoded, nil)
			if err != nil {
				t.Fatal(err)
			}
			whole := marshal(object)
			if kind == Pods && len(data) > len(whole)*2/3 {
				t.Errorf("%d of %d bytes are decoded", len(data), len(whole))
			}
			got, gotErr := Restore(kind, data, nil)
			want, wantErr := Restore(kind, whole, nil)
			if gotErr != nil || wantErr != nil || string(withoutDigest(got).Data) != string(want.Data) {
				t.Fatalf("%s, seed %d: %v, %v\n got %s\nwant %s", kind, seed, gotErr, wantErr, got.Data, want.Data)
			}
		}
	}
}
