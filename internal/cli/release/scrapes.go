package release

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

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
}

var scrapeConventions = []scrapeConvention{
	{"prometheus.io/scrape", "prometheus.io/port", "_annotation_prometheus_io_scrape"},
	{"io.opentelemetry.discovery.metrics/enabled", "", "receiver_creator"},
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
	followsAnnotations := map[declared.Source]bool{}
	for source, files := range c.after.content.settings {
		for _, text := range files.Values {
			if strings.Contains(text, convention.setting) {
				followsAnnotations[source] = true
			}
		}
	}

	out := map[identity.Service]bool{}
	for _, pod := range c.after.content.pods {
		if !pod.Spec.HostNetwork && slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
			return v.ConfigMap != nil &&
				followsAnnotations[declared.Source{Kind: declared.ConfigMap, Namespace: pod.Namespace, Name: v.ConfigMap.Name}]
		}) {
			out[kube.Workload(&pod, nil).Service] = false
		}
	}
	for service := range c.after.workloads {
		if answer := c.answer(proposal.ID("scraper", service, "")); answer != "" {
			out[service] = answer != "observed"
		}
	}
	return out
}

// scraped returns the call of each scraper to a workload.
func (c *checker) scraped(w *identity.Workload, ports []identity.ContainerPort, scrapers map[identity.Service]bool) (out []dependency) {
	if len(scrapers) == 0 && len(c.after.set.Selecting(w, policy.Ingress)) > 0 {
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
