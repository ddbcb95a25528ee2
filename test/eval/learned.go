package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// key is an edge as Bulkhead names it.
type key struct {
	Client, Server, Protocol string
	Port                     uint16
}

func (k key) String() string {
	return fmt.Sprintf("%s → %s %s/%d", k.Client, k.Server, k.Protocol, k.Port)
}

// nameOf folds an end of graph.yaml to what Bulkhead calls it.
func (w *testbed) nameOf(end string) string {
	if s := w.g.Service(end); s != nil {
		return s.identity()
	}
	if x := w.g.external(end); x != nil && x.Address == "node" {
		return "node"
	}
	return end
}

func (w *testbed) keyOf(e *Edge) key {
	return key{w.nameOf(e.From), w.nameOf(e.To), e.Protocol, e.Port}
}

// learnedName folds addresses to the outside host, or to the world, that has them.
func (w *testbed) learnedName(name string, port uint16) string {
	if slices.Contains(shoppers, name) {
		return "world"
	}
	for _, x := range w.g.External {
		if slices.Contains(x.pool, name) && x.Port == port {
			return x.Name
		}
	}
	return name
}

type comparison struct{ true, found, wrong []string }

// compare holds the learned graph against true edges that had traffic.
func (w *testbed) compare() (c comparison, err error) {
	text, err := w.cli("graph", "-o", "json")
	if err != nil {
		return c, err
	}
	if err := os.WriteFile(filepath.Join(w.dir, "graph.json"), []byte(text), 0o644); err != nil {
		return c, err
	}
	var learned struct{ Edges []key }
	if err := json.Unmarshal([]byte(text), &learned); err != nil {
		return c, err
	}
	have := map[key]bool{}
	wide := map[key]bool{} // many addresses that became the world
	for _, e := range learned.Edges {
		e.Client, e.Server = w.learnedName(e.Client, e.Port), w.learnedName(e.Server, e.Port)
		have[e] = true
		if e.Server == "world" {
			wide[e] = true
		}
	}
	truth := map[key]bool{}
	for _, e := range w.g.Edges {
		w.stats.mu.Lock()
		ok := w.stats.tries[e] > w.stats.broken[e]
		w.stats.mu.Unlock()
		e.seen = ok
		k := w.keyOf(e)
		counted := truth[k]
		truth[k] = truth[k] || ok
		if !ok {
			delete(have, k) // a call that failed, here or there, may have been seen or not
			continue
		}
		if k.Client == k.Server || counted {
			continue
		}
		c.true = append(c.true, k.String())
		asWorld := k
		asWorld.Server = "world"
		if have[k] || w.g.external(e.To) != nil && wide[asWorld] {
			c.found = append(c.found, k.String())
			delete(wide, asWorld)
			delete(have, asWorld)
		}
	}
	for k := range have {
		if !truth[k] {
			c.wrong = append(c.wrong, k.String())
		}
	}
	slices.Sort(c.wrong)
	return c, nil
}

// generate writes policies into a folder and counts what a reader has to read.
func (w *testbed) generate(folder string) (dir string, lines, comments, reviews int, err error) {
	dir = filepath.Join(w.dir, folder)
	answers, err := w.answers()
	if err != nil {
		return dir, 0, 0, 0, err
	}
	text, err := w.cli(slices.Concat([]string{"policy", "generate"}, answers)...)
	if err != nil {
		return dir, 0, 0, 0, err
	}
	if _, err = w.cli(slices.Concat([]string{"policy", "generate", "--out", dir}, answers)...); err != nil {
		return dir, 0, 0, 0, err
	}
	for _, l := range strings.Split(text, "\n") {
		lines++
		if strings.HasPrefix(strings.TrimSpace(l), "#") {
			comments++
		}
	}
	return dir, lines, comments, strings.Count(text, "REVIEW"), os.WriteFile(filepath.Join(w.dir, folder+".yaml"), []byte(text), 0o644)
}

