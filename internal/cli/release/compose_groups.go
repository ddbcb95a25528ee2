package release

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	composecli "github.com/compose-spec/compose-go/v2/cli"
	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// composeFile is the outline of a Compose file, which decides to which project it belongs.
type composeFile struct {
	api.File
	project  string          // the value of "name"
	services map[string]bool // and jobs; true for those that have an image or can get one
	includes bool
	values   int // of its largest document
}

// composeKeys are the top-level keys of the Compose specification, apart from extensions.
var composeKeys = []string{"version", "name", "include", "services", "jobs", "models", "networks", "volumes", "secrets", "configs"}

// mentionsServices recognizes a Compose file that is too large to be parsed.
var mentionsServices = regexp.MustCompile(`(?m)^(services|include):|"services":`)

// outlineCompose reports whether a file is a Compose file or an override of one.
func outlineCompose(f api.File) (out composeFile, isCompose bool) {
	out = composeFile{File: f, services: map[string]bool{}}
	if len(f.Data) > maxComposeFile { // takeProject refuses it
		out.includes = !strings.Contains(f.Data, "apiVersion") && mentionsServices.MatchString(f.Data[:maxComposeFile])
		return out, out.includes
	}

	keys, foreign := 0, 0
	for _, d := range manifest.Split([]byte(f.Data)) {
		if manifest.BeginsObject(d.Text) {
			return out, false
		}
		root, err := d.Root()
		if err != nil {
			return out, false
		}
		if root == nil {
			continue
		}
		out.values = max(out.values, countValues(root))
		if out.values > maxComposeValues { // takeProject refuses it
			has := func(key string) bool { return manifest.Value(root, key) != nil }
			out.includes = out.deploys() || !has("kind") && slices.ContainsFunc(composeKeys, has)
			return out, out.includes
		}

		var top map[string]yaml.Node
		if root.Decode(&top) != nil || top["kind"].Value != "" {
			return out, false
		}
		for key := range top {
			keys++
			if !slices.Contains(composeKeys, key) && !strings.HasPrefix(key, "x-") {
				foreign++
			}
		}
		out.add(top)
	}
	return out, out.deploys() || keys > 0 && foreign == 0
}

// countValues returns the number of nodes that are no keys. It does not follow aliases.
func countValues(node *yaml.Node) int {
	n := 1
	for i, child := range node.Content {
		if isKey := node.Kind == yaml.MappingNode && i%2 == 0; !isKey {
			n += countValues(child)
		}
	}
	return n
}

// add reads the top level of one document. Compose merges the documents of a file as it merges files.
func (f *composeFile) add(top map[string]yaml.Node) {
	if name := top["name"].Value; name != "" {
		f.project = name
	}
	f.includes = f.includes || top["include"].Kind == yaml.SequenceNode

	for name, complete := range containersOf(top["services"]) {
		f.services[name] = f.services[name] || complete
	}
	for name, complete := range containersOf(top["jobs"]) {
		if complete { // the files of CI systems have jobs too
			f.services[name] = true
		}
	}
}

// containersOf returns the names in a mapping of services or jobs, each with whether it has an image or can get one.
func containersOf(node yaml.Node) map[string]bool {
	out := map[string]bool{}
	if node.Kind == yaml.AliasNode {
		node = *node.Alias
	}
	// The library compares all keys of a mapping with each other, so each entry is decoded alone.
	for entry := range slices.Chunk(node.Content, 2) {
		var services map[string]struct{ Image, Build, Extends, Provider yaml.Node }
		_ = (&yaml.Node{Kind: node.Kind, Content: entry}).Decode(&services) // the loader reports what is invalid
		for name, s := range services {
			out[name] = out[name] || s.Image.Value != "" || !s.Build.IsZero() || !s.Extends.IsZero() || !s.Provider.IsZero()
		}
	}
	return out
}

func (f *composeFile) deploys() bool { return len(f.services) > 0 || f.includes }

// isComplete reports whether Compose could start the file without another one.
func (f *composeFile) isComplete() bool {
	return f.deploys() && !slices.Contains(slices.Collect(maps.Values(f.services)), false)
}

func (f *composeFile) dir() string {
	dir, _ := filepath.Abs(filepath.Dir(f.Name)) // it fails only without a working directory, which the loader reports
	return dir
}

func (f *composeFile) hasDefaultName() bool {
	return slices.Contains(composecli.DefaultFileNames, filepath.Base(f.Name))
}

// composeGroup is the files of one project. Later ones override earlier ones.
type composeGroup []composeFile

// name returns the last name that the files give to the project, or "".
func (g composeGroup) name() (name string) {
	for _, f := range g {
		if f.project != "" {
			name = f.project
		}
	}
	return name
}

func (g composeGroup) deploys() bool {
	return slices.ContainsFunc(g, func(f composeFile) bool { return f.deploys() })
}

func (g composeGroup) sharesService(f composeFile) bool {
	for name := range f.services {
		if slices.ContainsFunc(g, func(other composeFile) bool { _, found := other.services[name]; return found }) {
			return true
		}
	}
	return false
}

// excludes reports whether a file is another project: it is complete, and has another name or is the main file of another
// directory. That does not apply to a file beside or below a project's compose.yaml that redefines one of its services.
func (g composeGroup) excludes(f composeFile) bool {
	first := g[0]
	isMain := f.dir() != first.dir() && (f.hasDefaultName() || filepath.Base(f.Name) == filepath.Base(first.Name))
	isOther := f.project != g.name() && f.project != "" || f.project == "" && isMain
	isBelow := strings.HasPrefix(f.dir()+string(filepath.Separator), first.dir()+string(filepath.Separator))
	redefines := first.hasDefaultName() && isBelow && g.sharesService(f)
	return g.deploys() && f.isComplete() && isOther && !redefines
}

// groupCompose divides files into projects. Compose merges all of its files, but a check may cover several projects, so
// a file that could be meant either way is an unknown.
func (m *Manifests) groupCompose(files []composeFile) (groups []composeGroup) {
	for _, f := range files {
		if len(groups) == 0 {
			groups = append(groups, composeGroup{f})
			continue
		}

		// An override belongs to the project with its name, or else to that in its directory, or else to the latest.
		i := slices.IndexFunc(groups, func(g composeGroup) bool { return f.project != "" && g.name() == f.project })
		if i < 0 {
			i = len(groups) - 1
			for j, g := range groups {
				if g[0].dir() == f.dir() {
					i = j
				}
			}
		}
		if !groups[i].excludes(f) {
			groups[i] = append(groups[i], f)
			continue
		}

		if f.project == "" || groups[i].name() == "" || groups[i].sharesService(f) {
			m.unknowns.add(declared.UnknownFile, f.Name, fmt.Sprintf("it is complete, and is checked as a project of its own; "+
				"if it overrides %s, pass the output of: docker compose config", groups[i][0].Name))
		}
		groups = append(groups, composeGroup{f})
	}
	return groups
}
