package runtimes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// maxEvents limits the size of Podman's response, in bytes. An event takes about one kilobyte, and only the first is
// needed.
const maxEvents = 4 << 20

// eventsPath works with Podman 4 and 5.
const eventsPath = "http://podman/v4.0.0/libpod/events"

// podmanEvents are the events that carry a container's labels. "create" is logged before the CNI ADD. The other two are
// needed if the log was truncated and has lost that event.
var podmanEvents = []string{"create", "start", "died"}

// podmanOwn lists the attributes that Podman adds to the labels in an event. Labels with these names are lost.
var podmanOwn = []string{"image", "name", "containerExitCode", "podId", "health_status", "error"}

// podman is a client of Podman's REST service.
type podman struct {
	client *http.Client
}

func newPodman(socket string) podman { return podman{dialer(socket)} }

// dialer returns an HTTP client for a Unix socket.
func dialer(socket string) *http.Client {
	return &http.Client{Transport: &http.Transport{
		// There is one query per container, and an idle connection would keep the service running.
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		},
		ResponseHeaderTimeout: answerWait,
		IdleConnTimeout:       time.Second,
	}}
}

// infraSuffix follows a prefix of the pod's ID in the name of the container that holds the pod's namespaces.
const infraSuffix = "-infra"

// ask returns the name and labels that a container was created with. An infra container gets those of its pod.
func (p podman) ask(ctx context.Context, id string) (Found, bool, error) {
	attributes, known, err := p.first(ctx, "container", id)
	if !known || err != nil {
		return Found{}, false, err
	}
	name := attributes["name"]
	podID := attributes["podId"]
	if idPrefix, isInfra := strings.CutSuffix(name, infraSuffix); isInfra && strings.HasPrefix(podID, idPrefix) {
		if pod, known, err := p.first(ctx, "pod", podID); err == nil && known {
			name = pod["name"]
		}
	}
	reference := attributes["image"]
	for _, key := range podmanOwn {
		delete(attributes, key)
	}
	c := naming.Container{Name: name, Labels: attributes, Image: reference}
	image := cmp.Or(podmanImageID(id), reference) // a tag may have moved since the container was created
	return engine{"podman", p.client}.identify(ctx, c, image), true, nil
}

// first returns the attributes of the first event of a container or pod. It searches the whole log, because a container
// may be restarted long after its creation. The query does not take the container's lock.
//
// Source: https://docs.podman.io/en/v4.3/_static/api.html#tag/system/operation/SystemEventsLibpod.
func (p podman) first(ctx context.Context, kind, id string) (attributes map[string]string, known bool, err error) {
	filters, err := json.Marshal(map[string][]string{kind: {id}, "event": podmanEvents})
	if err != nil {
		return nil, false, err
	}
	query := url.Values{"stream": {"false"}, "filters": {string(filters)}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, eventsPath+"?"+query.Encode(), nil)
	if err != nil {
		return nil, false, err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		if notThere(err) {
			return nil, false, nil
		}
		return nil, false, noAnswer("podman", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 512)) // only for the error message
		return nil, false, fmt.Errorf("events: %s: %s", resp.Status, strings.TrimSpace(string(text)))
	}
	return readEvents(resp.Body, kind, id)
}

// event is the relevant part of an event of Podman or Docker.
type event struct {
	Type  string
	Actor struct {
		ID         string
		Attributes map[string]string
	}
}

// readEvents finds the first event of a container or pod. It compares the ID, because Podman's filter also matches
// names and prefixes.
func readEvents(r io.Reader, kind, id string) (attributes map[string]string, known bool, err error) {
	dec := json.NewDecoder(io.LimitReader(r, maxEvents))
	for {
		var e event
		err := dec.Decode(&e)
		if errors.Is(err, io.EOF) {
			return nil, false, nil
		}
		if err != nil {
			return nil, false, fmt.Errorf("events: %w", err)
		}
		if e.Type == kind && e.Actor.ID == id && id != "" {
			return e.Actor.Attributes, true, nil
		}
	}
}

// PodmanContainer returns a container of Podman, and whether it is running with a network of its own. Do not call it
// during an ADD: Podman holds the container's lock then.
func (s *Sources) PodmanContainer(ctx context.Context, id string) (Container, bool, error) {
	i := slices.IndexFunc(s.engines, func(e engine) bool { return e.name == "podman" })
	if i < 0 {
		return Container{}, false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	return s.engines[i].container(ctx, id)
}

// PodmanSharers returns the running containers of Podman that use the network of another, such as the members of a pod.
// They have only a Name, Labels and a NetworkMode. It skips those for which known returns true.
//
// Their start causes no CNI call and creates no namespace, so the result cannot be cached.
func (s *Sources) PodmanSharers(ctx context.Context, known func(id string) bool) (out []Container, err error) {
	i := slices.IndexFunc(s.engines, func(e engine) bool { return e.name == "podman" })
	if i < 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	ids, err := s.engines[i].running(ctx)
	if notThere(err) {
		return nil, nil
	}
	for _, id := range slices.DeleteFunc(ids, known) {
		c, _, inspectErr := s.engines[i].container(ctx, id)
		if err = errors.Join(err, inspectErr); strings.HasPrefix(c.NetworkMode, "container:") {
			out = append(out, c)
		}
	}
	return out, err
}
