// Package historystore reads the history that the nodes have exported to ClickHouse, in the table of
// deploy/clickhouse/tables.sql. It only reads, over HTTP, and changes no setting, so a read-only user is enough.
package historystore

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/secret"
)

const (
	// timeout limits the queries for one page.
	timeout = 10 * time.Second
	// rest is how long a server that was too slow gets no query, so that a report waits for it only once.
	rest = 30 * time.Second
	// maxLine limits a row, in bytes. A change may have 1 MiB of policies before escaping.
	maxLine = 8 << 20
	// maxQuoted limits the bytes of a response that an error quotes.
	maxQuoted = 300
)

// Store is safe for concurrent use.
type Store struct {
	env     env.Env
	timeout time.Duration
	slowAt  atomic.Pointer[time.Time]
}

// New returns the configured store, or nil.
func New(e env.Env) *Store {
	if e.Config.History.Store == "" {
		return nil
	}
	return &Store{env: e, timeout: timeout}
}

// guarded runs the queries for one page within the time limit, and reports a failure in the status.
func (s *Store) guarded(ctx context.Context, do func(context.Context) error) error {
	tooSlow := fmt.Errorf("no answer within %v", s.timeout)
	if at := s.slowAt.Load(); at != nil && s.env.Now().Sub(*at).Abs() < rest {
		return tooSlow
	}
	limited, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	err := do(limited)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil && limited.Err() != nil {
		now := s.env.Now()
		s.slowAt.Store(&now)
		err = tooSlow
	}
	s.env.Health.WarnIf("history store", err != nil, "history.store failed the last query, so that report has gaps: %v", err)
	return err
}

// query passes each line of a result to visit. An error that the server finds late arrives as a line that visit cannot
// parse.
func (s *Store) query(ctx context.Context, sql string, visit func(line []byte) error) error {
	configured := s.env.Config.History.Store
	to, err := secret.Resolve(configured)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, strings.NewReader(sql+" FORMAT TabSeparatedRaw"))
	if err != nil {
		return secret.Mask{}.Error(err)
	}
	mask := secret.Of(r, configured)
	excerpt := func(text []byte) string {
		masked := mask.Text(string(text[:min(len(text), 4*maxQuoted)]))
		return quote.Text(strings.TrimSpace(masked[:min(len(masked), maxQuoted)]))
	}

	client, err := s.clientFor(r.URL)
	if err != nil {
		return err
	}
	response, err := client.Do(r)
	if err != nil {
		return mask.Error(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 4*maxQuoted)) // the status is the error
		return fmt.Errorf("the server returned %d: %s", response.StatusCode, excerpt(text))
	}

	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		if visit(lines.Bytes()) != nil {
			return fmt.Errorf("unexpected line in the result: %s", excerpt(lateError(lines)))
		}
	}
	if err := lines.Err(); err != nil {
		return mask.Error(err)
	}
	return nil
}

// lateError returns the current line and the following ones, as far as an error quotes them. Since ClickHouse 25.11, the
// message comes only after an empty line and a marker.
func lateError(lines *bufio.Scanner) []byte {
	text := slices.Clone(lines.Bytes())
	for len(text) < maxQuoted && lines.Scan() {
		text = append(append(text, ' '), lines.Bytes()...)
	}
	return text
}

// clientFor returns a client for one query. It trusts the caFile of the sink that exports to the same host, if that has one.
func (s *Store) clientFor(store *url.URL) (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DisableKeepAlives = true // queries are rare, and the server closes idle connections within seconds
	for _, c := range s.env.Config.Sinks {
		if !c.Flows || c.CAFile == "" || hostOf(c.URL) != store.Hostname() {
			continue
		}
		authorities, err := secret.Authorities(c.CAFile)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: authorities}
	}

	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: transport, CheckRedirect: noRedirect}, nil
}

// hostOf returns the host of a sink's URL, or "". The sink reports why it has none.
func hostOf(configured string) string {
	resolved, _ := secret.Resolve(configured)
	u, err := url.Parse(resolved)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
