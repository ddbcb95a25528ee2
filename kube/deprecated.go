package kube

import (
	"bytes"
	"encoding/json"
)

// ReadDir reads the *.yaml, *.yml and *.json files of a directory in the order of their names. It skips subdirectories
// and files whose names begin with a dot.
//
// Deprecated: use ReadFiles.
func ReadDir(dir string) (*Inventory, error) { return ReadFiles(dir) }

// Foreign reports whether a file is JSON that cannot be a manifest: a list, or an object without a
// kind. Examples are probes, reports and editor settings.
//
// Deprecated: [ReadFiles] lists the kinds that it skips in Inventory.Unread.
func Foreign(data []byte) bool {
	data = bytes.TrimSpace(data)
	if !json.Valid(data) {
		return false
	}
	if data[0] != '{' {
		return true
	}
	var o struct {
		Kind json.RawMessage `json:"kind"`
	}
	return json.Unmarshal(data, &o) == nil && o.Kind == nil
}
