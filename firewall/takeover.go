package firewall

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Takeover describes one of Bulkhead's tables that a process in the container took ownership of while neither the
// daemon nor the holder owned it.
type Takeover struct {
	Table   string // "inet bulkhead"
	Process string // the name of the process, which it can choose; empty if it was not found
	PID     int
	Beside  string // the name of the table that replaces it; empty if the original was recovered
	Reason  string // why it could not be recovered
}

// String describes the takeover in a sentence without a period.
func (s Takeover) String() string {
	text := fmt.Sprintf("while it was unprotected, table %s was taken over", s.Table)
	if s.Beside == "" {
		return text + " and its rules may have been changed; it was taken back"
	}
	return fmt.Sprintf("%s and cannot be taken back (%s); the same rules are active in table %s beside it", text, s.Reason, s.Beside)
}

// Seizures returns the takeovers that were found since the last call.
func (ns *Namespace) Seizures() []Takeover {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	out := ns.takeovers
	ns.takeovers = nil
	return out
}

// reclaimTries limits the race with a process that keeps taking the table.
const reclaimTries = 20

// take takes over and reads a table. If a process in the container owns it, take recovers it, or else uses a table with
// a fallback name.
func (ns *Namespace) take(like *Table) (*Table, error) {
	s := ns.socket(like.Place)
	got, err := s.TakeOver(like, ns.features.flags(like.Place), ns.trusted[like.Place])
	var owned *nft.OwnedError
	if like.Place == AtNode || !errors.As(err, &owned) {
		if err == nil {
			ns.noteTableName(like, "")
		}
		return got, err
	}
	// Another process owns the table, and may have changed its rules to open connections that policy denies.
	ns.pendingRevocation = true
	owner, reclaimErr := ns.reclaim(like, owned.Port)
	if errors.Is(reclaimErr, errOnNode) {
		return nil, err // the owner is another daemon or its holder
	}
	takeover := Takeover{Table: like.Family.String() + " " + like.Name, Process: owner.name, PID: owner.pid}
	if reclaimErr == nil {
		ns.noteTableName(like, "")
		ns.takeovers = append(ns.takeovers, takeover)
		return s.TakeOver(like, ns.features.tableFlags, false)
	}
	// The table cannot be recovered. Choose a fallback name and report the takeover, unless an earlier call has done so.
	if ns.fallback[like.Name] == "" {
		ns.noteTableName(like, like.Name+"-"+randomName())
		takeover.Beside = like.Family.String() + " " + ns.fallback[like.Name]
		takeover.Reason = reclaimErr.Error()
		ns.takeovers = append(ns.takeovers, takeover)
	}
	substitute := *like
	substitute.Name = ns.fallback[like.Name]
	return s.TakeOver(&substitute, ns.features.tableFlags, false)
}

// noteTableName records the fallback name of a table. An empty fallback means that the table uses its regular name.
func (ns *Namespace) noteTableName(like *Table, fallback string) {
	if fallback == "" {
		delete(ns.fallback, like.Name)
	} else if ns.fallback == nil {
		ns.fallback = map[string]string{like.Name: fallback}
	} else {
		ns.fallback[like.Name] = fallback
	}
	if like.Place == InWorkload && like.Name == TableName {
		flowlog.UseTable(ns.reader, cmp.Or(fallback, TableName))
	}
}

// Table returns the name of the workload's own table, which is [TableName] unless another process owns that one.
func (ns *Namespace) Table() string {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return cmp.Or(ns.fallback[TableName], TableName)
}

// randomName returns a suffix that the container cannot predict.
func randomName() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// isFallbackName reports whether name is the regular name of a table, followed by a result of randomName.
func isFallbackName(name, regular string) bool {
	suffix, ok := strings.CutPrefix(name, regular+"-")
	_, err := hex.DecodeString(suffix)
	return ok && err == nil && len(suffix) == 16
}

// asLoaded returns the ruleset as it is loaded into the kernel: without unsupported tables, and with the fallback names
// of tables that another process owns.
func (ns *Namespace) asLoaded(rs *Ruleset) *Ruleset {
	rs = ns.features.loadable(rs)
	if len(ns.fallback) == 0 {
		return rs
	}
	out := ruleset.WithTables(rs, slices.Clone(rs.Tables))
	for i, t := range out.Tables {
		if name := ns.fallback[t.Name]; name != "" && t.Place == InWorkload {
			renamed := *t
			renamed.Name = name
			out.Tables[i] = &renamed
		}
	}
	return out
}

// leftoverTables returns tables that a former daemon may have left and that are no longer needed, such as the substitute
// for a table that was taken over.
func (ns *Namespace) leftoverTables(like *Ruleset) (out []*Table, err error) {
	ns.workloadSock.IgnoreInterrupted = true // a table that is created concurrently is found by the next Open
	defer func() { ns.workloadSock.IgnoreInterrupted = false }()
	for _, t := range like.Tables {
		if t.Place != InWorkload {
			// A virtual machine may have stopped while no daemon was running. Its table would keep an old policy
			// active.
			guardName := strings.TrimSuffix(t.Name, ruleset.MachineSuffix)
			guest := &Table{Place: AtNode, Family: t.Family, Name: guardName + ruleset.MachineSuffix, Stray: true}
			if ruleset.FindTable(like, guest) == nil {
				out = append(out, guest)
			}
			continue
		}
		err = ns.workloadSock.EachTable(t.Family, func(f Family, name string, owner uint32) {
			if isFallbackName(name, t.Name) && f == t.Family && owner == 0 {
				out = append(out, &Table{Place: InWorkload, Family: f, Name: name, Stray: true})
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// foreignOwner is another process that owns one of our tables.
type foreignOwner struct {
	pid  int
	name string
}

// Reasons why a table could not be recovered.
var (
	errOnNode   = errors.New("its holder is on the node")
	errNoHolder = errors.New("its owning process was not found")
)

// reclaim takes a table back from another process. Only the owning socket can change a table, but root on the host can
// copy that socket (pidfd_getfd, Linux 5.6) and delete the table through it. reclaim then creates ours. It checks the
// owner afterward instead of relying on replies, which the other process can consume.
func (ns *Namespace) reclaim(t *Table, port uint32) (foreignOwner, error) {
	var process foreignOwner
	for range reclaimTries {
		socket, owner, err := ns.socketOf(port)
		if err != nil {
			return process, err
		}
		process = owner
		_ = socket.CommitChanges(0, Change{Op: DeleteTable, Table: t})
		_ = socket.Close()
		_ = ns.workloadSock.CommitChanges(ns.features.tableFlags, Change{Op: CreateTable, Table: t})
		if port, err = ownerOf(ns.workloadSock, t); err != nil {
			return process, err
		}
		if port == ns.workloadSock.Port || port == 0 {
			return process, nil
		}
	}
	return process, fmt.Errorf("it is taken again and again by %s (pid %d)", process.name, process.pid)
}

// ownerOf returns the port of a table's owner, or zero if it has none or does not exist.
func ownerOf(s *nft.Socket, t *Table) (port uint32, err error) {
	head, err := s.ReadHead(t)
	if head == nil {
		return 0, err
	}
	return head.Owner, nil
}
