// Package schema provides the JSON Schemas (draft-07) of the native policy kinds for editors and external validators.
// It is generated from the types of package policy and the comments of their fields by this package's test: go test
// ./policy/schema -update.
//
// The schema says what a document looks like; [policy.Parse] says more, such as that an exception lies
// within its block. What the parser takes, the schema takes, but for a spec that is left out and for
// keys without a value.
package schema

import "embed"

// Name is the file name of the schema of Policy, also in docs/schema.
const Name = "bulkhead.dev_v1alpha1_Policy.json"

//go:embed *.json
var files embed.FS

func fileName(kind string) string { return "bulkhead.dev_v1alpha1_" + kind + ".json" }

// Policy returns the schema of the Policy kind as JSON.
func Policy() []byte { return Of("Policy") }

// Of returns the schema of Policy, GlobalPolicy or AddressGroup as JSON, and nil for other kinds.
func Of(kind string) []byte {
	data, _ := files.ReadFile(fileName(kind))
	return data
}
