package live

import "testing"

// TestReadiness checks that a pod's readiness is read, and that it survives in the stored form.
func TestReadiness(t *testing.T) {
	for conditions, want := range map[string]bool{
		``: false,
		`{"type": "Initialized", "status": "False"}, {"type": "Ready", "status": "True"}`: false,
		`{"type": "Ready", "status": "False", "reason": "ContainersNotReady"}`:            true,
		`{"type": "Ready", "status": "Unknown"}`:                                          true,
	} {
		data := []byte(`{"metadata": {"namespace": "shop", "name": "api"}, "status": {"conditions": [` + conditions + `]}}`)
		for range 2 {
			o, err := Restore(Pods, data, nil)
			if err != nil || o.Pod.Unready != want {
				t.Fatalf("%s: %+v, %v; want Unready %t", data, o, err, want)
			}
			data = o.Data
		}
	}
}
