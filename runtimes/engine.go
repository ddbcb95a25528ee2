package runtimes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// maxInspect limits the size of an engine's response, in bytes. One container takes tens of kilobytes.
const maxInspect = 64 << 20

// engine is a client of Docker's API, which Podman implements too.
//
// Source: https://docs.docker.com/reference/api/engine/version/v1.41/.
type engine struct {
	name   string
	client *http.Client
}

// inspected is the relevant part of the response to GET /containers/ID/json.
type inspected struct {
	ID     string `json:"Id"`
	Name   string // with a leading slash
	Image  string // the ID
	Config struct {
		Labels map[string]string
		Image  string
		Env    []string
	}
	State struct {
		Running   bool
		Pid       int
		StartedAt time.Time
	}
	Created              time.Time
	HasBeenStartedBefore bool // only the runtime wrapper sends it

	ResolvConfPath string
	ResolvConf     string   // the content of that file; only the runtime wrapper sends it
	Inherited      []string // the keys of the labels that it has from its image; only the runtime wrapper sends them
	HostConfig     struct {
		NetworkMode     string
		DNS             []string `json:"Dns"`
		PublishAllPorts bool
		AutoRemove      bool
		PortBindings    portMap // as requested
	}
	NetworkSettings struct {
		Networks map[string]struct{ IPAddress, GlobalIPv6Address string }
		Ports    portMap // as bound
	}
}

// get decodes a JSON response. For status 404 it returns false and leaves the value unchanged.
func (e engine) get(ctx context.Context, path string, into any) (found bool, err error) {
	body, err := e.open(ctx, path)
	if body == nil || err != nil {
		return false, err
	}
	defer body.Close()
	if err := json.NewDecoder(io.LimitReader(body, maxInspect)).Decode(into); err != nil {
		return false, fmt.Errorf("%s: %s: %w", e.name, path, err)
	}
	return true, nil
}

// open returns the body of a response, or nil for status 404.
func (e engine) open(ctx context.Context, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+e.name+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, noAnswer(e.name, err)
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return resp.Body, nil
	case http.StatusNotFound:
		return nil, resp.Body.Close()
	}
	defer resp.Body.Close()
	path, _, _ = strings.Cut(path, "?")
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 512)) // only for the error message
	return nil, fmt.Errorf("%s: %s: %s: %s", e.name, path, resp.Status, strings.TrimSpace(string(text)))
}

// noAnswer names the engine that does not respond, and removes the long URL from the error.
func noAnswer(name string, err error) error {
	if outer, ok := errors.AsType[*url.Error](err); ok {
		err = outer.Err
	}
	return fmt.Errorf("%s does not answer: %w", name, err)
}

// unmanagedWait is how long a container with the network "none" is ignored, because a CNI plugin may be attaching it.
const unmanagedWait = 5 * time.Second

// container returns a running container. ok is false if it has ended, shares another network namespace, or has no network.
// In the last two cases, c has only its Name, Labels and NetworkMode.
//
// As an exception, a Docker container with the network "none" is returned after unmanagedWait unless it belongs to a pod,
// because another program may have connected it.
func (e engine) container(ctx context.Context, id string) (c Container, ok bool, err error) {
	var i inspected
	if ok, err = e.get(ctx, "/containers/"+url.PathEscape(id)+"/json", &i); !ok || err != nil {
		return Container{}, false, err
	}
	mode, _, _ := strings.Cut(i.HostConfig.NetworkMode, ":")
	unmanaged := e.name == "docker" && i.Config.Labels[podName] == "" && time.Since(i.State.StartedAt) > unmanagedWait
	connected := len(i.addrs()) > 0 // a container keeps the mode "none" when it is connected later
	withoutNetwork := mode == "none" && !connected
	sharesNetwork := mode == "container" || mode == "ns"
	if !i.State.Running || i.State.Pid == 0 {
		return Container{}, false, nil
	}
	found := e.identify(ctx, i.facts(), i.Image)
	if sharesNetwork || (withoutNetwork && !unmanaged) {
		c.Name, c.Labels = found.Name, found.Labels
		c.NetworkMode = i.HostConfig.NetworkMode
		return c, false, nil
	}
	c = i.describe(found, i.NetworkSettings.Ports)
	c.ID = i.ID
	c.NetNS = fmt.Sprintf("/proc/%d/ns/net", i.State.Pid)
	c.HostNetwork = mode == "host"
	c.Addrs = i.addrs()
	c.Since = i.State.StartedAt
	if withoutNetwork {
		c.NetworkMode = mode
	}
	return c, true, nil
}

