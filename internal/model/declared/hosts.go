package declared

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// origin is the place of a text.
type origin struct {
	names  string // begins the reason of a finding, such as "Its environment or arguments name"
	file   bool
	secret bool // only a word that is certainly a host may be reported
}

var ownSettings = origin{names: "Its environment or arguments name"}

// hostFinder resolves host names as one client would.
type hostFinder interface {
	// inside returns the workloads that a mention names. exact is true if the word can hardly mean anything else.
	inside(m *mention) (f Finding, exact, found bool)
	// isLocal reports whether a name with a dot is resolved by the cluster or container engine.
	isLocal(host string) bool
}

// resolve adds the findings of a scan, without their client. subject names the text in unknowns.
func (d *Declarations) resolve(s *scanner, from origin, hosts hostFinder, subject string) {
	for i := range s.mentions {
		m := &s.mentions[i]
		// A file has many fields such as "backend: redis" that select a driver.
		isHost := m.scheme != "" || m.role == hostValue || m.role == peerValue && (!from.file || m.port != 0)

		f, exact, found := hosts.inside(m)
		switch {
		case found:
			f.Hint = f.Hint || !isHost && !exact || m.prose
		case isOwnHost(m.host) || m.prose:
			continue
		case isOutside(m.host) && !hosts.isLocal(m.host) && (isHost || m.port != 0 && !from.file):
			f = outside(m.host, m)
			if f.Port == 0 {
				f.Record = m.record
			}
			_, err := netip.ParseAddr(m.host)
			exact = err == nil                                           // unlike a name, an address with a port is no password
			f.Hint = f.Hint || !isHost || m.port == 0 && isWeb(m.scheme) // such a URL is often only a link
		case hostName.MatchString(m.host) && (m.scheme != "" || isHost && (m.port != 0 || m.role == hostValue && !from.file)):
			if !slices.Contains([]string{"true", "false", "none", "null"}, m.host) {
				d.unknown(UnknownHost, subject, "it names "+m.host+", which is neither in the input nor known to run")
			}
			continue
		default:
			continue
		}

		if !from.secret || isHost || exact {
			f.Hint = f.Hint || m.hint
			f.Reason = from.names + " " + m.host + "."
			d.Findings = append(d.Findings, f)
		}
	}
}

// outside returns the finding for an outside host. Without a port, the name may as well be the workload's public one.
func outside(host string, m *mention) Finding {
	r := Reference{Host: host, Port: cmp.Or(m.port, schemePort(m.scheme)), Protocol: m.protocol}
	return Finding{Reference: r, Hint: r.Port == 0}
}

var (
	hostName    = regexp.MustCompile(`^[a-z][\w.-]*$`)
	outsideName = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]{2,63}$`)
)

func isOutside(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || outsideName.MatchString(host)
}

// isOwnHost reports whether a connection to a host stays in the workload.
func isOwnHost(host string) bool {
	a, _ := netip.ParseAddr(host)
	return a.IsLoopback() || a.IsUnspecified() || host == "localhost" || strings.HasSuffix(host, ".localhost")
}

// serviceIndex finds Services by "name.namespace" and by address.
type serviceIndex map[string]*identity.KubeService

func indexServices(v *identity.View) serviceIndex {
	out := serviceIndex{"kubernetes.default": {Namespace: APIService.Namespace, Name: APIService.Name}}
	for i := range v.Services {
		s := &v.Services[i]
		out[s.Name+"."+s.Namespace] = s
		for _, a := range s.Addrs {
			out[a.String()] = s
		}
	}
	return out
}

// clusterDNS is the hostFinder of the pods of one namespace.
type clusterDNS struct {
	view      *identity.View
	services  serviceIndex
	namespace string
}

func (c clusterDNS) inside(m *mention) (f Finding, exact, found bool) {
	s, qualified, ofPod := c.lookup(m.host)
	if s == nil || ofPod && !qualified && !m.isHost() && m.port == 0 { // such as the setting "cache.redis"
		return Finding{}, false, false
	}
	if s.ExternalName != "" {
		target, _, _ := c.lookup(s.ExternalName)
		if target == nil {
			f = outside(s.ExternalName, m)
			f.Alias = true
			if f.Port == 0 && len(s.Ports) == 1 {
				f.Port = s.Ports[0].Port
			}
			f.Hint = false
			return f, qualified || m.port != 0, !c.isLocal(s.ExternalName)
		}
		s = target
	}

	f.Service = identity.Service{Namespace: s.Namespace, Name: s.Name}
	f.Protocol = m.protocol
	f.Member = ofPod || isHeadless(s)
	wanted := cmp.Or(m.port, schemePort(m.scheme))
	for _, p := range s.Ports {
		if p.Port == wanted || m.portName != "" && p.Name == m.portName {
			f.Port = p.Port
			return f, true, true
		}
	}
	if isHeadless(s) {
		f.Port = m.port
	} else if m.port != 0 { // the Service does not forward this port
		f.Hint = true
	}
	return f, qualified, true
}

// lookup resolves [pod.]name[.namespace[.svc[.domain]]].
func (c clusterDNS) lookup(host string) (s *identity.KubeService, qualified, ofPod bool) {
	host, _, absolute := strings.Cut(host+".", ".svc.") // the added dot lets a final ".svc" match too
	host = strings.TrimRight(host, ".")
	_, parent, _ := strings.Cut(host, ".")
	s = cmp.Or(c.services[host], c.services[parent])
	if s != nil || absolute {
		return s, true, c.services[host] == nil
	}
	s = c.services[host+"."+c.namespace]
	if s != nil {
		return s, false, false
	}
	return c.services[parent+"."+c.namespace], false, true
}

// commonDomains are the top-level domains of more than two letters that are not mistaken for a namespace. Many others,
// such as "prod" and "shop", are more often one.
var commonDomains = []string{"com", "org", "net", "edu", "gov", "example", "internal", "local", "lan", "corp", "test"}

func (c clusterDNS) isLocal(host string) bool {
	labels := strings.Split(host, ".")
	last := labels[len(labels)-1]
	if slices.Contains(labels[1:], "svc") {
		return true
	}
	isDomain := len(last) == 2 || slices.Contains(commonDomains, last)
	return len(labels) == 2 && (!isDomain || len(c.view.In(last)) > 0)
}
