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
// [Resolvers] reads. The domains are in lower case and have no final dot. The result is nil only if the list is not known.
func SearchDomains(id string, runtimeConfig []byte) []string {
	var sent struct {
		DNS    struct{ Servers, Searches []string }
		Docker struct{ ResolvConf string }
	}
	_ = json.Unmarshal(runtimeConfig, &sent) // most requests have neither field
	if len(sent.DNS.Searches) > 0 {
		return plainDomains(sent.DNS.Searches)
	}
	text := cmp.Or(sent.Docker.ResolvConf, resolvConf(id))
	if text == "" && len(sent.DNS.Servers) > 0 {
		return []string{}
	}
	return searchList(text)
}

// searchList returns the search list in the text of a resolv.conf, or nil if the text is empty.
func searchList(text string) []string {
	if text == "" {
		return nil
	}
	var list []string
	for line := range strings.Lines(text) { // the last of these lines wins; see resolv.conf(5)
		if words := strings.Fields(line); len(words) > 0 && (words[0] == "search" || words[0] == "domain") {
			list = words[1:]
		}
	}
	return plainDomains(list)
}

func plainDomains(list []string) []string {
	out := []string{}
	for _, domain := range list[:min(len(list), maxSearchDomains)] {
		domain = strings.ToLower(strings.TrimSuffix(domain, "."))
		if plainDomain.MatchString(domain) {
			out = append(out, domain)
		}
	}
	return out
}

var plainDomain = regexp.MustCompile(`^[-\w]+(\.[-\w]+)*$`)
