package docker

import (
	"strings"
	"testing"
)

func TestIsNomadIdentity(t *testing.T) {
	longest := "NOMAD_JOB_ID=" + strings.Repeat("é", maxNomadValue)
	for entry, want := range map[string]bool{
		"NOMAD_JOB_ID=shop":      true,
		"NOMAD_GROUP_NAME=a=b":   true,
		"NOMAD_ALLOC_ID=1":       true,
		longest:                  true,
		longest + "x":            false,
		"NOMAD_JOB_ID":           false,
		"NOMAD_JOB_ID=":          false,
		"NOMAD_JOB_ID=a\nb":      false,
		"NOMAD_JOB_ID_KEY=shop":  false,
		"NOMAD_TOKEN=not-shared": false,
	} {
		if got := isNomadIdentity(entry); got != want {
			t.Errorf("isNomadIdentity(%q) = %t, want %t", entry, got, want)
		}
	}
}
