package runtimes

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strings"
)

// maxSearchDomains is the limit of Kubernetes.
const maxSearchDomains = 32

// SearchDomains returns the search list of a container, from the runtimeConfig of its ADD or else from the file that
// [Resolvers] reads. The domains are in lower case and have no final dot.
func SearchDomains(id string, runtimeConfig []byte) []string {
	var sent struct {
		DNS    struct{ Searches []string }
		Docker struct{ ResolvConf string }
	}
	_ = json.Unmarshal(runtimeConfig, &sent) // most requests have neither field
	list := sent.DNS.Searches
	if len(list) == 0 {
		for line := range strings.Lines(cmp.Or(sent.Docker.ResolvConf, resolvConf(id))) {
			if words := strings.Fields(line); len(words) > 0 && words[0] == "search" {
				list = words[1:]
			}
		}
	}

	var out []string
	for _, domain := range list[:min(len(list), maxSearchDomains)] {
		if domain = strings.ToLower(strings.TrimSuffix(domain, ".")); plainDomain.MatchString(domain) {
			out = append(out, domain)
		}
	}
	return out
}

var plainDomain = regexp.MustCompile(`^[-\w]+(\.[-\w]+)*$`)
