// Package declared finds dependencies that manifests declare and that were never observed.
//
// [References] reads the plain environment values and arguments of pods, and keeps only the Services that they
// name. [Unseen] compares these, CronJobs and Service ports with the learned edges.
package declared

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// Reference is a Service that a client's manifest names.
type Reference struct {
	Client  identity.Service
	Service identity.Service // namespace and name of the Service object
	Port    uint16           // one of the Service's; 0: not specified
}

var (
	// word matches a host name, address, flag or key, with an optional port.
	word = regexp.MustCompile(`([\w.-]+)(?::(\d+)\b)?`)
	// userinfo matches the credentials in a URL, which often equal a Service's name.
	userinfo = regexp.MustCompile(`//[^/@\s]*@`)
	// hostKey matches the variables and flags whose values are hosts.
	hostKey = regexp.MustCompile(`(?i)(^-h|host(name)?|addr(ess(es)?)?|url|uri|server|endpoint|broker|upstream|backend|seed|node)s?$`)
)

// References returns the Services that pods name, each once per client. order is the configured label order.
// Values from Secrets and ConfigMaps are not read.
func References(pods []corev1.Pod, v *identity.View, order []string) (out []Reference) {
	services := indexServices(v)
	found := map[Reference]bool{}
	for i := range pods {
		p := &pods[i]
		if p.Spec.HostNetwork {
			continue
		}
		client := kube.Workload(p, order).Service
		for _, text := range settingsOf(p) {
			for _, r := range services.namedIn(text, client) {
				if !found[r] {
					found[r] = true
					out = append(out, r)
				}
			}
		}
	}
	return out
}

// settingsOf returns the command line of each container of a pod, and its environment variables as NAME=VALUE.
func settingsOf(p *corev1.Pod) (texts []string) {
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		texts = append(texts, strings.Join(slices.Concat(c.Command, c.Args), " "))
		for _, env := range c.Env {
			texts = append(texts, env.Name+"="+env.Value)
		}
	}
	return texts
}

// serviceIndex finds Services by "name.namespace" and by address.
type serviceIndex map[string]*identity.KubeService

func indexServices(v *identity.View) serviceIndex {
	out := serviceIndex{}
	for i := range v.Services {
		s := &v.Services[i]
		out[s.Name+"."+s.Namespace] = s
		for _, a := range s.Addrs {
			out[a.String()] = s
		}
	}
	return out
}

// namedIn finds Services in a text. A bare name such as "redis" is also a common word, so it counts only in a
// URL, with one of the Service's ports, or after a key that asks for a host.
func (ix serviceIndex) namedIn(text string, client identity.Service) (out []Reference) {
	text = userinfo.ReplaceAllString(text, "//")
	afterKey := false // the next word is the value of a key such as DB_HOST, or continues a list of such values
	for _, m := range word.FindAllStringSubmatchIndex(text, -1) {
		before := text[:m[0]]
		host := text[m[2]:m[3]] // the first group of word; the second is the optional port
		after := text[m[1]:]
		port := ""
		if m[4] >= 0 {
			port = text[m[4]:m[5]]
		}
		inURL := strings.HasSuffix(before, "//")
		isHost := afterKey || inURL
		isKey := !isHost && hostKey.MatchString(host)
		listContinues := afterKey && strings.HasPrefix(after, ",")
		afterKey = isKey || listContinues

		isScheme := strings.HasPrefix(after, "://")
		inPath := !inURL && strings.HasSuffix(before, "/")
		s, qualified := ix.lookup(host, client.Namespace)
		if s == nil || isScheme || inPath {
			continue
		}
		r := Reference{Client: client, Service: identity.Service{Namespace: s.Namespace, Name: s.Name}}
		for _, p := range s.Ports {
			if port == strconv.Itoa(int(p.Port)) {
				r.Port = p.Port
			}
		}
		if qualified || isHost || r.Port != 0 {
			out = append(out, r)
		}
	}
	return out
}

// lookup resolves [pod.]name[.namespace[.svc[.domain]]] as the cluster's DNS would.
func (ix serviceIndex) lookup(host, namespace string) (s *identity.KubeService, qualified bool) {
	host, _, _ = strings.Cut(host+".", ".svc.") // the added dot lets a final ".svc" match too
	host = strings.TrimRight(host, ".")
	_, parent, _ := strings.Cut(host, ".")
	if s = cmp.Or(ix[host], ix[parent]); s != nil {
		return s, true
	}
	return cmp.Or(ix[host+"."+namespace], ix[parent+"."+namespace]), false
}
