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

// Reproducible reports whether the command of a recreation, which may be nil, is safe to run unread. Compose does not record
// the variables with which a project was started. If the files use any, it must therefore confirm that their present values
// describe the running containers.
//
// The CNI plugin links no YAML parser, so this reads lines. In doubt it returns false, and the advice is a restart.
func (c *Checker) Reproducible(r *api.Recreation) bool {
	if !HasFiles(r) || isCompose1(r) { // on a current Docker, that stops the container and then crashes
		return false
	}
	var lines []string
	for _, file := range r.Files {
		text := ReadFile(file)
		if text == nil {
			return false
		}
		lines = append(lines, significantLines(text)...)
	}
	text := strings.Join(lines, "\n")

	setsReplicas := regexp.MustCompile(`\b(replicas|scale)["']?:`).MatchString(text)
	for service, replicas := range r.Replicas {
		if replicas == 1 && setsReplicas {
			return false // the command has no --scale for it
		}
		if !regexp.MustCompile(`(^|[\s"'{,])` + regexp.QuoteMeta(strings.ToValidUTF8(service, "")) + `["']?:`).MatchString(text) {
			return false // the files have changed
		}
	}
	if regexp.MustCompile(unsafeSettings).MatchString(text) {
		return false
	}

	needsShell := takesFromShell(lines)
	for _, path := range envFiles(lines) {
		if !filepath.IsAbs(path) {
			path = filepath.Join(r.Directory, path)
		}
		needsShell = needsShell || !isLiteral(path)
	}
	return !needsShell || hasLiteralResources(lines) && c.isUnchanged(r)
}

func takesFromShell(lines []string) bool {
	return usesVariable(strings.Join(lines, "\n")) || len(passedThrough(lines)) > 0
}

// hasLiteralResources reports whether the volumes, networks, secrets and configs of a project take nothing from the shell.
// The hash of a service does not cover them.
func hasLiteralResources(lines []string) bool {
	var resources []string
	isResource := true
	for _, line := range lines {
		if key, _ := splitEntry(line); depth(line) == 0 {
			isResource = key != "services" && key != "name" && !strings.HasPrefix(key, "x-")
		}
		if isResource {
			resources = append(resources, line)
		}
	}
	mayHaveAlias := strings.Contains(strings.Join(resources, "\n"), "*")
	return !mayHaveAlias && !takesFromShell(resources)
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

// depth returns the indentation of a line. The items of a list may have that of its key, so their dash counts as deeper.
func depth(line string) int { return len(line) - len(strings.TrimLeft(line, " -")) }

// indented returns the lines of the block that line i begins.
func indented(lines []string, i int) []string {
	end := i + 1
	for end < len(lines) && depth(lines[end]) > depth(lines[i]) {
		end++
	}
	return lines[i+1 : end]
}

// children returns the direct entries of the block that line i begins, except those that begin a block themselves.
func children(lines []string, i int) (entries []string) {
	block := indented(lines, i)
	for j, line := range block {
		if depth(line) == depth(block[0]) && len(indented(block, j)) == 0 {
			entries = append(entries, line)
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

// usesVariable reports whether a text refers to a variable. The shell overrides a project's env files, so their value may
// not be the one with which it was started.
func usesVariable(text string) bool {
	uses := regexp.MustCompile(`\$\{?[A-Za-z_]\w*`).FindAllString(strings.ReplaceAll(text, "$$", " "), -1)
	isFromShell := func(use string) bool { return strings.TrimLeft(use, "${") != "COMPOSE_PROJECT_NAME" }
	return slices.ContainsFunc(uses, isFromShell)
}

// isLiteral reports whether the env file of a service exists, and takes nothing from the shell.
func isLiteral(path string) bool {
	text := ReadFile(path)
	lines := significantLines(text)
	return text != nil && !slices.ContainsFunc(lines, func(line string) bool { return !strings.Contains(line, "=") || usesVariable(line) })
}

// significantLines returns the lines that are neither empty nor comments.
func significantLines(text []byte) (lines []string) {
	for line := range strings.Lines(string(text)) {
		if content := strings.TrimSpace(line); content != "" && content[0] != '#' {
			lines = append(lines, strings.TrimRight(line, " \t\r\n"))
		}
	}
	return lines
}

// envFiles returns the values of the key "env_file". Those of its long form are no paths.
func envFiles(lines []string) (paths []string) {
	for i, line := range lines {
		if key, value := splitEntry(line); key == "env_file" {
			for _, entry := range append(strings.Split(strings.Trim(value, "[]"), ","), indented(lines, i)...) {
				if path := strings.Trim(entry, ` -"'`); path != "" {
					paths = append(paths, path)
				}
			}
		} else if strings.Contains(value, "env_file") {
			paths = append(paths, value) // a flow mapping, which is not read
		}
	}
	return paths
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
