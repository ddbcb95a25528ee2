package policy

import "github.com/bulkhead-firewall/bulkhead/internal/text/manifest"

// Split parts a file into its documents, as [Parse] does. Together they are the file, byte for byte.
func Split(data []byte) [][]byte {
	var out [][]byte
	for _, d := range manifest.Split(data) {
		out = append(out, d.Text)
	}
	return out
}
