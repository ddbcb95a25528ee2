package release

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	composecli "github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

// maxComposeFile limits the files of a Compose project together, and each file that they refer to, in bytes.
const maxComposeFile = 4 << 20

// maxComposeValues is the limit of Compose's library for one document, which it takes a minute to notice.
const maxComposeValues = 100_000

// maxComposeServices limits a project, because the time to load and check it grows with the square of its services.
const maxComposeServices = 2000

// envFilesVariable lists the files that replace .env. The compose command reads it, and passes it to its library.
const envFilesVariable = "COMPOSE_ENV_FILES"

// takeProject loads a project as "docker compose config" would.
func (m *Manifests) takeProject(ctx context.Context, files composeGroup, defaultName string) error {
	logrus.SetOutput(io.Discard) // the library's warnings are unknowns here
	first := files[0].Name
	rendered := first == "-" && len(files) == 1
	unset := unsetVariables{}
	details, err := composeDetails(files, rendered, unset)
	if err != nil {
		return err
	}

	profiles := []string{"*"} // rendered input has only the services that will start
	if !rendered {
		profiles = strings.Split(details.Environment[consts.ComposeProfiles], ",")
		for i := range profiles {
			profiles[i] = strings.TrimSpace(profiles[i])
		}
		defaultName = cmp.Or(defaultName, filepath.Base(details.WorkingDir))
	}
	forcedName := details.Environment[consts.ComposeProjectName]
	if rendered && cmp.Or(forcedName, defaultName, files[0].project) == "" { // Compose 1 prints no name
		return fmt.Errorf("%s:1: the project has no name; add: -n PROJECT", first)
	}
	p, err := loader.LoadWithContext(ctx, details, func(o *loader.Options) {
		o.SetProjectName(loader.NormalizeProjectName(cmp.Or(forcedName, defaultName)), forcedName != "" && !rendered)
		o.Profiles = profiles
		o.Interpolate.Substitute = unset.substitute
		o.ResourceLoaders = []loader.ResourceLoader{largeFiles{details.WorkingDir}}
		o.SkipConsistencyCheck = true // images and volumes do not matter
		o.SkipResolveEnvironment = true
	})
	if err != nil && len(unset) > 0 {
		return fmt.Errorf("%s:1: %w; these variables are not set: %s", first, err, strings.Join(slices.Sorted(maps.Keys(unset)), ", "))
	}
	if err != nil {
		return fmt.Errorf("%s:1: %w; pass the output of: docker compose config", first, err)
	}

	if p, err = withJobsAsServices(p); err != nil {
		return fmt.Errorf("%s:1: %w", first, err)
	}
	if len(p.Services)+len(p.DisabledServices) > maxComposeServices { // with those of "include"
		return errManyServices(first)
	}
	if err := checkEnvFileSizes(p); err != nil {
		return err
	}
	unread := unreadParts(p, unset)
	if p, err = p.WithServicesEnvironmentResolved(true); err != nil {
		return fmt.Errorf("%s:1: an env_file is invalid; for details, run: docker compose config", first) // err quotes values
	}
	unset.addPassedThrough(p)

	for _, name := range slices.Sorted(maps.Keys(unset)) {
		m.unknowns.add(declared.UnknownVariable, "project "+p.Name, "the variable "+name+" is not set")
	}
	for _, name := range slices.Sorted(maps.Keys(p.DisabledServices)) {
		m.unknowns.add(declared.UnknownFile, first, "the service "+name+" has a profile; to check it, set COMPOSE_PROFILES")
	}
	if !rendered {
		m.noteOmittedFiles(files, details)
	}
	m.unknowns = append(m.unknowns, unread...)
	m.projects = append(m.projects, project{p})
	return nil
}

