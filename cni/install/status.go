package install

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Status prints where the plugin is chained, whether its daemon answers, and which containers run without rules. It
// reports whether it found no problem. An error means that it could not check.
func (o Options) Status(ctx context.Context) (good bool, err error) {
	o = o.withPodman(ctx)
	h := host{o.Root}
	places, err := h.findFolders(o.ConfDir, o.BinDir)
	if err != nil {
		return false, err
	}
	good = true
	say := func(fine bool, head, format string, args ...any) {
		good = good && fine
		fmt.Fprintf(o.Out, "%-10s %s\n", head, quote.Text(fmt.Sprintf(format, args...)))
	}
	hook := h.there(hookFile)
	if hook {
		say(true, "hook", "%s: Podman calls bulkhead-cni for each container", hookFile)
	} else if o.podman == "netavark" {
		say(false, "hook", "Podman does not use CNI here, and the hook is missing: bulkhead-cni install")
	}
	docker := o.dockerStatus(ctx, say)
	for _, f := range places {
		networks, err := o.networks(h, f)
		if err != nil && !(docker && errors.Is(err, errNoNetwork)) {
			say(false, "chain", "%v", err)
		}
		for _, n := range networks {
			if hook && n.list.ours() < 0 && !h.runsPods() {
				say(true, "chain", "%s (network %q): not in use, because only Podman runs here", n.file, n.list.name)
				continue
			}
			if docker && n.list.ours() < 0 && !h.there(n.bins...) {
				say(true, "chain", "%s (network %q): not in use, because no CNI plugins are installed", n.file, n.list.name)
				continue
			}
			if n.list.ours() < 0 {
				say(false, "chain", "%s (network %q): %s; bulkhead-cni is not in it: bulkhead-cni install", n.file, n.list.name, n.list.kinds())
				continue
			}
			say(true, "chain", "%s (network %q): %s", n.file, n.list.name, n.list.kinds())
			for _, bins := range n.programs {
				o.statusOfProgram(h, bins, say)
			}
		}
	}
	socket, err := h.at(o.Socket)
	if err != nil {
		return false, err
	}
	client := api.NewClient(socket)
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, daemonWait)
	defer cancel()
	list, err := client.Unprotected(ctx)
	if err != nil {
		say(false, "daemon", "%v", err)
		return good, nil
	}
	say(true, "daemon", "answers on %s", o.Socket)
	for _, u := range list {
		if u.HostNetwork {
			say(true, "host net", "%s/%s: on the host network, which is not filtered", u.Namespace, u.Name)
			continue
		}
		say(false, "no rules", "%s/%s: %s; bulkhead adopt %s/%s, or restart it: %s", u.Namespace, u.Name, u.Reason, u.Namespace, u.Name, u.Restart)
	}
	return good, nil
}

// statusOfProgram prints whether the plugin is in the runtime's plugin directories, and whether it matches the running
// executable.
func (o Options) statusOfProgram(h host, bins []string, say func(bool, string, string, ...any)) {
	program, err := ownProgram()
	for _, dir := range bins {
		file := filepath.Join(dir, pluginName)
		if len(h.glob(file)) == 0 {
			continue
		}
		if err == nil && h.holds(file, program) {
			say(true, "plugin", "%s", file)
		} else {
			say(true, "plugin", "%s, which is a different version: bulkhead-cni install", file)
		}
		return
	}
	say(false, "plugin", "not in %v: no container can start; bulkhead-cni install", errors.Join(err, fmt.Errorf("%q", bins)))
}
