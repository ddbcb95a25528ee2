// Package manifest reads YAML manifests as kubectl does: [Text] decodes a file, [Split] separates its documents, and
// [Document.Root] parses one with line numbers. [Tag] and [Settle] say what the API server makes of a value without
// quotes.
//
// It knows no kind and no field: packages kube, policy and policy/suite do.
package manifest