// facts returns what names the service of a container.
func (i *inspected) facts() naming.Container {
	return naming.Container{
		Name:       strings.TrimPrefix(i.Name, "/"),
		Labels:     i.Config.Labels,
		Inherited:  i.Inherited,
		Image:      i.Config.Image,
		Env:        i.Config.Env,
		AutoRemove: i.HostConfig.AutoRemove,
	}
}

// identify compares the labels of a container with those of its image, which is an ID or a reference. The query does not
// take the container's lock.
func (e engine) identify(ctx context.Context, c naming.Container, image string) Found {
	var described struct {
		Config struct{ Labels map[string]string }
	}
	var err error
	exists := true
	if image != "" && len(c.Labels) > 0 { // a container of Podman may have only a root file system
		exists, err = e.get(ctx, (&url.URL{Path: "/images/" + image + "/json"}).EscapedPath(), &described)
	}
	c.Inherited = nil
	if exists {
		c.Inherited = naming.SharedKeys(c.Labels, described.Config.Labels)
	}
	found := foundOf(c, err)
	found.Source = e.name
	return found
}

// describe returns the facts that are known before the container starts.
func (i *inspected) describe(found Found, ports portMap) Container {
	c := Container{Found: found, Published: ports.list()}
	c.Resolvers, c.HostResolvers = i.resolvers()
	c.Search = searchList(i.resolvConf())
	return c
}

// others lists the running containers whose ID is not known.
func (e engine) others(ctx context.Context, known func(id string) bool) ([]Container, error) {
	ids, err := e.running(ctx)
	if err != nil {
		return nil, err
	}
	var out []Container
	var errs []error
	for _, id := range ids {
		if known(id) {
			continue
		}
		c, ok, err := e.container(ctx, id)
		if ok {
			out = append(out, c)
		}
		errs = append(errs, err)
	}
	return out, errors.Join(errs...)
}

// addresses returns the addresses that the engine assigned to a container.
func (e engine) addresses(ctx context.Context, id string) (addrs []netip.Addr, known bool, err error) {
	var i inspected
	if known, err = e.get(ctx, "/containers/"+url.PathEscape(id)+"/json", &i); !known || err != nil {
		return nil, false, err
	}
	return i.addrs(), true, nil
}

func (i *inspected) addrs() (addrs []netip.Addr) {
	for _, n := range i.NetworkSettings.Networks {
		for _, s := range []string{n.IPAddress, n.GlobalIPv6Address} {
			if a, err := netip.ParseAddr(s); err == nil { // it may be empty
				addrs = append(addrs, a.Unmap())
			}
		}
	}
	return addrs
}

// running lists the IDs of the running containers.
func (e engine) running(ctx context.Context) ([]string, error) {
	list, err := e.list(ctx)
	ids := make([]string, 0, len(list))
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	return ids, err
}

// listed is the relevant part of an element of the response to GET /containers/json.
type listed struct {
	ID         string   `json:"Id"`
	Names      []string // its own as /NAME, and each link to it as /OTHER/ALIAS
	Labels     map[string]string
	HostConfig struct{ NetworkMode string }
	State      string
}

// list returns the running containers. Unlike an inspection, it does not wait for one that is starting or stopping.
func (e engine) list(ctx context.Context) (list []listed, err error) {
	_, err = e.get(ctx, "/containers/json", &list)
	return list, err
}
