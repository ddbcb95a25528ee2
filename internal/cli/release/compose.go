package release

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	projectLabel = "com.docker.compose.project"
	serviceLabel = "com.docker.compose.service"
)

// project is the output of "docker compose config", in which every field has its long form.
type project struct {
	Name     string
	Services map[string]composeService
}

type composeService struct {
	Command, Entrypoint []string
	Environment, Labels map[string]string
	ContainerName       string                                `json:"container_name"`
	NetworkMode         string                                `json:"network_mode"`
	DependsOn           map[string]struct{ Condition string } `json:"depends_on"`
	Networks            map[string]struct{ Aliases []string }
	Expose              []string
	Ports               []struct {
		Target   uint16
		Protocol string
	}
}

// mentionsServices is a quick test for a Compose file. It saves isCompose from parsing every Kubernetes manifest.
var mentionsServices = regexp.MustCompile(`(?m)^services:|^\s*"services":`)

func isCompose(f api.File) bool {
	var top struct {
		Kind     string
		Services map[string]json.RawMessage
	}
	if !mentionsServices.MatchString(f.Data) || yaml.Unmarshal([]byte(f.Data), &top) != nil {
		return false
	}
	return top.Kind == "" && top.Services != nil
}

func readProject(f api.File, defaultName string) (p project, err error) {
	const remedy = "pass the output of: docker compose config"
	if err := yaml.Unmarshal([]byte(f.Data), &p); err != nil {
		return p, fmt.Errorf("%s:1: %w; %s", f.Name, err, remedy)
	}
	p.Name = cmp.Or(p.Name, defaultName)
	if p.Name == "" {
		return p, fmt.Errorf("%s:1: the Compose project has no name; name it with --namespace, or %s", f.Name, remedy)
	}
	return p, nil
}

// pod describes a service as a pod. One without a network of its own counts as a host-network pod, which has no rules.
func (p *project) pod(name, namespace string) corev1.Pod {
	s := p.Services[name]
	var pod corev1.Pod
	pod.Namespace = namespace
	pod.Name = cmp.Or(s.ContainerName, p.Name+"-"+name+"-1")
	pod.Labels = map[string]string{}
	maps.Copy(pod.Labels, s.Labels)
	maps.Copy(pod.Labels, p.selector(name))
	mode, _, _ := strings.Cut(s.NetworkMode, ":")
	pod.Spec.HostNetwork = slices.Contains([]string{"host", "none", "service", "container"}, mode)
	pod.Spec.Containers = []corev1.Container{{Command: s.Entrypoint, Args: s.Command, Env: environment(s.Environment)}}
	return pod
}

func (p *project) selector(name string) identity.Labels {
	return identity.Labels{projectLabel: p.Name, serviceLabel: name}
}

// hostPort matches a host name with a port.
var hostPort = regexp.MustCompile(`([\w.-]+):(\d+)\b`)

// hosts describes each host name of a service as a Kubernetes Service. It has the ports that the service declares, and
// those that any service mentions with the name.
func (p *project) hosts(namespace string) (out []identity.KubeService) {
	mentioned := map[string][]string{}
	for _, s := range p.Services {
		values := slices.Collect(maps.Values(s.Environment))
		text := strings.Join(slices.Concat(s.Entrypoint, s.Command, values), " ")
		for _, match := range hostPort.FindAllStringSubmatch(text, -1) {
			mentioned[match[1]] = append(mentioned[match[1]], match[2])
		}
	}
	for name, s := range p.Services {
		for _, host := range s.hostNames(name) {
			ports := s.ports(mentioned[host])
			out = append(out, identity.KubeService{Namespace: namespace, Name: host, Selector: p.selector(name), Ports: ports})
		}
	}
	return out
}

func (s *composeService) hostNames(name string) []string {
	names := []string{name, cmp.Or(s.ContainerName, name)}
	for _, network := range s.Networks {
		names = append(names, network.Aliases...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ports returns the ports that the service declares. It adds each port number in mentioned as a TCP port, unless the service
// declares that number.
func (s *composeService) ports(mentioned []string) (out []identity.ServicePort) {
	texts := slices.Clone(s.Expose)
	for _, port := range s.Ports {
		texts = append(texts, fmt.Sprintf("%d/%s", port.Target, port.Protocol))
	}
	slices.Sort(mentioned)
	for _, text := range append(texts, mentioned...) {
		digits, protocolName, _ := strings.Cut(text, "/")
		number, numberErr := strconv.ParseUint(digits, 10, 16) // fails for a range
		protocol, protocolErr := identity.ParseProtocol(cmp.Or(protocolName, "tcp"))
		known := slices.ContainsFunc(out, func(p identity.ServicePort) bool {
			return p.Port == uint16(number) && (protocolName == "" || p.Protocol == protocol)
		})
		if numberErr == nil && protocolErr == nil && !known {
			out = append(out, identity.ServicePort{Protocol: protocol, Port: uint16(number), Target: uint16(number)})
		}
	}
	return out
}

// needs returns the services that must run while a service does. It omits those that must have completed before it
// starts, because they serve no calls.
func (s *composeService) needs() (out []string) {
	for _, name := range slices.Sorted(maps.Keys(s.DependsOn)) {
		if s.DependsOn[name].Condition != "service_completed_successfully" {
			out = append(out, name)
		}
	}
	return out
}
