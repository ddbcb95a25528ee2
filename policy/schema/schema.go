// Package schema provides the JSON Schemas (draft-07) of the native policy kinds for editors and external validators.
// They are generated from the types and field comments of package policy: go test ./policy/schema -update.
//
// [policy.Parse] checks more than the schemas do, such as that an exception lies within its block. The schemas accept
// everything that the parser accepts, except a missing spec and keys without a value.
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
