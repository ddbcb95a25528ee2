package story

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// realDocker runs Compose projects on a real dockerd, with Bulkhead's wrapper of runc. The containers only sleep, and
// the story serves and calls in their network namespaces.
type realDocker struct {
	w       *world
	host    *host
	dockerd *exec.Cmd
	cgroup  string
	ready   bool // Bulkhead is installed
}

// dockerTurn is held by the story that runs dockerd, whose state has fixed paths.
var dockerTurn sync.Mutex

func newRealDocker(w *world) engine {
	dockerTurn.Lock()
	return &realDocker{w: w, host: w.hosts[0], cgroup: "bulkhead-" + filepath.Base(w.dir)}
}

// dockerdScript starts dockerd in a mount namespace whose root is read-only, so the installer cannot change the machine.
const dockerdScript = `
for dir in /etc /opt /usr/local/sbin /var/lib; do
  mkdir -p "$PWD/upper$dir" "$PWD/work$dir"
  mount -t overlay overlay -o "lowerdir=$dir,upperdir=$PWD/upper$dir,workdir=$PWD/work$dir" $dir
done
mount -o remount,bind,ro /
if podman=$(command -v podman); then mount --bind /bin/false "$podman"; fi
if dockerd --help | grep -q oom-score-adjust; then set -- "$@" --oom-score-adjust 0; fi
PATH=/usr/local/sbin:$PATH TMPDIR=$PWD exec dockerd --data-root "$PWD/docker" --storage-driver vfs --bridge none --iptables=false "$@"
`

func (d *realDocker) prepare() {
	d.host.config["docker"] = "/run/docker.sock"
	cmd := exec.Command("unshare", "--mount", "sh", "-ec", dockerdScript, "sh", "--cgroup-parent", "/"+d.cgroup)
	cmd.Dir = d.host.dir
	d.dockerd = d.host.launch(cmd)
	if !poll(2*patience, func() bool { return dockerCommand("version").Run() == nil }) {
		must(fmt.Errorf("dockerd does not start: %s", d.host.log()))
	}

	busybox, err := exec.LookPath("busybox")
	must(err)
	archive := d.host.dir + "/image.tar"
	succeed(exec.Command("tar", "-C", filepath.Dir(busybox), "-chf", archive, "busybox"))
	succeed(dockerCommand("import", archive, "box"))
	succeed(dockerCommand("network", "create", "--subnet", fmt.Sprintf(ipv4.podRange, d.host.number), "story"))
}

// dockerCommand returns a command for the dockerd of the sandbox, whatever the environment names.
func dockerCommand(args ...string) *exec.Cmd {
	cmd := exec.Command("docker", append([]string{"--host", "unix:///run/docker.sock"}, args...)...)
	cmd.Env = frugal()
	return cmd
}

// succeed runs a command that must succeed, and returns its output.
func succeed(cmd *exec.Cmd) string {
	out, err := cmd.CombinedOutput()
	if err != nil {
		must(fmt.Errorf("%s: %w: %s", cmd, err, out))
	}
	return strings.TrimSpace(string(out))
}

func (d *realDocker) start(p *pod) error {
	if !d.ready {
		succeed(exec.Command("nsenter", "--mount", "--net", "--target", strconv.Itoa(d.dockerd.Process.Pid),
			d.host.programs.ofHosts("bulkhead-cni"), "install", "--socket", d.host.socket()))
		d.ready = true
	}

	s := p.service
	p.name, p.space = composeName(p), &space{}
	args := []string{"run", "--detach", "--name", p.name}
	for key, value := range composeLabels(s) {
		args = append(args, "--label", key+"="+value)
	}
	if s.shares != nil {
		args = append(args, "--network", "container:"+s.shares.pods[0].name)
	} else {
		args = append(args, "--network", "story", "--ip", p.addrs[0].String(), "--dns", p.resolver.String())
	}
	if s.published {
		args = append(args, "--publish", fmt.Sprint(30000+p.serial, ":", webPort))
	}
	if out, err := dockerCommand(append(args, d.image(s), "/busybox", "sleep", "86400")...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}

	var err error
	p.pid, err = strconv.Atoi(succeed(dockerCommand("inspect", "--format", "{{.State.Pid}}", p.name)))
	must(err)
	return nil
}

// image returns the name of a service's image, which it creates if that has labels.
func (d *realDocker) image(s *service) string {
	if s.builtFor == "" {
		return "box"
	}
	name := "built/" + s.builtFor
	if dockerCommand("image", "inspect", name).Run() != nil {
		args := []string{"import"}
		for key, value := range imageLabels(s) {
			args = append(args, "--change", "LABEL "+key+"="+value)
		}
		succeed(dockerCommand(append(args, d.host.dir+"/image.tar", name)...))
	}
	return name
}

func (d *realDocker) stop(p *pod) {
	p.close()
	succeed(dockerCommand("rm", "--force", p.name))
}

func (d *realDocker) settle() {}

func (d *realDocker) close() {
	defer dockerTurn.Unlock()
	if d.dockerd == nil {
		return
	}
	// The story may have ended because dockerd failed, so errors are ignored.
	ids, _ := dockerCommand("ps", "--all", "--quiet").Output()
	_ = dockerCommand(append([]string{"rm", "--force"}, strings.Fields(string(ids))...)...).Run()
	_ = d.dockerd.Process.Signal(syscall.SIGTERM)
	_ = d.dockerd.Wait()

	// Control groups are not private to the sandbox. Version 1 has a tree for each controller.
	roots, _ := filepath.Glob("/sys/fs/cgroup/*/" + d.cgroup)
	for _, root := range append(roots, "/sys/fs/cgroup/"+d.cgroup) {
		var dirs []string
		_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				dirs = append(dirs, path)
			}
			return err
		})
		for _, dir := range slices.Backward(dirs) {
			os.Remove(dir)
		}
	}
}
