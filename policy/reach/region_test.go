package reach

import (
	"slices"
	"testing"
)

func TestNamesIncludeLastProtocol(t *testing.T) {
	got := region{{at(254, 0), last}}.names()
	if want := []string{"protocol 254", "protocol 255"}; !slices.Equal(got, want) {
		t.Errorf("names are %q, want %q", got, want)
	}
}