// composeDetails returns the files, the directory and the variables of a project. Rendered input has no .env.
func composeDetails(files composeGroup, rendered bool, unset unsetVariables) (details types.ConfigDetails, err error) {
	var paths []string
	size := 0
	services := map[string]bool{}
	for _, f := range files {
		size += len(f.Data)
		if size > maxComposeFile {
			return details, errLargeCompose(f.Name)
		}
		if f.values > maxComposeValues {
			return details, fmt.Errorf("%s: a Compose file may have at most %d values; split the project", f.Name, maxComposeValues)
		}
		if maps.Copy(services, f.services); len(services) > maxComposeServices {
			return details, errManyServices(f.Name)
		}
		paths = append(paths, f.Name)
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: f.Name, Content: []byte(f.Data)})
	}

	steps := []composecli.ProjectOptionsFn{composecli.WithOsEnv}
	if !rendered {
		isComma := func(r rune) bool { return r == ',' }
		steps = append(steps, composecli.WithEnvFiles(strings.FieldsFunc(os.Getenv(envFilesVariable), isComma)...))
	}
	options, err := composecli.NewProjectOptions(paths, steps...)
	if err != nil {
		return details, fmt.Errorf("%s: %w", paths[0], err)
	}
	if cwd, err := os.Getwd(); err == nil { // as the compose command does
		options.Environment.Merge(types.Mapping{"PWD": cwd})
	}

	for _, path := range options.EnvFiles {
		if info, err := os.Stat(path); err != nil {
			return details, fmt.Errorf("%s: %w", envFilesVariable, err)
		} else if info.Size() > maxComposeFile {
			return details, errLargeCompose(path)
		}
	}
	if composecli.WithDotEnv(options) != nil { // its error quotes values
		return details, fmt.Errorf("%s is invalid; for details, run: docker compose config", strings.Join(options.EnvFiles, " or "))
	}
	for _, path := range options.EnvFiles {
		unset.addFrom(path, options.Environment)
	}

	details.Environment = options.Environment
	details.WorkingDir, err = options.GetWorkingDir()
	return details, err
}

func checkEnvFileSizes(p *types.Project) error {
	for _, name := range p.ServiceNames() {
		for _, f := range p.Services[name].EnvFiles {
			if (largeFiles{p.WorkingDir}).Accept(f.Path) {
				return errLargeCompose(f.Path)
			}
		}
	}
	return nil
}

func errLargeCompose(name string) error {
	return fmt.Errorf("%s: the files of a Compose project may have at most %d MiB", name, maxComposeFile>>20)
}

func errManyServices(name string) error {
	return fmt.Errorf("%s: a Compose project may have at most %d services; split it", name, maxComposeServices)
}

// largeFiles is a loader that refuses the files of "include" and "extends" that exceed the limit, and leaves others alone.
type largeFiles struct{ dir string }

func (l largeFiles) Accept(path string) bool {
	if !filepath.IsAbs(path) {
		path = filepath.Join(l.dir, path)
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() > maxComposeFile
}

func (largeFiles) Load(_ context.Context, path string) (string, error) {
	return "", errLargeCompose(path)
}
func (largeFiles) Dir(path string) string { return filepath.Dir(path) }

// noteOmittedFiles adds an unknown for each file that a plain "docker compose up" would read, and that was not given.
func (m *Manifests) noteOmittedFiles(given composeGroup, details types.ConfigDetails) {
	var expected []string
	dir := filepath.Dir(given[0].Name)
	if list := details.Environment[consts.ComposeFilePath]; list != "" {
		expected = strings.Split(list, cmp.Or(details.Environment[consts.ComposePathSeparator], string(os.PathListSeparator)))
	} else if given[0].hasDefaultName() {
		expected = composecli.DefaultOverrideFileNames
	}

	for _, path := range expected {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		info, err := os.Stat(path)
		isGiven := func(f composeFile) bool {
			other, err := os.Stat(f.Name)
			return err == nil && os.SameFile(info, other)
		}
		if err == nil && !slices.ContainsFunc(given, isGiven) {
			m.unknowns.add(declared.UnknownFile, path, "Compose merges it unless -f is used; to check it, add it with -f")
		}
	}
}
