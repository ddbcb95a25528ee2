package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

// maxComposeFile limits a Compose file and each file of variables, in bytes.
const maxComposeFile = 4 << 20

// mentionsServices is a quick test for a Compose file. It saves composeName from parsing every Kubernetes manifest.
var mentionsServices = regexp.MustCompile(`(?m)^(services|include):|"services":`)

// composeName reports whether a file is a Compose file, and returns the name that it gives to its project.
func composeName(f api.File) (name string, isCompose bool) {
	var top struct {
		Kind, Name        string
		Services, Include yaml.Node
	}
	if !mentionsServices.MatchString(f.Data) || yaml.Unmarshal([]byte(f.Data), &top) != nil {
		return "", false
	}
	return top.Name, top.Kind == "" && (top.Services.Kind == yaml.MappingNode || top.Include.Kind == yaml.SequenceNode)
}

// composeFiles are the files of one project. Later ones override the first.
type composeFiles struct {
	name  string // as the first file has it
	files []api.File
}

// addCompose adds a file to the project in its directory, unless it names another.
func addCompose(projects []composeFiles, f api.File, name string) []composeFiles {
	for i, p := range projects {
		if name == "" && filepath.Dir(f.Name) == filepath.Dir(p.files[0].Name) || name != "" && name == p.name {
			projects[i].files = append(p.files, f)
			return projects
		}
	}
	return append(projects, composeFiles{name, []api.File{f}})
}

// takeProject loads a project as "docker compose config" would, with the variables of this process and of .env.
func (m *Manifests) takeProject(ctx context.Context, files []api.File, defaultName string) error {
	logrus.SetOutput(io.Discard) // the library's warnings are unknowns here
	first := files[0].Name
	details, err := composeDetails(files)
	if err != nil {
		return err
	}

	profiles := []string{"*"} // rendered input has only the services that will start
	if first != "-" {
		profiles = strings.Split(details.Environment[consts.ComposeProfiles], ",")
		defaultName = cmp.Or(defaultName, filepath.Base(details.WorkingDir))
	}
	forcedName := details.Environment[consts.ComposeProjectName]
	unset := unsetVariables{}
	p, err := loader.LoadWithContext(ctx, details, func(o *loader.Options) {
		o.SetProjectName(loader.NormalizeProjectName(cmp.Or(forcedName, defaultName)), forcedName != "" && first != "-")
		o.Profiles = profiles
		o.Interpolate.Substitute = unset.substitute
		o.SkipConsistencyCheck = true // images and volumes do not matter
		o.SkipResolveEnvironment = true
	})
	names := slices.Sorted(maps.Keys(unset))
	if err != nil && len(names) > 0 {
		return fmt.Errorf("%s:1: %w; these variables are not set: %s", first, err, strings.Join(names, ", "))
	}
	if err != nil {
		return fmt.Errorf("%s:1: %w; pass the output of: docker compose config", first, err)
	}

	for _, name := range names {
		m.unknowns.add(declared.UnknownVariable, "project "+p.Name, "the variable "+name+" is not set")
	}
	for _, name := range slices.Sorted(maps.Keys(p.DisabledServices)) {
		m.unknowns.add(declared.UnknownFile, first, "the service "+name+" has a profile; to check it, set COMPOSE_PROFILES")
	}
	m.noteUnreadSettings(p)
	if p, err = p.WithServicesEnvironmentResolved(true); err != nil {
		return fmt.Errorf("%s:1: an env_file is invalid; for details, run: docker compose config", first) // err quotes values
	}
	m.projects = append(m.projects, project{p})
	return nil
}

func composeDetails(files []api.File) (details types.ConfigDetails, err error) {
	for _, f := range files {
		if len(f.Data) > maxComposeFile {
			return details, fmt.Errorf("%s: a Compose file may have at most %d MiB", f.Name, maxComposeFile>>20)
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: f.Name, Content: []byte(f.Data)})
	}

	details.Environment = types.NewMapping(os.Environ())
	dir := filepath.Dir(files[0].Name)
	if path := filepath.Join(dir, ".env"); files[0].Name != "-" && isSmallFile(path) {
		values, err := dotenv.GetEnvFromFile(details.Environment, []string{path})
		if err != nil {
			return details, fmt.Errorf("%s is invalid; for details, run: docker compose config", path) // err quotes values
		}
		details.Environment = details.Environment.Merge(values)
	}
	details.WorkingDir, err = filepath.Abs(dir)
	return details, err
}

func isSmallFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() <= maxComposeFile
}

// noteUnreadSettings adds an unknown for the settings that are not in a project's files, and drops unreadable env_files.
func (m *Manifests) noteUnreadSettings(p *types.Project) {
	missing := func(subject string) {
		m.unknowns.add(declared.UnknownSettings, subject, "it is not in the input, and may name hosts")
	}
	for _, name := range p.ServiceNames() {
		s := p.Services[name]
		s.EnvFiles = slices.DeleteFunc(s.EnvFiles, func(f types.EnvFile) bool {
			readable := isSmallFile(f.Path) && f.Format == ""
			if !readable {
				missing("env_file " + filepath.Base(f.Path))
			}
			return !readable
		})
		p.Services[name] = s

		for _, c := range s.Configs {
			if p.Configs[c.Source].Content == "" {
				missing("config " + c.Source)
			}
		}
		for _, secret := range s.Secrets {
			missing("secret " + secret.Source)
		}
		for _, v := range s.Volumes {
			if file, inProject := strings.CutPrefix(v.Source, p.WorkingDir+"/"); inProject && isSmallFile(v.Source) {
				missing("mounted file " + file)
			}
		}
	}
}

// unsetVariables collects the variables that have neither a value nor a default.
type unsetVariables map[string]bool

// substitute expands a text as Compose does, but also tolerates the absence of a required variable, such as a password.
func (u unsetVariables) substitute(text string, lookup template.Mapping) (string, error) {
	replace := func(written string, lookup template.Mapping, cfg *template.Config) (string, error) {
		value, applied, err := template.DefaultReplacementAppliedFunc(written, lookup, cfg)
		var required *template.MissingRequiredError
		if errors.As(err, &required) {
			u[required.Variable] = true
			_, rest, _ := strings.Cut(written, "}")
			return u.substitute(rest, lookup)
		}
		if err == nil && !applied {
			u[strings.Trim(written, "${}")] = true
		}
		return value, err
	}
	return template.SubstituteWithOptions(text, lookup, template.WithReplacementFunction(replace))
}
