package declared

import (
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// role is what the name of a variable, flag or field says about its value.
type role uint8

const (
	anyValue  role = iota
	hostValue      // a host, as for DB_HOST
	peerValue      // a host or something else, as for "backend"
	portValue
	noCall // credentials, or hosts that the workload does not call
)

// suffixes has the endings of keys for each role, without separators. The first match applies.
var suffixes = []struct {
	role    role
	endings []string
}{
	{noCall, []string{
		"noproxy", "nonproxyhost", "allowedhost", "trustedhost", "trustedproxies", "trusteddomain", "virtualhost", "origin",
		"allowlist", "whitelist", "listen", "listenaddr", "listenaddress", "bind", "bindaddr", "bindaddress", "listener",
		"password", "passwd", "pwd", "passphrase", "secret", "token", "key", "user", "username", "image",
	}},
	{hostValue, []string{"host", "hostname", "addr", "address", "addresses", "url", "uri", "endpoint", "dsn"}},
	{peerValue, []string{"server", "broker", "upstream", "backend", "seed", "node", "member", "peer", "join", "target"}},
	{portValue, []string{"port", "portnumber"}},
}

var separators = strings.NewReplacer("_", "", "-", "", ".", "")

func roleOf(key string) role {
	switch key {
	case "-h":
		return hostValue
	case "-p", "-P":
		return portValue
	}

	key = strings.TrimRight(separators.Replace(strings.ToLower(key)), "0123456789")
	singular := strings.TrimSuffix(key, "s")
	matches := func(ending string) bool { return strings.HasSuffix(key, ending) || strings.HasSuffix(singular, ending) }
	for _, s := range suffixes {
		if slices.ContainsFunc(s.endings, matches) {
			return s.role
		}
	}
	return anyValue
}

// stem returns what the keys of a host and of its port have in common: "db" for DB_HOST, --db-port and dbPort.
func stem(key string) string {
	if len(key) == 2 && key[0] == '-' {
		return ""
	}
	key = separators.Replace(strings.ToLower(key))
	for _, ending := range []string{"hostname", "hosts", "host", "address", "addr", "server", "portnumber", "port"} {
		if rest, found := strings.CutSuffix(key, ending); found {
			return rest
		}
	}
	return key
}

// ParsePort returns the port that a text consists of, or 0.
func ParsePort(text string) uint16 {
	if text == "" || text[0] < '0' || text[0] > '9' { // most words, for which ParseUint would allocate an error
		return 0
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return uint16(n)
}

// defaultPorts has the port that clients use if a URL has none. Most schemes are also the name of the server's image.
var defaultPorts = map[string]uint16{
	"http": 80, "https": 443, "ws": 80, "wss": 443, "ftp": 21, "ssh": 22, "sftp": 22, "smtp": 25, "smtps": 465,
	"imap": 143, "imaps": 993, "ldap": 389, "ldaps": 636,
	"postgres": 5432, "postgresql": 5432, "postgis": 5432, "pgvector": 5432, "mysql": 3306, "mariadb": 3306,
	"sqlserver": 1433, "mssql": 1433, "mongo": 27017, "mongodb": 27017,
	"redis": 6379, "rediss": 6379, "valkey": 6379, "memcached": 11211,
	"amqp": 5672, "amqps": 5671, "rabbitmq": 5672, "nats": 4222, "mqtt": 1883, "mqtts": 8883, "kafka": 9092,
}

// schemePort returns the default port of a scheme such as "postgresql+psycopg", or 0.
func schemePort(scheme string) uint16 {
	if strings.HasSuffix(scheme, "+srv") { // DNS records name other hosts and their ports
		return 0
	}
	for part := range strings.SplitSeq(scheme, "+") {
		if port := defaultPorts[part]; port != 0 {
			return port
		}
	}
	return 0
}

func schemeProtocol(scheme string) identity.Protocol {
	switch {
	case scheme == "udp":
		return identity.UDP
	case scheme == "tcp" || schemePort(scheme) != 0:
		return identity.TCP
	}
	return identity.AnyProtocol
}

func isWeb(scheme string) bool {
	return slices.Contains([]string{"http", "https", "ws", "wss"}, scheme)
}

// hasNoHost reports whether the URLs of a scheme name a path or a bucket.
func hasNoHost(scheme string) bool {
	return slices.Contains([]string{"file", "unix", "sqlite", "sqlite3", "s3", "s3a", "gs", "spiffe"}, scheme)
}
