package release

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

// unreadParts returns an unknown for each part of a project that may name hosts and is not read. It drops the env_files
// that cannot be read, and adds the variables that the others lack to unset.
func unreadParts(p *types.Project, unset unsetVariables) (out unknowns) {
	missing := func(subject string) {
		out.add(declared.UnknownSettings, subject, "it is not in the input, and may name hosts")
	}
	for _, name := range p.ServiceNames() {
		s := p.Services[name]
		known := p.Environment.Clone().Merge(s.Environment.ToMapping())
		s.EnvFiles = slices.DeleteFunc(s.EnvFiles, func(f types.EnvFile) bool {
			readable := isSmallFile(f.Path) && f.Format == ""
			if readable {
				unset.addFrom(f.Path, known)
			} else {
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
			if v.Type == types.VolumeTypeBind && !systemMount.MatchString(v.Source) {
				missing(describeMount(v.Source))
			}
		}

		// Compose makes up these containers and addresses when it starts the service.
		if len(s.PreStart) > 0 {
			out.add(declared.UnknownKind, "pre_start of "+name, "it runs in containers of its own, whose calls are not checked")
		}
		if len(s.Models) > 0 || s.Provider != nil {
			out.add(declared.UnknownKind, "service "+name, "the address of its model or provider is known only when it starts")
		}
	}
	return out
}

// systemMount matches the paths of the host that have no settings of an application.
var systemMount = regexp.MustCompile(`^/(?:proc|sys|dev|lib/modules)(?:/|$)|^/etc/(?:localtime|timezone)$|\.sock$`)

// describeMount names the source of a bind mount, relative to the working directory if it is below that.
func describeMount(path string) string {
	kind := "mounted directory " // Docker creates a missing source as a directory
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		kind = "mounted file "
	}
	cwd, _ := os.Getwd() // without it, the path stays absolute
	if relative, err := filepath.Rel(cwd, path); err == nil && filepath.IsLocal(relative) {
		return kind + relative
	}
	return kind + path
}

func isSmallFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() <= maxComposeFile
}

// unsetVariables collects the variables that have neither a value nor a default.
type unsetVariables map[string]bool

// withOperator matches a variable with a default or an alternative, and captures its name, the operator and that text.
var withOperator = regexp.MustCompile(`(?s)^\$\{(\w+)(:?[-+])(.*)\}$`)

// substitute expands a text as Compose does, but also tolerates the absence of a required variable, such as a password.
func (u unsetVariables) substitute(text string, lookup template.Mapping) (string, error) {
	// The library would expand nested and following variables without calling replace for them.
	replace := func(match string, lookup template.Mapping, cfg *template.Config) (string, error) {
		written, rest := cutVariable(match)
		value, err := u.valueOf(written, lookup, cfg)
		if err != nil {
			return "", err
		}
		rest, err = u.substitute(rest, lookup)
		return value + rest, err
	}
	return template.SubstituteWithOptions(text, lookup, template.WithReplacementFunction(replace))
}

// valueOf expands one variable.
func (u unsetVariables) valueOf(written string, lookup template.Mapping, cfg *template.Config) (string, error) {
	if parts := withOperator.FindStringSubmatch(written); parts != nil {
		value, set := lookup(parts[1])
		set = set && (value != "" || parts[2][0] != ':')
		if isAlternative := strings.HasSuffix(parts[2], "+"); set == isAlternative {
			return u.substitute(parts[3], lookup)
		}
		return value, nil
	}

	value, applied, err := template.DefaultReplacementAppliedFunc(written, lookup, cfg)
	if required, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		u[required.Variable] = true
		return "", nil
	}
	if err == nil && !applied {
		u[strings.Trim(written, "${}")] = true
	}
	return value, err
}

// cutVariable splits a text after the brace that closes its first one.
func cutVariable(text string) (variable, rest string) {
	depth := 0
	for i, c := range text {
		if c == '{' {
			depth++
		} else if c == '}' {
			if depth--; depth == 0 {
				return text[:i+1], text[i+1:]
			}
		}
	}
	return text, ""
}

// assignment matches a line of a file of variables, and captures the name and the value.
var assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*[=:][ \t]*(.*)`)

// addFrom adds the variables that the values in a file lack, and adds those values to known. The library reads them as empty.
func (u unsetVariables) addFrom(path string, known types.Mapping) {
	text, _ := os.ReadFile(path) // the library reports the error
	for _, parts := range assignment.FindAllStringSubmatch(string(text), -1) {
		value, _, _ := strings.Cut(parts[2], " #")
		if !strings.HasPrefix(value, "'") {
			_, _ = u.substitute(strings.ReplaceAll(value, `\$`, ""), known.Resolve) // the library reports the error
		}
		known.Merge(types.Mapping{parts[1]: value})
	}
}

// addPassedThrough adds the variables that services take from an environment that does not have them.
func (u unsetVariables) addPassedThrough(p *types.Project) {
	for _, s := range p.Services {
		for name, value := range s.Environment {
			if value == nil {
				u[name] = true
			}
		}
	}
}
