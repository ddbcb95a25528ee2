package backend

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// Text shows the number of an entry in the short form of [command.ChangeName]. That must not come to mean another change,
// so a journal remembers the numbers of the entries that it has dropped, and gives no short form out twice.

const (
	// droppedAnnotation lists those numbers, newest first. Older plugins keep the annotations of a journal, but not its data.
	droppedAnnotation = "bulkhead.dev/dropped-changes"
	maxDropped        = 10_000 // annotations hold 256 KiB
)

// dropped returns the numbers of the entries that no longer fit.
func (j *journal) dropped() []string {
	list := strings.Fields(j.Annotations[droppedAnnotation])
	return list[:min(len(list), maxDropped)]
}

func (j *journal) noteDropped(entries []policyhistory.Entry) {
	if len(entries) == 0 {
		return
	}
	var list []string
	for _, e := range entries {
		list = append(list, strconv.FormatUint(e.Number, 10))
	}
	metav1.SetMetaDataAnnotation(&j.ObjectMeta, droppedAnnotation, strings.Join(append(list, j.dropped()...), " "))
}

// numbersByName returns all numbers that the journal has given out, by their short forms.
func (j *journal) numbersByName() map[string][]uint64 {
	out := map[string][]uint64{}
	add := func(n uint64) { out[command.ChangeName(n)] = append(out[command.ChangeName(n)], n) }
	for _, e := range j.entries {
		add(e.Number)
	}
	for _, text := range j.dropped() {
		if n, err := strconv.ParseUint(text, 10, 64); err == nil {
			add(n)
		}
	}
	return out
}

// withUnusedName returns the first number from n whose short form is new.
func (j *journal) withUnusedName(n uint64) uint64 {
	used := j.numbersByName()
	for range used { // a damaged journal might have them all
		if used[command.ChangeName(n)] == nil {
			break
		}
		n++
	}
	return n
}

// FullNumber returns the number that has a short form. It fails if several have it, as entries of different journals can.
func (b *Cluster) FullNumber(ctx context.Context, short string) (uint64, error) {
	journals, err := b.readableJournals(ctx)
	if err != nil {
		return 0, err
	}
	var numbers []uint64
	for _, j := range journals {
		numbers = append(numbers, j.numbersByName()[short]...)
	}
	slices.Sort(numbers)

	switch numbers = slices.Compact(numbers); len(numbers) {
	case 0:
		return 0, api.Errorf(api.NotFound, "change %s is not known, or not kept any more; see: bulkhead policy history", short)
	case 1:
		return numbers[0], nil
	}
	var list []string
	for _, n := range numbers {
		list = append(list, fmt.Sprintf("%d (%s)", n, time.UnixMilli(int64(n)).Format(time.DateTime)))
	}
	return 0, api.Errorf(api.Conflict, "%s stands for the changes %s; nothing was changed; give the full number",
		short, strings.Join(list, " and "))
}

// readableJournals returns the journals in which the user may have seen a number. It needs no daemon.
func (b *Cluster) readableJournals(ctx context.Context) ([]*journal, error) {
	// An administrator's policy history includes the changes of teams. Other users may not list those.
	var all struct{ Items []*journal }
	named := url.Values{"fieldSelector": {"metadata.name=" + policyhistory.JournalName}}
	_ = b.kube.Do(ctx, restclient.Request{Path: "/api/v1/configmaps", Query: named}, &all)
	journals := slices.DeleteFunc(all.Items, func(j *journal) bool { return j.Name != policyhistory.JournalName || j.decode() != nil })

	for _, namespace := range []string{policyhistory.CentralJournal, b.ownJournal()} {
		j, err := b.readJournal(ctx, namespace)
		if err == nil {
			journals = append(journals, j)
		} else if !api.HasCode(err, api.Denied) {
			return nil, err
		}
	}
	return journals, nil
}
