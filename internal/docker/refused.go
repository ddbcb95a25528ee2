package docker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"
)

// Docker does not repeat a start that failed, whatever the restart policy. The wrapper therefore leaves a note for each
// container that it refused only because bulkheadd was down or bulkhead-cni crashed. A note is an empty file that is named
// by the container's ID, so that the script can write it too. Its modification time is that of the last refusal. While
// bulkheadd is down, a container that is in Docker's restart loop also stays in it; see [ErrRestartLater].

// backoffWait is how long after a refusal Docker's restart loop is left to itself. Its delay grows to a minute.
const backoffWait = 10 * time.Second

// refusedDir returns the directory of the notes, which lies beside the daemon's socket.
func refusedDir(socket string) string { return socket + ".refused" }

func noteRefused(socket, id string) error {
	dir := refusedDir(socket)
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, id), nil, 0o600)
}

func hasRefused(socket string) bool {
	notes, _ := os.ReadDir(refusedDir(socket)) // it exists only after a refusal
	return len(notes) > 0
}

// StartRefused starts the refused containers whose restart policy is in effect, and returns their names. socket is that of
// bulkheadd. Call it again later: it keeps the note of a container whose fate is still open.
func StartRefused(ctx context.Context, dockerSocket, socket string) (started []string, err error) {
	notes, _ := os.ReadDir(refusedDir(socket)) // it exists only after a refusal
	if len(notes) == 0 {
		return nil, nil
	}
	active, err := queryInfo(ctx, dockerSocket)
	if err != nil {
		return nil, err
	}
	r := restarter{socket: dockerSocket}
	for _, note := range notes {
		file := filepath.Join(refusedDir(socket), note.Name())
		refusedAt := modified(file)
		done := r.resume(ctx, filepath.Join(active.DockerRootDir, "containers", note.Name()), refusedAt)
		refusedAgain := !modified(file).Equal(refusedAt)
		if done && !refusedAgain {
			r.errs = append(r.errs, remove(file))
		}
	}
	return r.started, errors.Join(r.errs...)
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
	socket  string
	started []string
	errs    []error
}

// resume starts a refused container, and then those that could not start without it. It returns false if that has to be
// repeated.
func (r *restarter) resume(ctx context.Context, dir string, refusedAt time.Time) (done bool) {
	c, err := readContainer(dir)
	if err != nil || !c.restarts() { // it was removed, stopped or updated meanwhile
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
	dataRoot := filepath.Dir(filepath.Dir(dir))
	all, err := readContainers(dataRoot)
	r.errs = append(r.errs, err)
	done = true
	for _, other := range all {
		failedToStart := !other.State.Running && other.State.Error != ""
		if failedToStart && other.needs(c) {
			otherDone := r.resume(ctx, other.dir, refusedAt)
			done = done && otherDone
		}
	}
	return done
}

// post starts or restarts a container, and reports whether dockerd responded.
func (r *restarter) post(ctx context.Context, c container, action string) bool {
	resp, err := request(ctx, r.socket, http.MethodPost, "/containers/"+url.PathEscape(c.ID)+action)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNoContent:
		r.started = append(r.started, c.name())
	case http.StatusNotModified, http.StatusNotFound: // it runs already, or was removed
	default:
		r.errs = append(r.errs, fmt.Errorf("start the container %s: %s; docker inspect shows the reason", c.name(), resp.Status))
	}
	return true
}
