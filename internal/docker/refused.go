package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Docker does not repeat a start that failed, whatever the restart policy. The wrapper therefore leaves a note for each
// container that it refused only because bulkheadd was down or bulkhead-cni crashed. A note is an empty file that is named
// by the container's ID, so that the script can write it too. Its modification time is that of the last refusal. While
// bulkheadd is down, a container that is in Docker's restart loop also stays in it; see [ErrRestartLater].

const (
	// backoffWait is how long after a refusal Docker's restart loop is left to itself. Its delay grows to a minute.
	backoffWait = 10 * time.Second
	// stallWait is how long the starts may make no progress. It covers a start that outlasts its request.
	stallWait = 2 * requestWait
	// passPause separates the passes over the notes.
	passPause = 200 * time.Millisecond
	// maxConcurrentStarts limits the containers that start at a time.
	maxConcurrentStarts = 8
)

var errLeftToUser = errors.New("start it if you still need it, or remove it")

// refusedDir returns the directory of the notes, which lies beside the daemon's socket.
func refusedDir(socket string) string { return socket + ".refused" }

func noteRefused(socket, id string) error {
	dir := refusedDir(socket)
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, id), nil, 0o600)
}

// notes returns the IDs of the containers that have a note.
func notes(socket string) (ids []string) {
	files, _ := os.ReadDir(refusedDir(socket)) // it exists only after a refusal
	for _, file := range files {
		ids = append(ids, file.Name())
	}
	return ids
}

// StartRefused starts the refused containers whose restart policy is in effect, and calls started with the name of each.
// socket is that of bulkheadd. Call it again later: it keeps the note of a container whose fate is still open.
func StartRefused(ctx context.Context, dockerSocket, socket string, started func(name string)) error {
	r := newRestarter(dockerSocket, socket, started)
	if err := r.pass(ctx); err != nil {
		return err
	}
	var errs []error
	for name, reason := range r.failed {
		if !errors.Is(reason, errLeftToUser) {
			errs = append(errs, fmt.Errorf("start the container %s: %w", name, reason))
		}
	}
	return errors.Join(errs...)
}

// StartAllRefused is for the emergency switch without a daemon. Its user wants the application back, so it needs no
// restart policy, except for the first run of a container: that may be a job which the user has repeated since. It prints
// its progress, and returns the names of the containers that did not start, sorted.
func StartAllRefused(ctx context.Context, dockerSocket, socket string, out io.Writer) (notStarted []string) {
	return awaitStarts(ctx, dockerSocket, socket, true, out)
}

// awaitStarts repeats [StartRefused] as long as that makes progress. For all, see [StartAllRefused].
func awaitStarts(ctx context.Context, dockerSocket, socket string, all bool, out io.Writer) (notStarted []string) {
	waiting := notes(socket)
	if len(waiting) == 0 {
		return nil
	}
	fmt.Fprintf(out, "starting %s that Bulkhead had refused\n", count.Of(len(waiting), "container", "containers"))
	r := newRestarter(dockerSocket, socket, func(name string) {
		fmt.Fprintf(out, "started the container %s, whose restart Bulkhead had refused\n", name)
	})
	r.all = all

	quarantines := downtime.Files(socket).Quarantines()
	r.waits = func(id string) bool {
		c, _ := readContainer(r.dir(id)) // without its record, the ID decides
		details, _ := c.withImage().runtimeConfig()
		return quarantines.Cover(api.CNIRequest{ContainerID: id, RuntimeConfig: details})
	}

	for lastProgress := time.Now(); len(waiting) > 0 && time.Since(lastProgress) < stallWait; time.Sleep(passPause) {
		err := r.pass(ctx)
		before := len(waiting)
		waiting = slices.DeleteFunc(notes(socket), r.waits)
		if len(waiting) < before {
			lastProgress = time.Now()
		}
		if err != nil {
			fmt.Fprintln(out, err)
			break
		}
	}

	for _, id := range notes(socket) {
		if c, err := readContainer(r.dir(id)); err == nil && r.waits(id) {
			fmt.Fprintln(out, downtime.QuarantineRefusal(c.name()))
		}
	}
	for _, id := range waiting {
		name := id[:min(len(id), 12)]
		if c, err := readContainer(r.dir(id)); err == nil {
			name = c.name()
		}
		r.failed[name] = errors.New("dockerd has not started it")
	}
	notStarted = slices.Sorted(maps.Keys(r.failed))
	for _, name := range notStarted {
		fmt.Fprintf(out, "the container %s did not start: %v\n", name, r.failed[name])
	}
	return notStarted
}

