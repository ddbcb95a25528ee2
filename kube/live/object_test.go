package live

import "testing"

// An object that an earlier version cached has no service account, which must not be read as "default".
func TestServiceAccount(t *testing.T) {
	for spec, want := range map[string]string{`{"serviceAccountName":"archivist"}`: "archivist", `{}`: ""} {
		data := []byte(`{"metadata":{"name":"backup","namespace":"shop"},"spec":` + spec + `}`)
		for _, source := range []string{"the API server", "the cache"} {
			o, err := Restore(Pods, data, nil)
			if err != nil {
				t.Fatal(err)
			}
			if o.Pod.ServiceAccount.String() != want {
				t.Errorf("%s from %s: got %q, want %q", spec, source, o.Pod.ServiceAccount, want)
			}
			data = o.Data
		}
	}
}
