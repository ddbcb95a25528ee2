package declared

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// use is what a byte of a script is part of.
type use uint8

const (
	data  use = iota // a literal or an argument, which may be a host
	code             // the name of a command, a variable or a script
	prose            // an argument of a program that makes no connection
)

// syntax has the use of each byte of a text. It is nil for a text that is no script.
type syntax []use

func (s syntax) at(offset int) use {
	if offset < len(s) {
		return s[offset]
	}
	return data
}

func (s syntax) fill(u use) {
	for i := range s {
		s[i] = u
	}
}

var (
	python = regexp.MustCompile(`^python[\d.]*$`)
	shells = []string{"sh", "bash", "ash", "dash", "zsh", "ksh"}

	// prefixes are the words of a shell that another command follows.
	prefixes = []string{"if", "then", "elif", "else", "while", "until", "do", "!", "{", "exec", "time"}
	// offline are the builtins and utilities that make no connection.
	offline = []string{
		"echo", "printf", "sleep", "exit", "return", "shift", "wait", "set", "test", "[", "[[", "read", "trap", "cd", "kill",
		"ls", "du", "df", "free", "grep", "sort", "head", "tail", "seq", "touch", "mkdir", "rm", "mv", "cp", "ln", "chmod", "chown",
	}

	// shellToken matches a comment, a separator of commands, or a word with its quotes.
	shellToken = regexp.MustCompile(`(?s)#[^\n]*|\\\n|[\n;&|()` + "`" + `]|(?:\\[^\n]|"(?:\\.|[^"\\])*"|'[^']*'|[^\s;&|()` + "`" + `\\])+`)
	// hereDocument matches the line that opens a here-document, and captures its delimiter.
	hereDocument = regexp.MustCompile(`^[^\n]*?<<-?[ \t]*["']?([A-Za-z_]\w*)[^\n]*\n`)
	// pythonText matches a comment or a string of Python.
	pythonText = regexp.MustCompile(`(?s)#[^\n]*|""".*?"""|'''.*?'''|\\"[^"\n]*"|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'`)
)

// fileSyntax recognizes a script by its first line or its name.
func fileSyntax(name, text string) syntax {
	interpreter := ""
	if rest, found := strings.CutPrefix(strings.TrimLeft(text, " \n"), "#!"); found {
		interpreter, _, _ = strings.Cut(rest, "\n")
	}

	var s syntax
	switch ext := path.Ext(name); {
	case strings.Contains(interpreter, "python") || interpreter == "" && ext == ".py":
		s = make(syntax, len(text))
		s.markPython(text)
	case strings.Contains(interpreter, "sh") || ext == ".sh" || ext == ".bash":
		s = make(syntax, len(text))
		s.markShell(text)
	}
	return s
}

// span is a range of byte offsets.
type span struct{ start, end int }

// commandSyntax returns the syntax of the arguments of a container, joined by spaces.
func commandSyntax(args []string) syntax {
	var words []span
	at := 0
	for _, arg := range args {
		words = append(words, span{at, at + len(arg)})
		at += len(arg) + 1
	}
	s := make(syntax, at)
	s.markArguments(strings.Join(args, " "), words)
	return s
}

// markPython marks everything but strings as code. A long string that begins a line is documentation.
func (s syntax) markPython(text string) {
	s[:len(text)].fill(code)
	for _, at := range pythonText.FindAllStringIndex(text, -1) {
		s[at[0]:at[1]].fill(data)
		before := strings.TrimRight(text[:at[0]], " \t")
		isLong := strings.HasPrefix(text[at[0]:], `"""`) || strings.HasPrefix(text[at[0]:], "'''")
		if isLong && (before == "" || strings.HasSuffix(before, "\n")) {
			s[at[0]:at[1]].fill(prose)
		}
	}
}

// markShell divides a script into simple commands. It errs towards data, in which every host is still found.
func (s syntax) markShell(text string) {
	var words []span
	for at := 0; at < len(text); {
		found := shellToken.FindStringIndex(text[at:])
		if found == nil {
			break
		}
		token := span{at + found[0], at + found[1]}
		at = token.end
		switch word := text[token.start:token.end]; {
		case word[0] == '#' || word == "\\\n":
		case len(word) == 1 && strings.Contains("\n;&|()`", word):
			at = max(at, s.markCommand(text, words))
			words = nil
		default:
			words = append(words, token)
		}
	}
	s.markCommand(text, words)
}

// markCommand marks one simple command of a shell. It returns the end of its here-document, or 0.
func (s syntax) markCommand(text string, words []span) (end int) {
	i := slices.IndexFunc(words, func(w span) bool {
		word := text[w.start:w.end]
		return !strings.Contains(word, "=") && !slices.Contains(prefixes, word) // assignments may precede a command too
	})
	if i < 0 {
		return 0
	}
	words = words[i:]
	first, last := words[0], words[len(words)-1]
	program := path.Base(text[first.start:first.end])
	if !strings.ContainsAny(program, `:"'`) { // otherwise it continues a list or a substitution
		s[first.start:first.end].fill(code)
	}
	line := text[first.end:last.end]
	if slices.Contains(offline, program) && !strings.ContainsAny(line, ">`") && !strings.Contains(line, "$(") {
		s[first.end:last.end].fill(prose) // unlike a text that is written to a file of settings
	}
	s.markArguments(text, words)

	if !strings.Contains(line, "<<") {
		return 0
	}
	opening := hereDocument.FindStringSubmatch(text[first.start:])
	if opening == nil {
		return 0
	}
	start := first.start + len(opening[0])
	end = start
	for row := range strings.Lines(text[start:]) {
		if strings.TrimSpace(row) == opening[1] {
			break
		}
		end += len(row)
	}
	if python.MatchString(program) {
		s[start:end].markPython(text[start:end])
	}
	return end
}

// markArguments marks what an interpreter among some words runs: the name of a script, or the code after -c.
func (s syntax) markArguments(text string, words []span) {
	interpreter := ""
	inline := false
	for _, w := range words {
		word := text[w.start:w.end]
		switch {
		case interpreter == "" && !inline && word == "-c" && w == words[0]: // the image has the shell as its entrypoint
			interpreter, inline = "sh", true
		case interpreter == "":
			if name := path.Base(word); python.MatchString(name) || slices.Contains(shells, name) {
				interpreter = name
			}
		case strings.HasPrefix(word, "-") || word == "pipefail":
			inline = inline || !strings.HasPrefix(word, "--") && strings.Contains(word, "c")
		case !inline:
			s[w.start:w.end].fill(code)
			return
		default:
			if len(word) > 1 && strings.Contains(`"'`, word[:1]) && word[0] == word[len(word)-1] {
				w = span{w.start + 1, w.end - 1}
			}
			if python.MatchString(interpreter) {
				s[w.start:w.end].markPython(text[w.start:w.end])
			} else {
				s[w.start:w.end].markShell(text[w.start:w.end])
			}
			return
		}
	}
}
