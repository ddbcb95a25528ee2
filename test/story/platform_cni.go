package story

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
)

// cniHost runs pods as a kubelet does: it publishes their objects, and calls the CNI plugin or NRI.
type cniHost struct {
	w       *world
	objects objectStore
}

// An objectStore is where the daemon reads Kubernetes objects.
type objectStore interface {
	put(object)
	remove(object)
}

// newCNIHost returns hosts whose daemons read the objects from an inventory folder.
func newCNIHost(w *world) engine { return &cniHost{w, inventory(w.dir + "/inventory")} }

// inventory is a folder with a file for each object.
type inventory string

func (dir inventory) file(o object) string {
	meta := o["metadata"].(object)
	return fmt.Sprintf("%s/%s-%v-%s.json", dir, o["kind"], meta["namespace"], meta["name"])
}

func (dir inventory) put(o object)    { writeFile(dir.file(o), toJSON(o)) }
func (dir inventory) remove(o object) { must(os.Remove(dir.file(o))) }

func (c *cniHost) prepare() {
	for _, h := range c.w.hosts {
		h.config["inventoryDir"] = c.objects
	}
	for _, name := range projects {
		c.objects.put(object{"apiVersion": "v1", "kind": "Namespace", "metadata": object{"name": name}})
	}
}

func (c *cniHost) settle() {}
func (c *cniHost) close()  {}

const templateHash = "5c687494d"

// controller returns the name that its controller gives a pod, the labels that it adds, and the reference to it.
func controller(p *pod) (name string, labels map[string]string, owner object) {
	s := p.service
	labels = map[string]string{"app": s.app, "tier": s.tier}
	const letters = "bcdfghjklmnpqrstvwxz"
	suffix := fmt.Sprintf("-2ts%c%c", letters[p.serial/len(letters)], letters[p.serial%len(letters)])

	switch {
	case s.job:
		job := fmt.Sprint(s.name, "-", 29000000+p.serial) // of a CronJob
		if s.hook {
			job = s.name
		}
		labels["batch.kubernetes.io/job-name"], labels["job-name"] = job, job
		name, owner = job+suffix, object{"apiVersion": "batch/v1", "kind": "Job", "name": job}
	case s.stateful:
		for ordinal := 0; name == "" || find(s.pods, func(o *pod) bool { return o.name == name }) != nil; ordinal++ {
			name = fmt.Sprint(s.name, "-", ordinal)
		}
		labels["statefulset.kubernetes.io/pod-name"], labels["controller-revision-hash"] = name, s.name+"-"+templateHash
		owner = object{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": s.name}
	default:
		set := s.name + "-" + templateHash
		labels["pod-template-hash"] = templateHash
		name, owner = set+suffix, object{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": set}
	}
	owner["uid"], owner["controller"] = owner["name"], true
	return name, labels, owner
}

func podObject(p *pod) object {
	return object{"apiVersion": "v1", "kind": "Pod", "metadata": object{"name": p.name, "namespace": p.service.project}}
}

func containerPorts(s *service) []object {
	ports := []object{{"containerPort": webPort}, {"containerPort": dataPort}}
	if s.echoes {
		ports = append(ports, object{"containerPort": echoPort, "protocol": "UDP"})
	}
	if s.published {
		ports[0]["hostPort"] = 30080
	}
	return ports
}

func (c *cniHost) start(p *pod) error {
	name, labels, owner := controller(p)
	p.name = name
	c.w.wirePod(p)

	var addresses []object
	for _, a := range p.addrs {
		addresses = append(addresses, object{"ip": a})
	}
	o := podObject(p)
	meta := o["metadata"].(object)
	meta["labels"], meta["ownerReferences"] = labels, []object{owner}
	o["spec"] = object{"nodeName": p.host.name(), "containers": []object{{"name": "main", "image": "main", "ports": containerPorts(p.service)}}}
	o["status"] = object{"phase": "Running", "podIP": p.addrs[0], "podIPs": addresses, "conditions": []object{{"type": "Ready", "status": "True"}}}
	c.expose(p)
	if c.w.unattached {
		o["spec"].(object)["nodeName"] = "new-node"
		c.objects.put(o)
		return nil
	}
	c.objects.put(o)
	if p.host.nri != nil {
		return p.host.nri.start(p, labels)
	}
	return c.plugin("ADD", p, labels)
}

func (c *cniHost) stop(p *pod) {
	if p.host.nri != nil {
		// The library may not have noticed yet that the daemon has ended. A runtime only logs that error.
		if err := p.host.nri.stop(p); p.host.daemon.ProcessState == nil {
			must(err)
		}
	} else {
		must(c.plugin("DEL", p, nil))
	}
	unwirePod(p)
	c.objects.remove(podObject(p))
}

// plugin calls bulkhead-cni as the last plugin of a chain.
func (c *cniHost) plugin(command string, p *pod, labels map[string]string) error {
	var ips, pairs []object
	for i, f := range c.w.families() {
		ips = append(ips, object{"address": netip.PrefixFrom(p.addrs[i], f.bits), "gateway": f.gateway(p.host), "interface": 1})
	}
	for key, value := range labels {
		pairs = append(pairs, object{"key": key, "value": value})
	}
	config := object{
		"cniVersion": "1.0.0", "name": "pods", "type": "bulkhead-cni", "socket": p.host.socket(),
		"cni.dev/bulkhead-auto": p.host.dir + "/state", // as a new installation writes it
		"args":                  object{"cni": object{"labels": pairs}},
		"prevResult": object{
			"cniVersion": "1.0.0", "ips": ips, "dns": object{"nameservers": []netip.Addr{p.resolver}},
			"interfaces": []object{{"name": p.veth}, {"name": "eth0", "mac": p.mac, "sandbox": p.path()}},
		},
	}

	var out bytes.Buffer
	cmd := exec.Command(c.w.programs.ofHosts("bulkhead-cni"))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(toJSON(config)), &out, &out
	cmd.Env = []string{
		"CNI_COMMAND=" + command, "CNI_CONTAINERID=" + p.id, "CNI_NETNS=" + p.path(), "CNI_IFNAME=eth0", "CNI_PATH=" + c.w.programs.ofHosts(""),
		"CNI_ARGS=IgnoreUnknown=1;K8S_POD_NAMESPACE=" + p.service.project + ";K8S_POD_NAME=" + p.name,
	}
	p.host.enter(cmd.Start)
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%w: %s", err, &out)
	}
	return nil
}

// daemonNamespace is where the chart installs the daemons.
const daemonNamespace = "bulkhead-system"