// openQuestion matches a question in the summary of generated policies: its ID and its kind.
var openQuestion = regexp.MustCompile(`(?m)^# Question: .* --answer ((\w+):\S+)=`)

// answers returns the arguments with which a shop's owner would answer the questions of the generator.
func (w *testbed) answers() (args []string, err error) {
	choices := map[string]string{"published": "outside", "shared": "cluster", "scraper": "ports", "proxy": "all"}
	text, err := w.cli("policy", "generate")
	for _, m := range openQuestion.FindAllStringSubmatch(text, -1) {
		args = append(args, "--answer="+m[1]+"="+choices[m[2]])
	}
	return args, err
}

type probe struct {
	Client   string `json:"client"`
	Server   string `json:"server"`
	Protocol string `json:"protocol"`
	Port     uint16 `json:"port"`
	Verdict  string `json:"verdict,omitempty"`
}

// ask puts probes to policies in files, without a daemon.
func (w *testbed) ask(policies string, probes []probe) ([]probe, error) {
	text, err := json.Marshal(probes)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(filepath.Join(w.bin, "bulkhead"), "policy", "verdicts", "-f", policies, "-f", w.inventory(), "--probes", "-")
	cmd.Stdin = strings.NewReader(string(text))
	out, err := cmd.Output()
	if err != nil && len(out) == 0 {
		return nil, fmt.Errorf("verdicts: %w", err)
	}
	var answers []probe
	return answers, json.Unmarshal(out, &answers)
}

// matrix is what policies allow, over all (client service, server service, port) of the shop.
type matrix struct {
	all, allowed, true, over int
	cut                      []string // true, and denied
	toWorld, fromWorld       int      // services that may call, or be called by, any outside host on any port
	calls                    int      // services that do call outside hosts
}

func (w *testbed) matrix(policies string) (m matrix, err error) {
	truth, outward := map[key]*Edge{}, map[string]bool{}
	for _, e := range w.g.Edges {
		truth[w.keyOf(e)] = e
		if w.g.external(e.To) != nil {
			outward[w.nameOf(e.From)] = true
		}
	}
	m.calls = len(outward)
	reps := map[string]*pod{}
	var names []string
	ports := map[string][]Port{}
	for _, p := range w.pods {
		id := p.svc.identity()
		if reps[id] == nil {
			reps[id], names = p, append(names, id)
		}
		for _, port := range p.svc.Ports {
			if !slices.Contains(ports[id], port) {
				ports[id] = append(ports[id], port)
			}
		}
	}
	var probes []probe
	var keys []key
	ask := func(client, server, proto string, port uint16, k key) {
		probes, keys = append(probes, probe{Client: client, Server: server, Protocol: proto, Port: port}), append(keys, k)
	}
	for _, c := range names {
		for _, s := range names {
			for _, port := range ports[s] {
				if c != s && port.Port != 53 {
					ask(reps[c].String(), reps[s].String(), port.Protocol, port.Port, key{c, s, port.Protocol, port.Port})
				}
			}
		}
		ask(reps[c].String(), evil[0], "TCP", 4444, key{Client: "egress"})
		ask(evil[0], reps[c].String(), "TCP", 4444, key{Client: "ingress"})
	}
	answers, err := w.ask(policies, probes)
	m.count(keys, answers, truth)
	return m, err
}

// count holds the answers against the true edges.
func (m *matrix) count(keys []key, answers []probe, truth map[key]*Edge) {
	for i, a := range answers {
		allow := a.Verdict == "allow"
		switch k := keys[i]; {
		case k.Client == "egress" && allow:
			m.toWorld++
		case k.Client == "ingress" && allow:
			m.fromWorld++
		case k.Server == "":
		default:
			m.all++
			e := truth[k]
			if e != nil {
				m.true++
			}
			if allow {
				m.allowed++
				if e == nil {
					m.over++
				}
			} else if e != nil && e.seen {
				m.cut = append(m.cut, k.String())
			}
		}
	}
}
