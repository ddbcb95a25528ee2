package kubesync

import (
	"encoding/json"
	"testing"
)

func TestControllerRolls(t *testing.T) {
	for spec, want := range map[string]bool{
		`{"strategy": {"type": "Recreate"}}`:       true,
		`{"paused": true}`:                         false,
		`{"updateStrategy": {"type": "OnDelete"}}`: false,
		`{"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}}`: true,
		`{"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}}}`: false,
	} {
		var o controllerObject
		if err := json.Unmarshal([]byte(`{"spec": `+spec+`}`), &o); err != nil || o.rolls() != want {
			t.Errorf("%s: got %v and the error %v, want %v", spec, o.rolls(), err, want)
		}
	}
}
