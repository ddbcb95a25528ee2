package release

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/published"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The annotations by which a pod or Service asks to be scraped.
const (
	scrapeAnnotation = "prometheus.io/scrape"
	portAnnotation   = "prometheus.io/port"
)

// implied returns the calls that follow from objects without a host name: bound Roles, StatefulSets and annotations.
func (c *checker) implied() (out []dependency) {
	scrapers := c.scrapers()
	for i := range c.release.pods {
		pod := &c.release.pods[i]
		w := c.after.workloads[kube.Workload(pod, nil).Service][0]
		if w.HostNetwork {
			continue
		}
		if role := c.after.content.roles[identity.Service{Namespace: w.Namespace, Name: w.ServiceAccount.String()}]; role != "" {
			out = append(out, c.after.toAPIServer(w, "Its service account is bound to the "+role+"."))
		}
		if len(pod.OwnerReferences) > 0 && pod.OwnerReferences[0].Kind == "StatefulSet" {
			out = append(out, c.after.members(w)...)
		}
		out = append(out, c.scraped(w, pod.Annotations, w.Ports, scrapers)...)
	}

	for _, front := range c.release.fronts {
		for _, w := range c.after.view.Behind(front.Namespace, front.Name) {
			var ports []identity.ContainerPort
			for _, p := range c.after.view.KubeService(identity.Service{Namespace: front.Namespace, Name: front.Name}).Ports {
				ports = append(ports, published.Target(p, w))
			}
			out = append(out, c.scraped(w, front.Annotations, ports, scrapers)...)
		}
	}
	return slices.DeleteFunc(out, c.world.lacksNeedFor)
}

// members returns hints that the pods of a StatefulSet call each other through their headless Services.
func (s *state) members(w *identity.Workload) (out []dependency) {
	for i := range s.view.Services {
		if front := &s.view.Services[i]; len(front.Addrs) == 0 && front.Namespace == w.Namespace && front.Selects(w) {
			out = append(out, s.resolve(declared.Finding{
				Reference: declared.Reference{Client: w.Service, Service: nameOf(front)},
				Reason:    "The members of a StatefulSet can find each other through the Service " + front.Name + ".",
				Hint:      true,
			})...)
		}
	}
	return slices.DeleteFunc(out, func(d dependency) bool { return d.ends.Server == nil || d.ends.Server.Service != w.Service })
}

// scrapers returns the services that may follow scrape annotations. The value is true if the user has said so.
func (c *checker) scrapers() map[identity.Service]bool {
	followsAnnotations := map[declared.Source]bool{}
	for source, files := range c.after.content.settings {
		for _, text := range files {
			if strings.Contains(text, "_annotation_prometheus_io_scrape") { // the label that Prometheus derives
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
		if answer := c.answers[proposal.ID("scraper", service, "")]; answer != "" {
			out[service] = answer != "observed"
		}
	}
	return out
}

// scraped returns the calls that annotations request for a workload. ports apply unless they name one.
func (c *checker) scraped(w *identity.Workload, annotations map[string]string, ports []identity.ContainerPort,
	scrapers map[identity.Service]bool) (out []dependency) {
	if annotations[scrapeAnnotation] != "true" || w.HostNetwork {
		return nil
	}
	if port := declared.ParsePort(annotations[portAnnotation]); port != 0 {
		ports = on(identity.TCP, port)
	}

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
				reason: "The server has the annotation " + scrapeAnnotation + ".",
			})
		}
	}
	return out
}
