package release

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/published"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// scrapeConvention is a way in which a pod or Service asks to be scraped.
type scrapeConvention struct {
	enable, port string // annotations
	setting      string // occurs in the configuration of a scraper that follows them
	program      string // the name of a scraper whose usual configuration does; may be empty
}

var scrapeConventions = []scrapeConvention{
	{"prometheus.io/scrape", "prometheus.io/port", "_annotation_prometheus_io_scrape", "prometheus"},
	{"io.opentelemetry.discovery.metrics/enabled", "", "receiver_creator", ""},
}

// scrapes returns the calls that the annotations of a convention request.
func (c *checker) scrapes(convention scrapeConvention) (out []dependency) {
	scrapers := c.scrapers(convention)
	add := func(w *identity.Workload, annotations map[string]string, ports []identity.ContainerPort) {
		if port := declared.ParsePort(annotations[convention.port]); port != 0 {
			ports = on(identity.TCP, port)
		}
		if annotations[convention.enable] == "true" && !w.HostNetwork {
			out = append(out, c.scraped(w, ports, scrapers)...)
		}
	}

	for _, pod := range c.release.pods {
		w := c.after.workloads[kube.Workload(&pod, nil).Service][0]
		add(w, pod.Annotations, w.Ports)
	}
	for _, front := range c.release.fronts {
		for _, w := range c.after.view.Behind(front.Namespace, front.Name) {
			var ports []identity.ContainerPort
			for _, p := range c.after.view.KubeService(identity.Service{Namespace: front.Namespace, Name: front.Name}).Ports {
				ports = append(ports, published.Target(p, w))
			}
			add(w, front.Annotations, ports)
		}
	}
	return out
}

// scrapers returns the services that may follow scrape annotations. The value is true if the user has said so.
func (c *checker) scrapers(convention scrapeConvention) map[identity.Service]bool {
	// The configuration decides. It is rarely among the files, because a scraper has a release of its own.
	out := map[identity.Service]bool{}
	configured := map[identity.Service]bool{}
	for _, pod := range c.after.content.pods {
		for _, v := range pod.Spec.Volumes {
			if v.ConfigMap == nil || pod.Spec.HostNetwork {
				continue
			}
			service := kube.Workload(&pod, nil).Service
			for _, text := range c.after.content.settings[declared.Source{Kind: declared.ConfigMap, Namespace: pod.Namespace, Name: v.ConfigMap.Name}].Values {
				configured[service] = true
				if strings.Contains(text, convention.setting) {
					out[service] = false
				}
			}
		}
	}

	for service, list := range c.after.workloads {
		names := []string{service.Name, list[0].Labels["app.kubernetes.io/name"], list[0].Labels["app"]}
		if convention.program != "" && slices.Contains(names, convention.program) && !configured[service] && !list[0].HostNetwork {
			out[service] = false
		}
		if answer := c.answer(proposal.ID("scraper", service, "")); answer != "" {
			out[service] = answer != "observed"
		}
	}
	return out
}

// scraped returns the call of each scraper to a workload.
func (c *checker) scraped(w *identity.Workload, ports []identity.ContainerPort, scrapers map[identity.Service]bool) (out []dependency) {
	if len(scrapers) == 0 && c.mayDenyScrape(w) {
		where := ""
		if len(ports) == 1 {
			where = fmt.Sprintf(" on port %d", ports[0].Port)
		}
		c.unknowns.add(declared.UnknownClient, w.Service.String(),
			"it asks to be scraped"+where+", but no scraper is known; add --answer scraper:NAMESPACE/NAME=ports")
	}
	for _, scraper := range resolve.SortedServices(scrapers) {
		if scraper != w.Service {
			out = append(out, dependency{
				ends:  declared.Call{Client: c.after.workloads[scraper][0], Server: w},
				ports: ports, morePorts: len(ports) == 0, hint: !scrapers[scraper],
				reason: "The server's annotations ask for scraping.",
			})
		}
	}
	return out
}

// mayDenyScrape reports whether a policy may deny the call of an unknown scraper. The scraper's own policy does not know a
// new workload.
func (c *checker) mayDenyScrape(w *identity.Workload) bool {
	restrictsEgress := func(other *identity.Workload) bool {
		return other.Service != w.Service && len(c.after.set.Selecting(other, policy.Egress)) > 0
	}
	isNew := len(c.before.workloads[w.Service]) == 0
	return len(c.after.set.Selecting(w, policy.Ingress)) > 0 || (isNew && slices.ContainsFunc(c.after.view.Workloads, restrictsEgress))
}