// modified returns the modification time of a file, or zero if it is missing.
func modified(file string) time.Time {
	info, err := os.Stat(file)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// restarter starts containers through Docker's API, and collects the results.
type restarter struct {
	dockerSocket, socket string
	dataRoot             string // set by pass
	all                  bool   // see [StartAllRefused]

	waits func(id string) bool // reports whether a container is left to bulkheadd; may be nil

	mu      sync.Mutex
	started func(name string)
	failed  map[string]error // by name, why the last attempt failed
}

func newRestarter(dockerSocket, socket string, started func(name string)) *restarter {
	return &restarter{dockerSocket: dockerSocket, socket: socket, started: started, failed: map[string]error{}}
}

func (r *restarter) dir(id string) string { return filepath.Join(r.dataRoot, "containers", id) }

// pass tries the containers that have a note, concurrently.
func (r *restarter) pass(ctx context.Context) error {
	ids := notes(r.socket)
	if len(ids) == 0 {
		return nil
	}
	active, err := queryInfo(ctx, r.dockerSocket)
	if err != nil {
		return err
	}
	r.dataRoot = active.DockerRootDir
	if r.waits != nil {
		ids = slices.DeleteFunc(ids, r.waits)
	}
	refused := map[string]container{}
	for _, id := range ids {
		if c, err := readContainer(r.dir(id)); err == nil {
			refused[id] = c
		}
	}
	all := slices.Collect(maps.Values(refused))

	var starts errgroup.Group
	starts.SetLimit(maxConcurrentStarts)
	for _, id := range ids {
		if slices.ContainsFunc(all, refused[id].needs) {
			continue // it starts after the one that it needs
		}
		starts.Go(func() error {
			file := filepath.Join(refusedDir(r.socket), id)
			refusedAt := modified(file)
			done := r.resume(ctx, r.dir(id), refusedAt)
			if refusedAgain := !modified(file).Equal(refusedAt); !done || refusedAgain {
				return nil
			}
			return remove(file)
		})
	}
	return starts.Wait()
}

// resume starts a refused container, and then those that could not start without it. It returns false if that has to be
// repeated.
func (r *restarter) resume(ctx context.Context, dir string, refusedAt time.Time) (done bool) {
	c, err := readContainer(dir)
	switch {
	case err != nil: // it was removed
		return true
	case c.restarts():
	case !c.failedToStart(): // it was stopped or started meanwhile
		return true
	case !c.HasBeenStartedBefore && (!r.all || !c.hasRestartPolicy()):
		r.fail(c.name(), fmt.Errorf("it has never run; %w", errLeftToUser))
		return true
	case !r.all:
		r.fail(c.name(), fmt.Errorf("it has no restart policy; %w", errLeftToUser))
		return true
	}
	action := "/start"
	if c.State.Restarting {
		if time.Since(refusedAt) < backoffWait {
			return false
		}
		action = "/restart"
	}
	responded := r.post(ctx, c, action)
	if !responded {
		return false
	}
	c, err = readContainer(dir)
	if err != nil || !c.State.Running { // if it was refused again, the caller keeps its note
		return true
	}
	if c.State.Restarting && action == "/start" { // it entered the restart loop meanwhile
		return false
	}
	all, err := readContainers(r.dataRoot)
	if err != nil {
		r.fail("dependent of "+c.name(), err)
	}
	done = true
	for _, other := range all {
		if other.failedToStart() && other.needs(c) {
			otherDone := r.resume(ctx, other.dir, refusedAt)
			done = done && otherDone
		}
	}
	return done
}

// post starts or restarts a container, and reports whether dockerd responded.
func (r *restarter) post(ctx context.Context, c container, action string) bool {
	resp, err := request(ctx, r.dockerSocket, http.MethodPost, "/containers/"+url.PathEscape(c.ID)+action)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNoContent, http.StatusNotModified, http.StatusNotFound: // it has started, runs already, or was removed
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.failed, c.name())
		if resp.StatusCode == http.StatusNoContent {
			r.started(c.name())
		}
	default:
		reason := struct{ Message string }{resp.Status}
		_ = json.NewDecoder(io.LimitReader(resp.Body, maxFile)).Decode(&reason) // otherwise the status is the reason
		r.fail(c.name(), errors.New(quote.Text(reason.Message)))
	}
	return true
}

func (r *restarter) fail(name string, reason error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed[name] = reason
}
