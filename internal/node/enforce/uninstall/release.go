// Package uninstall removes rules and state from a node while no daemon is running.
//
// In Kubernetes, the holder's pod does this (bulkheadd cleanup), because the daemon may be restarting or failing during
// a removal. The removal also revokes the RBAC permissions, so the deletion of the DaemonSet arrives on a watch that is
// already open. Missing permissions alone trigger nothing.
package uninstall

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/holder"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Release removes the rules of all workloads while no daemon is running. It finds them through the store and the
// holder, either of which may be missing, and in paths. The next daemon applies its rules again. It fails if a
// daemon is running; otherwise it releases what it can and reports the rest.
func Release(cfg config.Config, paths []string, out io.Writer) error {
	end, err := server.Alone(cfg.Socket)
	if err != nil {
		return fmt.Errorf("%w; or keep it, and let everything pass: bulkhead mode --all learn", err)
	}
	defer end()
	return errors.Join(releaseAll(cfg, paths, out), store.CopiesBeside(cfg.Socket).MarkReleased())
}

func releaseAll(cfg config.Config, paths []string, out io.Writer) error {
	list, errs := managedNamespaces(cfg, paths)
	free := 0
	for _, c := range list {
		tables, err := firewall.Release(c.ns, c.owner)
		if err == nil && c.owner != nil {
			err = c.holder.Drop(dataplane.HolderKey(c.cookie)) // the next daemon must not trust this namespace's rules
		}
		errs = append(errs, c.close())
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", c.name, err))
		case tables > 0:
			free++
			fmt.Fprintf(out, "%s: no rules any more\n", c.name)
		}
	}
	guards, err := firewall.SweepGuards(nil)
	errs = append(errs, err)
	fmt.Fprintf(out, "%s and %s released; nothing is enforced on this node until bulkheadd starts again\n",
		count.Of(free, "workload", "workloads"), count.Of(len(guards), "guard", "guards"))
	return errors.Join(errs...)
}

// managedNamespace is a namespace with Bulkhead's rules.
type managedNamespace struct {
	name   string
	cookie uint64
	ns     *os.File
	owner  *os.File // the socket from the holder, or nil
	holder *holder.Client
}

func (c *managedNamespace) close() error {
	if c.owner != nil {
		return errors.Join(c.ns.Close(), c.owner.Close())
	}
	return c.ns.Close()
}

// managedNamespaces finds the namespaces, sorted by name. An error for one does not hide the others.
func managedNamespaces(cfg config.Config, paths []string) (list []*managedNamespace, errs []error) {
	found := map[uint64]*managedNamespace{}
	add := func(name string, ns *os.File, want uint64) *managedNamespace {
		cookie, err := netns.CookieFile(ns)
		if err != nil || want != 0 && cookie != want || found[cookie] != nil {
			errs = append(errs, err, ns.Close())
			return found[cookie]
		}
		found[cookie] = &managedNamespace{name: name, cookie: cookie, ns: ns}
		return found[cookie]
	}
	var records []store.Workload
	db, err := store.Open(cfg.StateDir)
	if err == nil {
		records, err = db.Workloads()
		errs = append(errs, db.Close())
	}
	copies, copyErr := store.CopiesBeside(cfg.Socket).List()
	errs = append(errs, err, copyErr)
	for _, r := range slices.AppendSeq(records, maps.Values(copies)) {
		if ns, err := netns.Open(r.NetNS); err == nil && store.SameBoot(r.Boot) { // otherwise the container has ended
			add(r.Namespace+"/"+r.Name, ns, r.Cookie)
		}
	}
	for _, path := range paths {
		ns, err := netns.Open(path)
		if errs = append(errs, err); err == nil {
			add(path, ns, 0)
		}
	}
	if cfg.Holder != "" {
		client := holder.New(cfg.Holder)
		sockets, err := client.List()
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ECONNREFUSED) { // these errors mean that no holder is running
			errs = append(errs, err)
		}
		for name, owner := range sockets {
			cookie, _ := strconv.ParseUint(name, 10, 64)
			c := found[cookie]
			if c == nil {
				ns, err := firewall.NamespaceOf(owner)
				if err != nil {
					errs = append(errs, err, owner.Close())
					continue
				}
				if c = add("namespace with cookie "+name, ns, cookie); c == nil {
					errs = append(errs, owner.Close())
					continue
				}
			}
			c.owner = owner
			c.holder = client
		}
	}
	list = slices.SortedFunc(maps.Values(found), func(a, b *managedNamespace) int { return cmp.Compare(a.name, b.name) })
	return list, errs
}
