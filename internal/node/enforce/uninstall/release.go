// Package uninstall removes rules and state from a node while no daemon is running, for good or for the
// emergency switch.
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
	unlock, err := server.Alone(cfg.Socket)
	if err != nil {
		return fmt.Errorf("%w; or keep it, and let everything pass: bulkhead mode --all learn", err)
	}
	defer unlock()
	return errors.Join(releaseAll(cfg, paths, out), store.CopiesBeside(cfg.Socket).MarkReleased())
}

func releaseAll(cfg config.Config, paths []string, out io.Writer) error {
	list, errs := managedNamespaces(cfg, paths)
	_, err := releaseFound(list, nil, out)
	return errors.Join(append(errs, err)...)
}

// releaseFound removes the rules of namespaces and of the node, and returns the number of workloads that had some. It
// keeps the guards of some host interfaces.
func releaseFound(list []*managedNamespace, keep map[string]bool, out io.Writer) (released int, err error) {
	var errs []error
	var guards []string
	for _, c := range list {
		if c.isNode {
			swept, err := sweepHeldGuards(c.owner, keep)
			guards = swept
			errs = append(errs, err, c.holder.Drop(holder.NodeKey), c.close())
			continue
		}
		tables, err := firewall.Release(c.ns, c.owner)
		if err == nil && c.owner != nil {
			err = c.holder.Drop(dataplane.HolderKey(c.cookie)) // the next daemon must not trust this namespace's rules
		}
		errs = append(errs, c.close())
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", c.name, err))
		case tables > 0:
			released++
			fmt.Fprintf(out, "%s: no rules any more\n", c.name)
		}
	}

	unowned, err := firewall.SweepGuards(keep)
	guards = append(guards, unowned...)
	errs = append(errs, err)
	fmt.Fprintf(out, "%s and %s released; nothing is enforced on this node until bulkheadd starts again\n",
		count.Of(released, "workload", "workloads"), count.Of(len(guards), "guard", "guards"))
	return released, errors.Join(errs...)
}

// sweepHeldGuards deletes the node's tables through the socket that owns them, of which a second holder may have a copy.
func sweepHeldGuards(owner *os.File, keep map[string]bool) ([]string, error) {
	guards, err := firewall.ResumeGuards(owner)
	if err != nil {
		return nil, err
	}
	defer guards.Close()
	return guards.Sweep(keep)
}

// managedNamespace is a namespace with Bulkhead's rules.
type managedNamespace struct {
	name   string
	cookie uint64
	ns     *os.File
	owner  *os.File // the socket from the holder, or nil
	holder *holder.Client
	isNode bool // owner owns the tables on the node

	record store.Workload // zero if the store does not have it
}

func (c *managedNamespace) close() error {
	if c.owner != nil {
		return errors.Join(c.ns.Close(), c.owner.Close())
	}
	return c.ns.Close()
}

// managedNamespaces finds the namespaces, sorted by name. An error for one does not hide the others.
func managedNamespaces(cfg config.Config, paths []string) ([]*managedNamespace, []error) {
	s := namespaceSearch{byCookie: map[uint64]*managedNamespace{}}
	s.addStored(cfg)
	for _, path := range paths {
		ns, err := netns.Open(path)
		if err != nil {
			s.errs = append(s.errs, err)
			continue
		}
		s.add(path, ns, 0)
	}
	if cfg.Holder != "" {
		s.addHeld(holder.New(cfg.Holder))
	}
	byName := func(a, b *managedNamespace) int { return cmp.Compare(a.name, b.name) }
	return slices.SortedFunc(maps.Values(s.byCookie), byName), s.errs
}

// namespaceSearch collects namespaces from several sources, each namespace once.
type namespaceSearch struct {
	byCookie map[uint64]*managedNamespace
	errs     []error // may contain nil
}

// add takes ownership of an open namespace, and returns the entry for its cookie or nil. It adds no entry if
// wantCookie is neither 0 nor the namespace's cookie.
func (s *namespaceSearch) add(name string, ns *os.File, wantCookie uint64) *managedNamespace {
	cookie, err := netns.CookieFile(ns)
	mismatch := wantCookie != 0 && cookie != wantCookie
	if err != nil || mismatch || s.byCookie[cookie] != nil {
		s.errs = append(s.errs, err, ns.Close())
		return s.byCookie[cookie]
	}
	s.byCookie[cookie] = &managedNamespace{name: name, cookie: cookie, ns: ns}
	return s.byCookie[cookie]
}

// addStored adds the namespaces of the workloads in the store, unless cfg names none, and in its copies.
func (s *namespaceSearch) addStored(cfg config.Config) {
	var records []store.Workload
	if cfg.StateDir != "" {
		db, err := store.Open(cfg.StateDir)
		if err == nil {
			records, err = db.Workloads()
			s.errs = append(s.errs, db.Close())
		}
		s.errs = append(s.errs, err)
	}
	copies, err := store.CopiesBeside(cfg.Socket).List()
	s.errs = append(s.errs, err)
	for _, r := range slices.AppendSeq(records, maps.Values(copies)) {
		if !store.SameBoot(r.Boot) {
			continue
		}
		ns, err := netns.Open(r.NetNS)
		if err != nil { // the container has ended
			continue
		}
		if managed := s.add(r.Namespace+"/"+r.Name, ns, r.Cookie); managed != nil && managed.cookie == r.Cookie {
			managed.record = r
		}
	}
}

// addHeld adds the sockets of the holder to their namespaces, and adds the namespaces that are not known yet.
func (s *namespaceSearch) addHeld(client *holder.Client) {
	sockets, err := client.List()
	noHolder := errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED)
	if !noHolder {
		s.errs = append(s.errs, err)
	}
	for name, owner := range sockets {
		cookie, _ := strconv.ParseUint(name, 10, 64)
		managed := s.byCookie[cookie]
		if managed == nil {
			if ns, err := firewall.NamespaceOf(owner); err != nil {
				s.errs = append(s.errs, err)
			} else {
				managed = s.add("namespace with cookie "+name, ns, cookie)
			}
		}
		if managed == nil {
			s.errs = append(s.errs, owner.Close())
			continue
		}
		managed.owner = owner
		managed.holder = client
		managed.isNode = name == holder.NodeKey
	}
}
