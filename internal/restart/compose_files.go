package restart

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// maxFile limits the size of a file of Compose that is read, in bytes.
const maxFile = 4 << 20

// HasFiles reports whether the files of a recreation, which may be nil, exist. They are missing if Compose read its
// configuration from standard input, or ran in a container.
func HasFiles(r *api.Recreation) bool {
	return r != nil && !slices.ContainsFunc(slices.Concat(r.Files, r.EnvFiles), func(file string) bool { return !isSmallFile(file) })
}

// unsafeSettings matches the settings that lead to further files or to the user's home, and those that share a namespace
// in a way that Compose does not order, or that Docker's list of containers does not show.
const unsafeSettings = `\b(include|extends)["']?:|[\s"'\[]~[/:]|\b(network_mode|pid|ipc)["']?:\s*["']?container:|\b(pid|ipc)["']?:\s*["']?service:`

// Reproducible reports whether the command of a recreation, which may be nil, is safe to run unread. That needs files that
// take nothing from the shell: Compose does not record the variables with which a project was started.
//
// The CNI plugin links no YAML parser, so this reads lines. In doubt it returns false, and the advice is a restart.
func Reproducible(r *api.Recreation) bool {
	if !HasFiles(r) {
		return false
	}
	var lines []string
	for _, file := range r.Files {
		text := ReadFile(file)
		if text == nil {
			return false
		}
		for line := range strings.Lines(string(text)) {
			if content := strings.TrimSpace(line); content != "" && content[0] != '#' {
				lines = append(lines, strings.TrimRight(line, " \t\r\n"))
			}
		}
	}
	text := strings.Join(lines, "\n")

	for service := range r.Replicas {
		if !regexp.MustCompile(`(^|[\s"'{,])` + regexp.QuoteMeta(strings.ToValidUTF8(service, "")) + `["']?:`).MatchString(text) {
			return false // the files have changed
		}
	}
	defined := definedVariables(r)
	isUndefined := func(name string) bool { return !defined[name] }
	return !regexp.MustCompile(unsafeSettings).MatchString(text) && !defined.lacksSome(text) && !slices.ContainsFunc(passedThrough(lines), isUndefined)
}

// passedThrough returns the entries without a value below the key "environment", which Compose takes from the shell. It
// also searches the nodes with an anchor, because an alias may put them there.
func passedThrough(lines []string) (names []string) {
	for i, line := range lines {
		key, value := splitEntry(line)
		if strings.HasPrefix(value, "&") {
			_, value, _ = strings.Cut(value, " ")
		} else if key != "environment" {
			if strings.Contains(strings.ReplaceAll(value, `"`, ""), "environment:") {
				names = append(names, value) // a nested flow mapping, which is not read
			}
			continue
		}

		entries := strings.Split(strings.Trim(value, "[]{}"), ",")
		for _, child := range children(lines, i) {
			if value != "" { // a flow collection that continues
				entries = append(entries, strings.Split(strings.Trim(child, " []{}"), ",")...)
			} else {
				entries = append(entries, child)
			}
		}
		for _, entry := range entries {
			name, value := splitEntry(entry)
			isAlias := strings.HasPrefix(name, "*")
			isSet := strings.Contains(name, "=") || !slices.Contains([]string{"", "null", "~"}, value)
			if name != "" && !isAlias && !isSet {
				names = append(names, name)
			}
		}
	}
	return names
}

// children returns the direct entries of the block that line i begins, except those that begin a block themselves.
func children(lines []string, i int) (entries []string) {
	// The items of a list may have the indentation of its key, so their dash counts as deeper.
	depth := func(line string) int { return len(line) - len(strings.TrimLeft(line, " -")) }
	for j := i + 1; j < len(lines) && depth(lines[j]) > depth(lines[i]); j++ {
		beginsBlock := j+1 < len(lines) && depth(lines[j+1]) > depth(lines[j])
		if depth(lines[j]) == depth(lines[i+1]) && !beginsBlock {
			entries = append(entries, lines[j])
		}
	}
	return entries
}

// splitEntry returns the key and the value of a line, without a comment. An item of a list may have only a key.
func splitEntry(line string) (key, value string) {
	line, _, _ = strings.Cut(strings.TrimLeft(line, " -"), " #")
	key, value, _ = strings.Cut(line+" ", ": ")
	return strings.Trim(key, ` "'`), strings.TrimSpace(value)
}

// variables has the names of those that a project's env files define.
type variables map[string]bool

func definedVariables(r *api.Recreation) variables {
	files := r.EnvFiles
	if len(files) == 0 {
		files = []string{filepath.Join(r.Directory, ".env")}
	}
	defined := variables{"COMPOSE_PROJECT_NAME": true}
	for _, file := range files {
		for line := range strings.Lines(string(ReadFile(file))) {
			name, value, assigns := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
			if assigns && (strings.HasPrefix(value, "'") || !defined.lacksSome(value)) {
				defined[strings.TrimSpace(name)] = true
			}
		}
	}
	return defined
}

// lacksSome reports whether a text refers to a variable that is not defined, even with a default.
func (v variables) lacksSome(text string) bool {
	isInName := func(r rune) bool {
		return r == '_' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
	}
	for _, rest := range strings.Split(strings.ReplaceAll(text, "$$", " "), "$")[1:] {
		rest = strings.TrimPrefix(rest, "{")
		if name := strings.TrimSuffix(rest, strings.TrimLeftFunc(rest, isInName)); name != "" && !v[name] {
			return true
		}
	}
	return false
}

// ReadFile returns the content of a file that a label of Compose names, or nil.
func ReadFile(path string) []byte {
	if !isSmallFile(path) {
		return nil
	}
	data, _ := os.ReadFile(path)
	return data
}

func isSmallFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() <= maxFile
}
