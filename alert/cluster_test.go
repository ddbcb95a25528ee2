package alert

import (
	"reflect"
	"testing"
	"time"
)

// Earlier releases raise the alerts of kind Cluster without details, and their nodes must still agree on the ID.
func TestAdviceChangesNothingElseOfClusterAlert(t *testing.T) {
	advised := Misconduct{Other: "b", What: "a forged record"}.Alert("a")
	bare := advised
	bare.Details = nil

	f, earlier := newTestFolder(), newTestFolder()
	got, want := f.see(time.Hour, advised, bare, advised), earlier.see(time.Hour, bare, bare, bare)
	if len(got) == 0 {
		t.Fatal("no alert was sent")
	}
	for _, a := range got {
		if list := a.Details.Advice; len(list) != 2 || list[1].Command != "bulkhead cluster forget --help" {
			t.Errorf("got the advice %v, want two commands that only print help", list)
		}
		a.Details.Advice = nil
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
