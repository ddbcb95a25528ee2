package story

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"
)

// syncActions apply a commit as a GitOps controller does, on the platform that has a folder in Kubernetes.
var syncActions = []*action{
	// The commit reorganizes all policies. With "seamless", the check must find no gap.
	{name: "sync", args: "argo|flux rename|split|merge [seamless]", take: (*player).syncRewrite},
	// The commit gives a service a new call, and has the rules for it.
	{name: "sync-release", args: "argo|flux SERVICE SERVICE", take: (*player).syncRelease},
}

// A syncWrite applies or prunes an object.
type syncWrite struct {
	object object
	prunes bool
}

func (w syncWrite) annotation(key string) string {
	annotations, _ := metadataOf(w.object)["annotations"].(object)
	value, _ := annotations["argocd.argoproj.io/"+key].(string)
	return value
}

// controllers has the name of each controller in Bulkhead's output, and the rank of a write. Ties go by path, which
// begins with the API group.
var controllers = map[string]struct {
	name string
	rank func(syncWrite) []int
}{
	// By wave; in each, it prunes first and applies custom kinds last. All policies of a story are pruned in their own
	// wave or last, so the exchange of waves among pruned objects is left out.
	"argo": {"Argo CD", func(w syncWrite) []int {
		wave, _ := strconv.Atoi(w.annotation("sync-wave"))
		switch {
		case w.prunes && strings.Contains(w.annotation("sync-options"), "PruneLast=true"):
			return []int{math.MaxInt}
		case w.prunes:
			return []int{wave}
		}
		return []int{wave, cmp.Or(map[any]int{"NetworkPolicy": 1, "Deployment": 2, "StatefulSet": 2}[w.object["kind"]], 3)}
	}},
	// It applies workloads first, and prunes last.
	"flux": {"Flux", func(w syncWrite) []int {
		if w.prunes {
			return []int{1}
		}
		return nil
	}},
}

// syncs draws the last steps of a story with a folder.
func (g *generator) syncs() []string {
	steps := []string{"keep-calling", "audit"}
	for range 2 {
		steps = append(steps, "sync "+g.pick("argo", "flux")+" "+g.pick("rename", "rename", "split", "merge"))
	}
	return g.only(g.kubernetes, steps...)
}

// folderObjects returns the policies of the folder, by path.
func (p *player) folderObjects() map[string]object {
	out := map[string]object{}
	for _, file := range p.files() {
		for _, o := range readObjects(file) {
			if o["kind"] != "Kustomization" {
				out[pathOf(o)] = o
			}
		}
	}
	return out
}

// syncWrites returns the writes that apply the folder and further objects, in the order of a controller.
func (p *player) syncWrites(controller string, further ...object) (writes []syncWrite) {
	c := p.engine.(*cluster)
	current := p.folderObjects()
	for path, o := range current {
		if string(toJSON(o)) != string(toJSON(c.applied[path])) {
			writes = append(writes, syncWrite{object: o})
		}
	}
	for path, o := range c.applied {
		if current[path] == nil {
			writes = append(writes, syncWrite{o, true})
		}
	}
	for _, o := range further {
		writes = append(writes, syncWrite{object: o})
	}
	c.applied = current

	rank := controllers[controller].rank
	slices.SortFunc(writes, func(a, b syncWrite) int {
		return cmp.Or(slices.Compare(rank(a), rank(b)), strings.Compare(pathOf(a.object), pathOf(b.object)))
	})
	return writes
}

// sync makes some writes in one turn, and holds each state in between still. Unless the user was warned, no verdict may
// differ there from both ends, and law 11 covers all streams.
func (p *player) sync(writes []syncWrite, warned bool) {
	api := p.engine.(*cluster).api
	t := p.change("sync", func(t *turn) {
		t.rewrites = true
		for i, w := range writes {
			if i > 0 && warned {
				p.betweenFiles()
			} else if i > 0 {
				p.observeBetween()
			}
			if w.prunes {
				api.remove(w.object)
			} else {
				api.put(w.object)
			}
		}
	})
	if warned {
		return
	}

	p.checkLaw(11, func(k *checker) {
		for i, m := range t.between {
			for _, x := range p.calls() {
				was, is, will := t.before.verdicts[x].passes, m.verdicts[x].passes, t.after.verdicts[x].passes
				k.require(t, "unnamed-gap", was != will || is == was, "the verdict of %v differs only after the write of %s", x, pathOf(writes[i].object))
			}
		}
	})
}

