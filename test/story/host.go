package story

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"
)

// object is a JSON or YAML object.
type object = map[string]any

func toJSON(v any) []byte {
	text, err := json.Marshal(v)
	must(err)
	return text
}

// writeFile replaces a file atomically, because a daemon may be watching its folder.
func writeFile(path string, data []byte) string {
	must(os.MkdirAll(filepath.Dir(path), 0o700))
	f, err := os.CreateTemp(scratch, "new")
	must(err)
	_, err = f.Write(data)
	must(err)
	must(f.Close())
	must(os.Rename(f.Name(), path))
	return path
}

// programs are the folders of the user's command-line tool, and of everything that runs on the hosts.
type programs struct{ tool, hosts string }

// programsIn returns the programs of one build.
func programsIn(dir string) programs { return programs{dir, dir} }

// ofHosts returns the path of a program on the hosts.
func (p programs) ofHosts(name string) string { return filepath.Join(p.hosts, name) }

// frugal returns an environment in which a Go program spends memory to save CPU time.
func frugal() []string { return []string{"GOGC=400", "GOMAXPROCS=1", "PATH=" + os.Getenv("PATH")} }

// A host is a machine with a daemon.
type host struct {
	*space
	programs programs

	number int    // from 1
	kernel string // see story.kernel
	dir    string
	config object
	daemon *exec.Cmd
	client *http.Client
	nri    *nriRuntime // nil if pods are attached otherwise

	born     time.Time
	borrowed [][]netip.Addr // of the pods that have the addresses of a former node

	ruleHolder *exec.Cmd     // nil without the option holder
	datapath   *bpfpath.Node // nil unless BPF programs route the pods
}

func (w *world) newHost(number int) *host {
	dir := filepath.Join(w.dir, fmt.Sprint("n", number))
	h := &host{space: newSpace(false), programs: w.programs, number: number, kernel: w.kernel, born: time.Now(), dir: dir}
	must(os.MkdirAll(h.dir, 0o700))
	h.config = object{
		"node": h.name(), "socket": h.socket(), "stateDir": h.dir + "/state", "alertLog": "", "holder": "",
		"policyDir": "", "inventoryDir": "", "containerd": "", "podman": "", "docker": "", "crio": "",
		"promoteConnections": 1, "promoteAge": "1ms",
	}

	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", h.socket())
	}
	h.client = &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dial, DisableCompression: true}}
	return h
}

func (h *host) name() string   { return fmt.Sprint("n", h.number) }
func (h *host) socket() string { return h.dir + "/api.sock" }

// launch starts a program whose output goes to the host's log.
func (h *host) launch(cmd *exec.Cmd) *exec.Cmd {
	log, err := os.OpenFile(h.dir+"/log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(err)
	defer log.Close()

	cmd.Stdout, cmd.Stderr = log, log
	h.enter(cmd.Start)
	return cmd
}

func (h *host) startHolder() {
	socket := h.dir + "/holder.sock"
	cmd := exec.Command(h.programs.ofHosts("bulkheadd"), "holder", "--socket", socket)
	cmd.Env = frugal()
	h.ruleHolder, h.config["holder"] = h.launch(cmd), socket
	await("the holder", func() (any, bool) { _, err := os.Stat(socket); return err, err == nil })
}

func (h *host) startDaemon() {
	config := writeFile(h.dir+"/config.yaml", toJSON(h.config))
	cmd := exec.Command(h.programs.ofHosts("bulkheadd"), "--config", config)
	cmd.Env = append(frugal(), simulating(h.kernel)...)
	h.daemon = h.launch(cmd)
	if !poll(patience, func() bool { return h.request("/v1/workloads", nil, nil) == nil }) {
		must(fmt.Errorf("the daemon does not start: %s", h.log()))
	}
	if h.nri != nil {
		h.awaitNRI()
	}
}

// log returns the end of the host's log.
func (h *host) log() []byte {
	text, _ := os.ReadFile(h.dir + "/log") // it only explains another error
	return text[max(0, len(text)-2000):]
}

func (h *host) stopDaemon(signal syscall.Signal) {
	must(h.daemon.Process.Signal(signal))
	_ = h.daemon.Wait() // a signal is no error here
	h.client.CloseIdleConnections()
}

// request sends a GET to the daemon, or a POST if there is a body, and decodes the response unless result is nil.
func (h *host) request(path string, body, result any) error {
	method, content := http.MethodGet, []byte(nil)
	if body != nil {
		method, content = http.MethodPost, toJSON(body)
	}
	return exchange(h.client, method, "http://bulkhead"+path, "application/json", content, result)
}

// get is like request, for a GET that must succeed.
func (h *host) get(path string, result any) { must(h.request(path, nil, result)) }

func exchange(client *http.Client, method, url, contentType string, body []byte, result any) error {
	request, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", contentType)
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s: %s", method, request.URL.Path, response.Status, bytes.TrimSpace(text))
	case result == nil:
		return nil
	}
	return json.Unmarshal(text, result)
}

func (h *host) close() {
	kill(h.daemon)
	kill(h.ruleHolder)
	h.client.CloseIdleConnections()
	h.space.close()
}
