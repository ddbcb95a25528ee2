// Package dockertest imitates the part of Docker's API that the daemon reads, and the event log that Podman adds to it.
// The real engines are in test/runtime.
package dockertest

import (
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
)

// Object is a JSON object of the API.
type Object = map[string]any

// Request is a request for the description or the creation event of one container.
type Request struct {
	Container string
	Answered  bool // false if the engine was busy
}

// Engine serves the API on a Unix socket. It is safe for concurrent use.
type Engine struct {
	server *httptest.Server

	mu         sync.Mutex
	busy       bool
	containers map[string]Object
	images     map[string]Object
	attributes map[string]string // of the creation event of any container
	events     []Object
	changed    chan struct{} // closed and replaced with each event
	requests   []Request
}

// Serve starts an engine without containers. Call Close when done.
func Serve(socket string) (*Engine, error) {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}

	e := &Engine{containers: map[string]Object{}, images: map[string]Object{}, changed: make(chan struct{})}
	mux := http.NewServeMux()
	mux.HandleFunc("/containers/json", e.list)
	mux.HandleFunc("/containers/{id}/json", e.inspect)
	mux.HandleFunc("/images/{id}/json", e.inspectImage)
	mux.HandleFunc("/events", e.follow)
	mux.HandleFunc("/v4.0.0/libpod/events", e.creation)
	e.server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	e.server.Start()
	return e, nil
}

// Close ends all connections and waits for their handlers.
func (e *Engine) Close() {
	_ = e.server.Config.Close() // an open stream of events would block the wait
	e.server.Close()
}

// Set adds a container with its description, or removes it if that is nil, and sends the event.
func (e *Engine) Set(id string, container Object) {
	e.mu.Lock()
	defer e.mu.Unlock()

	action := "start"
	e.containers[id] = container
	if container == nil {
		action = "die"
		delete(e.containers, id)
	}
	e.events = append(e.events, event(action, Object{"ID": id}))
	close(e.changed)
	e.changed = make(chan struct{})
}

// SetImage adds an image with its labels.
func (e *Engine) SetImage(id string, labels map[string]string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.images[id] = Object{"Config": Object{"Labels": labels}}
}

// SetCreated makes Podman's event log report that every container was created with these labels and this "name".
func (e *Engine) SetCreated(attributes map[string]string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.attributes = attributes
}

// SetBusy sets whether all new requests fail.
func (e *Engine) SetBusy(busy bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.busy = busy
}

// Requests returns the requests about single containers so far.
func (e *Engine) Requests() []Request {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.requests)
}

func event(action string, actor Object) Object {
	return Object{"Type": "container", "Action": action, "Actor": actor}
}

// respondLocked writes a response, or an error while the engine is busy.
func (e *Engine) respondLocked(w http.ResponseWriter, status int, body any) {
	if e.busy {
		status, body = http.StatusInternalServerError, Object{"message": "busy"}
	}
	w.WriteHeader(status)
	if body != nil {
		_ = json.NewEncoder(w).Encode(body) // the daemon may have ended
	}
}

func (e *Engine) list(w http.ResponseWriter, _ *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()

	list := []Object{}
	for _, id := range slices.Sorted(maps.Keys(e.containers)) {
		c := e.containers[id]
		config, _ := c["Config"].(Object)
		list = append(list, Object{"Id": id, "Names": []any{c["Name"]}, "Labels": config["Labels"], "HostConfig": c["HostConfig"]})
	}
	e.respondLocked(w, http.StatusOK, list)
}

func (e *Engine) inspect(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()

	id := r.PathValue("id")
	container, found := e.containers[id]
	if !found {
		e.respondLocked(w, http.StatusNotFound, nil)
		return
	}
	e.requests = append(e.requests, Request{id, !e.busy})
	e.respondLocked(w, http.StatusOK, container)
}

func (e *Engine) inspectImage(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if image, found := e.images[r.PathValue("id")]; found {
		e.respondLocked(w, http.StatusOK, image)
	} else {
		e.respondLocked(w, http.StatusNotFound, nil)
	}
}

func (e *Engine) creation(w http.ResponseWriter, r *http.Request) {
	var filters struct{ Container []string }
	if err := json.Unmarshal([]byte(r.URL.Query().Get("filters")), &filters); err != nil || len(filters.Container) != 1 {
		http.Error(w, "want a filter for one container", http.StatusBadRequest)
		return
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	id := filters.Container[0]
	e.requests = append(e.requests, Request{id, !e.busy})
	e.respondLocked(w, http.StatusOK, event("create", Object{"ID": id, "Attributes": e.attributes}))
}

// follow streams the events that occur after the request.
func (e *Engine) follow(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	busy, sent := e.busy, len(e.events)
	e.respondLocked(w, http.StatusOK, nil)
	e.mu.Unlock()
	if busy {
		return
	}

	for {
		e.mu.Lock()
		events, changed := e.events, e.changed
		e.mu.Unlock()

		for ; sent < len(events); sent++ {
			_ = json.NewEncoder(w).Encode(events[sent])
		}
		_ = http.NewResponseController(w).Flush()

		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}
