package config

import (
	"path/filepath"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// History is the history section of the configuration.
type History struct {
	Days     int           // days: age at which rows are removed; 0 records nothing
	Size     int           // size: MiB at which the oldest rows are removed
	Interval time.Duration // interval: period over which equal calls are summed in one row; a shorter one needs more space
	Store    string        // store: URL of the ClickHouse server that has the exported history, or file://PATH, a file that contains it; default: none
}

func decodeHistory(name, key string, value *yaml.Node, c *History) []error {
	if value.Kind != yaml.MappingNode {
		return []error{at(name, value, "%s: want a mapping of keys to values", key)}
	}
	return decodeFields(name, key+".", value, map[string]any{"days": &c.Days, "size": &c.Size, "interval": &c.Interval, "store": &c.Store})
}

func (c History) check(reject func(key, format string, args ...any)) {
	if c.Days < 0 || c.Days > 3660 {
		reject("history.days", "%d: want 1 to 3660, or 0 to record nothing", c.Days)
	}
	if c.Size < 1 || c.Size > 1<<20 {
		reject("history.size", "%d: want 1 to 1048576 (MiB)", c.Size)
	}
	if c.Interval < time.Second || c.Interval > 30*time.Minute {
		reject("history.interval", "%v: want 1s to 30m", c.Interval)
	}
	path, isFile := strings.CutPrefix(c.Store, "file://")
	isAbsoluteFile := isFile && filepath.IsAbs(path)
	if c.Store != "" && !isHTTPURL(c.Store) && !isAbsoluteFile {
		reject("history.store", "want a URL that begins with http:// or https://, or file:// and an absolute path") // it may have a password
	}
}
