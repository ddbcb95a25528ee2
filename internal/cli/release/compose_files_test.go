package release

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestComposeFiles(t *testing.T) {
	const (
		base     = "services: {api: {image: api}}\n"
		partial  = "services: {api: {environment: [A=1]}}\n"
		complete = "services: {api: {image: 'api:2', environment: [A=1]}}\n"
		other    = "services: {db: {image: db}}\n"
		job      = "jobs: {backup: {image: backup, env_file: a.env, triggers: {manual: true}}}\n"
		uses     = "services: {api: {image: api, environment: ['A=${VALUE}']}}\n"
	)
	// Each file is PATH=TEXT, relative to the directory shop. It is passed unless the path begins with "+".
	for name, tt := range map[string]struct {
		files []string
		env   string
		want  string // each project with its services and their variable A, and then the subjects of the unknowns
	}{
		"override elsewhere": {files: []string{"compose.yaml=" + base, "../deploy/prod.yaml=" + partial}, want: "shop(api=1)"},
		"complete override":  {files: []string{"compose.yaml=" + base, "deploy/compose.yaml=" + complete}, want: "shop(api=1)"},
		"further service":    {files: []string{"compose.yaml=" + base, "deploy/db.yaml=" + other}, want: "shop(api= db=)"},
		"new name":           {files: []string{"compose.yaml=name: a\n" + base, "prod.yaml=name: b\n" + complete}, want: "b(api=1)"},
		"job":                {files: []string{"compose.yaml=" + other + job, "+a.env=A=1"}, want: "shop(backup=1 db=)"},
		"a bare dash":        {files: []string{"compose.yaml=services: {api: {image: api, command: [wget, -qO, -, db]}}"}, want: "shop(api=)"},
		"a rule in .env":     {files: []string{"compose.yaml=" + uses, "+.env========\nVALUE=1"}, want: "shop(api=1)"},
		"only a job":         {files: []string{"compose.yaml=" + job, "+a.env=A=1"}, want: "shop(backup=1)"},
		"override of a job": {files: []string{"compose.yaml=" + job, "+a.env=A=1", "prod.yaml=jobs: {backup: {environment: [A=2]}}"},
			want: "shop(backup=2)"},
		"job with a profile": {files: []string{"compose.yaml=" + base + strings.Replace(job, "image", "profiles: [b], image", 1)},
			want: "shop(api=) compose.yaml"},
		"only a name":        {files: []string{"compose.yaml=" + base, "prod.yaml=name: b\n"}, want: "b(api=)"},
		"networks first":     {files: []string{"net.yaml=networks: {a: {}}\n", "compose.yaml=name: b\n" + base}, want: "b(api=)"},
		"two documents":      {files: []string{"compose.yaml=name: b\n---\n" + base}, want: "b(api=)"},
		"two named projects": {files: []string{"a.yaml=name: a\n" + base, "b.yaml=name: b\n" + other}, want: "a(api=) b(db=)"},
		"two directories": {files: []string{"compose.yaml=" + base, "../blog/compose.yaml=" + base, "prod.yaml=" + partial},
			want: "shop(api=1) blog(api=) ../blog/compose.yaml"},
		"omitted override": {files: []string{"compose.yaml=" + base, "+compose.override.yaml=" + partial}, want: "shop(api=) compose.override.yaml"},
		"given override":   {files: []string{"compose.yaml=" + base, "./compose.override.yaml=" + partial}, want: "shop(api=1)"},
		"COMPOSE_FILE": {files: []string{"compose.yaml=" + base, "+.env=COMPOSE_FILE=compose.yaml:prod.yaml", "+prod.yaml=" + partial},
			want: "shop(api=) prod.yaml"},
		"profiles": {files: []string{"compose.yaml=services: {api: {profiles: [b]}, db: {profiles: [c]}}"}, env: "COMPOSE_PROFILES=a, b",
			want: "shop(api=) compose.yaml"},
		"files of variables": {files: []string{"compose.yaml=" + uses, "+.env=VALUE=0", "+a.env=VALUE=1", "+b.env=VALUE=2"},
			env: "COMPOSE_ENV_FILES=a.env,b.env", want: "shop(api=2)"},
		"no .env":        {files: []string{"compose.yaml=" + uses, "+.env=VALUE=0"}, env: "COMPOSE_DISABLE_ENV_FILE=1", want: "shop(api=) project shop"},
		"unset in .env":  {files: []string{"compose.yaml=" + uses, "+.env=VALUE=${UNSET_HOST}"}, want: "shop(api=) project shop"},
		"quoted in .env": {files: []string{"compose.yaml=" + uses, "+.env=B='$x'\nVALUE=${B}1"}, want: "shop(api=$x1)"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "shop")
			var in Input
			for _, file := range tt.files {
				path, text, _ := strings.Cut(file, "=")
				path, omitted := strings.CutPrefix(path, "+")
				if !omitted {
					in.Files = append(in.Files, api.File{Name: path, Data: text})
				}
				path = filepath.Join(dir, path)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			t.Chdir(dir)
			if key, value, found := strings.Cut(tt.env, "="); found {
				t.Setenv(key, value)
			}

			m, err := Read(t.Context(), in)
			if err != nil {
				t.Fatal(err)
			}
			var words []string
			for _, p := range m.projects {
				var services []string
				for _, name := range p.ServiceNames() {
					services = append(services, name+"="+p.Services[name].Environment.ToMapping()["A"])
				}
				words = append(words, fmt.Sprintf("%s(%s)", p.Name, strings.Join(services, " ")))
			}
			for _, u := range m.unknowns {
				words = append(words, u.Subject)
			}
			if got := strings.Join(words, " "); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestLargeEnvFileIsRefused(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "api.env"), make([]byte, maxComposeFile+1), 0o600); err != nil {
		t.Fatal(err)
	}
	project := api.File{Name: filepath.Join(dir, "compose.yaml"), Data: "services: {api: {image: api, env_file: api.env}}"}

	const want = "api.env: the files of a Compose project may have at most 4 MiB"
	if _, err := Read(t.Context(), Input{Files: []api.File{project}}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// A new part of a project may start containers, so an update of the library must not add one unnoticed.
func TestAllPartsOfAProjectAreKnown(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[types.Project]()) {
		if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); key != "-" && key != "#extensions" && !slices.Contains(composeKeys, key) {
			t.Errorf("the top-level key %q is not read", key)
		}
	}
}

func TestWorkflowIsNoProject(t *testing.T) {
	if _, isCompose := outlineCompose(api.File{Data: "name: ci\non: push\njobs: {test: {runs-on: linux}}\n"}); isCompose {
		t.Error("got a Compose file, want none")
	}
}
