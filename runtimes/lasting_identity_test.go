package runtimes

import (
	"encoding/json"
	"testing"
)

func TestLastingIdentity(t *testing.T) {
	const allocation = `"Env":["NOMAD_JOB_ID=store/periodic-1767225600","NOMAD_GROUP_NAME=db","NOMAD_ALLOC_ID=1"]`
	for response, want := range map[string]string{
		`{"Name":"/db-1","Config":{"Labels":{"com.hashicorp.nomad.alloc_id":"1"},` + allocation + `}}`:                    "store",
		`{"Name":"/db-1","Config":{` + allocation + `}}`:                                                                  "",
		`{"Name":"/zen_hopper","Config":{"Image":"registry.example:5000/a/backup:1.2"},"HostConfig":{"AutoRemove":true}}`: "backup",
		`{"Name":"/zen_hopper3","Config":{"Image":"backup@sha256:0a1b"},"HostConfig":{"AutoRemove":true}}`:                "backup",
		`{"Name":"/zen_hopper","Config":{"Image":"backup"}}`:                                                              "",
		`{"Name":"/nightly_backup","Config":{"Image":"backup"},"HostConfig":{"AutoRemove":true}}`:                         "",
	} {
		var i inspected
		if err := json.Unmarshal([]byte(response), &i); err != nil {
			t.Fatal(err)
		}
		if got := i.facts().NomadLabels()["com.hashicorp.nomad.job_name"] + i.facts().UnnamedImage(); got != want {
			t.Errorf("%s: got %q, want %q", response, got, want)
		}
	}
}
