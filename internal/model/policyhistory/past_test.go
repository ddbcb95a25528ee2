package policyhistory

import "testing"

func TestRollbackOfRollbackWarns(t *testing.T) {
	for _, tt := range []struct {
		last  Generation
		warns bool
	}{
		{Generation{Cause: "apply"}, false},
		{Generation{Cause: "any other wording", Reverts: true}, true},
		{Generation{Cause: "rollback to 3"}, true}, // this and the next two were stored by v0.4.0
		{Generation{Cause: "not wanted: generation 4"}, true},
		{Generation{Cause: "not confirmed: generation 4"}, true},
	} {
		tt.last.Number = 5
		was, err := Log{Storage: &Memory{List: []Generation{tt.last}}}.Rollback(nil)
		if err != nil {
			t.Fatal(err)
		}
		if (len(was.Warnings) > 0) != tt.warns {
			t.Errorf("%s: warnings %q", tt.last.Cause, was.Warnings)
		}
	}
}
