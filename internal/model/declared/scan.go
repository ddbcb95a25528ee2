package declared

import (
	"net/netip"
	"regexp"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// mention is a word that may be a host, with its context.
type mention struct {
	host     string
	port     uint16 // as written; 0 if there is none
	portName string // from an SRV name
	record   string // that name
	protocol identity.Protocol
	scheme   string // if the word is the host of a URL
	key      string // the variable, flag or field of which it is a value, if that asks for a host
	role     role   // of key
	hint     bool   // its context is weak, such as the query of a URL, or the environment has several ports for the host
	prose    bool   // it is an argument of a program that makes no connection, so it counts only as a hint of a known server
}

// isHost reports whether the context shows that the word is a host. A name such as "redis" is also a common word.
func (m *mention) isHost() bool { return m.scheme != "" || m.key != "" }

// scanner finds hosts in a text of any format: a variable, a command line, a script or a configuration file.
type scanner struct {
	text   string
	at     int
	syntax syntax
	query  struct{ start, end int } // of the latest URL

	// These apply to the next word.
	scheme, key string
	role        role

	mentions   []mention
	variables  []string // that stand in the place of a host
	portless   int      // 1 + the index of the latest mention that a key for a port can complete; 0: none
	portlessAt int      // where that mention ends
}

const (
	// maxHost is the longest DNS name, in bytes (RFC 1035).
	maxHost = 253
	// portDistance is how far the key of a port may follow its host, in bytes.
	portDistance = 160
	// maxValue limits the bytes that are searched for the end of one value, so that a scan takes linear time.
	maxValue = 4096
)

var (
	// value matches what follows a key: a quoted text, a list in either style of YAML, or a text without spaces.
	value = regexp.MustCompile(`^["']?[ \t]*[:=]?[ \t]*` +
		`(?:"[^"\n]*"|'[^'\n]*'|\[[^\]\n]*\]|(?:\n[ \t]*- [^\n]*)+|[^\s;]*)`)
	// placeholder matches a variable as Kubernetes, a shell or a template writes it.
	placeholder = regexp.MustCompile(`^\$[({]?(?:env:)?([A-Za-z_]\w*)[)}]?[\w.-]*`)
	// hostAndPath matches the part of a URL before an "@" that is not the end of credentials.
	hostAndPath = regexp.MustCompile(`^[\w.-]+(?:[/?;]|:\d+(?:/$|.*[?;].*=))`)
	// urlQuery matches a URL from its host on, and captures the query.
	urlQuery = regexp.MustCompile(`^[^\s"'?]*(\?[^\s"'|]*)`)
	// nextURL matches the beginning of the next URL in a list.
	nextURL = regexp.MustCompile(`[,;][\w+]+://`)
	// portArgument matches the end of a string that is followed by a number, as in connect(("HOST", PORT)).
	portArgument = regexp.MustCompile(`^["'], *(\d{2,5})[,)]`)
	// socketFile matches the part after /dev/ of the path that Bash opens as a socket, and captures the host and port.
	socketFile = regexp.MustCompile(`^(tcp|udp)/([\w.-]+)/(\d+)`)
	// srvName matches _PORT._PROTOCOL.HOST (RFC 2782).
	srvName = regexp.MustCompile(`^_([\w-]+)\._(tcp|udp|sctp)\.(.+)`)
)

// scan reads a text. key is the name of the variable whose value it is, if any.
func scan(key, text string) *scanner { return scanAs(key, text, fileSyntax("", text)) }

// scanAs is like scan for a text whose syntax is known.
func scanAs(key, text string, syntax syntax) *scanner {
	s := &scanner{text: text, syntax: syntax}
	s.setKey(key)
	if s.role == noCall {
		return s
	}

	for s.at < len(text) {
		switch c := text[s.at]; {
		case isWordByte(c):
			s.word()
		case c == '#' && (s.at == 0 || strings.IndexByte(" \t\n", text[s.at-1]) >= 0):
			comment, _, _ := strings.Cut(text[s.at:], "\n")
			s.at += len(comment)
		case c == '$':
			s.variable()
		case c == '[':
			s.ipv6()
		default:
			if c == '/' || c == ';' || c == '%' { // a path, another field or a placeholder begins
				s.endValue()
			}
			s.at++
		}
	}
	return s
}

func isWordByte(c byte) bool {
	isLetter := 'a' <= c|0x20 && c|0x20 <= 'z'
	return isLetter || '0' <= c && c <= '9' || c == '_' || c == '.' || c == '-'
}

func leadingWord(text string) string {
	n := 0
	for n < len(text) && isWordByte(text[n]) {
		n++
	}
	return text[:n]
}

func (s *scanner) ahead() string { return s.text[s.at:min(s.at+maxValue, len(s.text))] }

func (s *scanner) setKey(key string) {
	s.scheme = ""
	s.key = key
	s.role = roleOf(key)
}

func (s *scanner) endValue() {
	s.scheme = ""
	s.key = ""
	s.role = anyValue
}

func (s *scanner) wantsHost() bool {
	return s.scheme != "" || s.role == hostValue || s.role == peerValue
}

// word consumes a scheme, a key or a value.
func (s *scanner) word() {
	before := s.text[:s.at]
	word := leadingWord(s.text[s.at:])
	s.at += len(word)
	after := s.ahead()

	switch {
	case word == "-" || len(word) > maxHost: // an item of a list continues the value
	case strings.HasPrefix(after, "+"): // a part of a scheme, or a way of discovery as in dns+HOST
		if next := leadingWord(after[1:]); strings.HasPrefix(after[1+len(next):], "://") {
			s.at += 1 + len(next)
			s.url(word + "+" + next)
		}
	case strings.HasPrefix(after, "://"):
		s.url(word)
	case s.scheme == "" && isKey(word, after):
		s.setKey(word)
		if s.role == noCall {
			s.at += len(value.FindString(after))
			s.endValue()
		}
	case strings.HasSuffix(before, "/dev/") && socketFile.MatchString(word+after):
		parts := socketFile.FindStringSubmatch(word + after)
		s.at += len(parts[0]) - len(word)
		m := mention{host: strings.ToLower(parts[2]), port: ParsePort(parts[3]), scheme: word, protocol: schemeProtocol(word)}
		s.mentions = append(s.mentions, m)
		s.endValue()
	case s.role == portValue:
		s.completeHost(ParsePort(word))
	case s.scheme == "" && (s.syntax.at(len(before)) == code || strings.HasPrefix(after, "[") ||
		word != "tcp" && strings.HasPrefix(after, "(")): // a command, a variable or a function
		s.endValue()
	case s.scheme == "" && credentials(after) > 0: // USER:PASSWORD@HOST
		s.at += credentials(after)
	case strings.HasPrefix(after, "@"): // USER@HOST
	case word == "tcp" && strings.HasPrefix(after, "("): // tcp(HOST), as Go's MySQL driver has it
		s.scheme = word
	case s.scheme == "" && strings.HasSuffix(before, "/"): // a part of a path
	default:
		s.host(word, isWholeValue(before, after))
	}
}

// credentials returns the length of ":PASSWORD@" at the beginning of a text, or 0.
func credentials(text string) int {
	if !strings.HasPrefix(text, ":") {
		return 0
	}
	if end := strings.IndexAny(text, " \t\n\"'"); end >= 0 {
		text = text[:end]
	}
	text, _, _ = strings.Cut(text, "://")
	return strings.LastIndexByte(text, '@') + 1
}

// isKey reports whether a word is a flag, or is followed by the separator of a key and its value.
func isKey(word, after string) bool {
	quoted := strings.HasPrefix(after, `":`) || strings.HasPrefix(after, "':")
	inYAML := len(after) > 1 && after[0] == ':' && strings.IndexByte(" \t\r\n", after[1]) >= 0
	return word[0] == '-' || quoted || inYAML || strings.HasPrefix(strings.TrimLeft(after, " "), "=")
}

// isWholeValue reports whether a word is a value or an item of a list, and not a part of a sentence or command.
func isWholeValue(before, after string) bool {
	before = strings.TrimRight(before, ` "'`)
	begins := before == "" || strings.IndexByte(":=-[,", before[len(before)-1]) >= 0
	return begins && (after == "" || strings.IndexByte("\"',;]\r\n", after[0]) >= 0 || strings.HasPrefix(after, " -"))
}

// url consumes "://" and the credentials, which often equal the name of a Service and must never be reported.
func (s *scanner) url(scheme string) {
	s.at += len("://")
	s.scheme = strings.ToLower(scheme)
	if s.scheme == "dns" && strings.HasPrefix(s.ahead(), "/") { // dns:///HOST, as gRPC has it
		s.at++
	}

	rest, _, _ := strings.Cut(s.ahead(), "://")
	if end := strings.IndexAny(rest, " \t\n\""); end >= 0 {
		rest = rest[:end]
	}
	if hasNoHost(s.scheme) {
		s.at += len(rest)
		s.endValue()
		return
	}
	for { // a password may have an unescaped "@" too
		user, more, found := strings.Cut(rest, "@")
		if !found || hostAndPath.MatchString(user) {
			s.findQuery()
			return
		}
		s.at += len(user) + 1
		rest = more
	}
}

// findQuery locates the query of the URL whose host comes next, unless that URL is itself in a query.
func (s *scanner) findQuery() {
	if s.inQuery() {
		return
	}
	if at := urlQuery.FindStringSubmatchIndex(s.ahead()); at != nil {
		query := s.ahead()[at[2]:at[3]]
		if next := nextURL.FindStringIndex(query); next != nil && !strings.Contains(query[:next[0]], "://") {
			query = query[:next[0]]
		}
		if !strings.Contains(s.ahead()[:at[2]], "://") { // otherwise it belongs to a later URL of a list
			s.query.start = s.at + at[2]
			s.query.end = s.query.start + len(query)
		}
	}
}

func (s *scanner) inQuery() bool { return s.query.start < s.at && s.at <= s.query.end }

// host records a word that may be a host, and consumes its port.
func (s *scanner) host(word string, wholeValue bool) {
	m := mention{host: strings.TrimRight(word, "."), scheme: s.scheme, protocol: schemeProtocol(s.scheme)}
	m.prose = s.scheme == "" && s.syntax.at(s.at-1) == prose
	m.hint = s.inQuery() || s.syntax.at(s.at-1) == prose // a printed URL may still be piped to a client
	if s.role == hostValue || s.role == peerValue {
		m.key = s.key
		m.role = s.role
	}
	if m.isHost() || strings.HasPrefix(s.ahead(), ":") {
		m.host = strings.ToLower(m.host)
	}
	if parts := srvName.FindStringSubmatch(m.host); parts != nil {
		m.portName = parts[1]
		m.protocol, _ = identity.ParseProtocol(parts[2])
		m.record, m.host = m.host, parts[3]
	} else if service, found := strings.CutSuffix(m.scheme, "+srv"); found {
		m.record = "_" + service + "._tcp." + m.host
	}

	switch after := s.ahead(); {
	case strings.HasPrefix(after, "$"): // the rest of the name is not known
		return
	case strings.HasPrefix(after, ":$"): // the port is not known, and need not be the default
		s.at++
		s.variable()
		if m.scheme != "" {
			m.scheme = "tcp"
		}
		wholeValue = true
	case s.syntax != nil && portArgument.MatchString(after):
		m.port = ParsePort(portArgument.FindStringSubmatch(after)[1])
		m.hint = m.hint || !m.isHost()
	case strings.HasPrefix(after, ":") || strings.HasPrefix(after, " ") && m.scheme == "": // also "nc HOST PORT"
		digits := leadingWord(after[1:])
		m.port = ParsePort(digits)
		if m.port != 0 {
			s.at += 1 + len(digits)
		} else if after[0] == ':' { // a prefix such as "jdbc:", or a user whose password is not escaped
			if m.scheme != "" {
				s.endValue()
			}
			return
		}
	}

	if m.isHost() || m.port != 0 || wholeValue || strings.Contains(m.host, ".") {
		s.mentions = append(s.mentions, m)
	}
	if m.key != "" && m.port == 0 {
		s.portless = len(s.mentions)
		s.portlessAt = s.at
	}

	next := strings.TrimLeft(s.ahead(), "\"' \r\n")
	if !strings.HasPrefix(s.ahead(), ",") {
		s.scheme = ""
	}
	if listContinues := strings.HasPrefix(next, ",") || strings.HasPrefix(next, "- "); !listContinues {
		s.endValue()
	}
}

// completeHost gives a port to the preceding host if their keys belong together.
func (s *scanner) completeHost(port uint16) {
	if s.portless > 0 && s.at-s.portlessAt <= portDistance {
		if m := &s.mentions[s.portless-1]; stem(m.key) == stem(s.key) {
			m.port = port
			s.portless = 0
		}
	}
	s.endValue()
}

func (s *scanner) variable() {
	parts := placeholder.FindStringSubmatch(s.ahead())
	if parts == nil {
		s.at++
		return
	}
	if s.wantsHost() {
		s.variables = append(s.variables, parts[1])
	}
	s.at += len(parts[0])
	s.endValue()
}

// ipv6 consumes an address in brackets, or else only the opening bracket.
func (s *scanner) ipv6() {
	s.at++
	if inside, after, closed := strings.Cut(s.ahead(), "]"); closed && (s.wantsHost() || strings.HasPrefix(after, ":")) {
		if a, err := netip.ParseAddr(inside); err == nil && a.Is6() {
			s.at += len(inside) + 1
			s.host(a.String(), true)
		}
	}
}
