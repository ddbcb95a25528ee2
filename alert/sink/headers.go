package sink

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// addHeaders sets the headers from TokenFile and HeadersFile. Errors never repeat the files' content.
func (c *Config) addHeaders(to http.Header) error {
	if c.TokenFile != "" {
		token, err := os.ReadFile(c.TokenFile)
		if err != nil {
			return err
		}
		to.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	if c.HeadersFile == "" {
		return nil
	}
	text, err := os.ReadFile(c.HeadersFile)
	if err != nil {
		return err
	}
	custom := http.Header{}
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, found := strings.Cut(line, ":")
		if !found || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return fmt.Errorf(`%s:%d: not an HTTP header; want "Name: value"`, c.HeadersFile, i+1)
		}
		custom.Add(name, strings.TrimSpace(value))
	}
	maps.Copy(to, custom)
	return nil
}