// syncReport is the part of a simulation that is about the order of writes.
type syncReport struct {
	Gaps    []struct{ Tools []string }
	Release struct {
		Order    []any
		Unknowns []struct{ Kind string }
	}
}

// checkSync runs a simulation without applying the folder afterwards.
func (p *player) checkSync(flags ...string) (c *command, report syncReport) {
	words := append([]string{"policy", "simulate"}, flags...)
	c = p.execute(words...)
	p.noteCommand(words, c)
	if err := json.Unmarshal([]byte(c.stdout), &report); err != nil {
		must(fmt.Errorf("policy simulate: %s", c.outcome()))
	}
	return c, report
}

func (r syncReport) namesGap(controller string) bool {
	return slices.ContainsFunc(r.Gaps, func(g struct{ Tools []string }) bool { return slices.Contains(g.Tools, controllers[controller].name) })
}

func (p *player) syncRewrite(args []string) {
	if !p.folder || !p.kubernetes || len(p.files()) == 0 {
		return
	}
	p.matrix()

	groups := map[string][]object{}
	current := p.folderObjects()
	for _, path := range slices.Sorted(maps.Keys(current)) {
		key := filepath.Dir(path) // the kind and the namespace
		groups[key] = append(groups[key], current[path])
	}
	for _, file := range p.files() {
		must(os.Remove(file))
	}
	for i, key := range slices.Sorted(maps.Keys(groups)) {
		for k, o := range rewrites[args[1]](&p.world, groups[key]) {
			text, err := yaml.Marshal(o)
			must(err)
			writeFile(filepath.Join(p.dir, folderName, fmt.Sprintf("%d-%d.yaml", i, k)), text)
		}
	}

	_, report := p.checkSync("-f", folderName, "--only")
	warned := report.namesGap(args[0])
	p.checkLaw(11, func(k *checker) {
		k.require(&turn{verb: "sync"}, "gap-in-generated-files", !warned || !slices.Contains(args, "seamless"), "got the gaps %v", report.Gaps)
	})
	p.sync(p.syncWrites(args[0]), warned)
}

// syncRelease has the check write the rules of a release, and commits both. The new pods call as soon as the controller
// has applied their workload. If the check names that order, the user applies the rules first.
func (p *player) syncRelease(args []string) {
	if !p.folder || !p.kubernetes {
		return
	}
	r := p.planRelease(args[1:])
	if r == nil {
		return
	}
	p.matrix()
	manifest := p.kubernetesRelease(r)
	writeFile(p.dir+"/release.yaml", toJSON(manifest))
	p.checkSync("-f", "release.yaml", "-n", r.service.project, "--out", folderName)
	check, report := p.checkSync("-f", "release.yaml", "-n", r.service.project, "-f", folderName)

	workload := manifest["items"].([]object)[0]
	writes := p.syncWrites(args[0], workload)
	at := slices.IndexFunc(writes, func(w syncWrite) bool { return pathOf(w.object) == pathOf(workload) })
	writes = slices.Delete(writes, at, at+1)

	isLate := slices.ContainsFunc(report.Release.Unknowns, func(u struct{ Kind string }) bool { return u.Kind == "hook" })
	if isLate || args[0] == "flux" && len(report.Release.Order) > 0 {
		p.note("  # the rules are applied first")
		at = len(writes)
	}
	p.sync(writes[:at], report.namesGap(args[0]))
	if check.code == 0 {
		r.ruled = true
		p.rollOut(r)
	}
	p.sync(writes[at:], report.namesGap(args[0]))
}
