package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"syscall"
)

const (
	maxResponse = 256 << 20 // bytes of a response; a graph of 10,000 services is far smaller
	maxError    = 1 << 20   // bytes of an error's body
)

func get[T any](ctx context.Context, c *Client, path string, q url.Values) (result T, err error) {
	err = c.do(ctx, http.MethodGet, path, q, nil, &result)
	return result, err
}

func send[T any](ctx context.Context, c *Client, method, path string, body any) (result T, err error) {
	err = c.do(ctx, method, path, nil, body, &result)
	return result, err
}

// do sends a request and decodes the response into result. Both body and result may be nil.
func (c *Client) do(ctx context.Context, method, path string, q url.Values, body, result any) error {
	done := c.begin(method, path)
	defer done()
	resp, err := c.open(ctx, method, path, q, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if result == nil {
		return nil
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(result); err != nil {
		return c.wrap(method, path, fmt.Errorf("decode the response: %w", err))
	}
	c.received(result)
	return nil
}

func (c *Client) text(ctx context.Context, path string, q url.Values) (string, error) {
	done := c.begin(http.MethodGet, path)
	defer done()
	resp, err := c.open(ctx, http.MethodGet, path, q, nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return "", c.wrap(http.MethodGet, path, err)
	}
	return string(b), nil
}

// open sends a request and returns the response if it is 2xx. The caller closes its body.
func (c *Client) open(ctx context.Context, method, path string, q url.Values, body any) (*http.Response, error) {
	req, err := newRequest(ctx, method, path, q, body)
	if err != nil {
		return nil, c.wrap(method, path, err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.transportError(ctx, method, path, err)
	}
	if resp.StatusCode/100 == 2 {
		c.receiveCoverage(ctx, []byte(resp.Header.Get(HeaderCoverage)))
		return resp, nil
	}
	defer resp.Body.Close()
	return nil, readError(resp)
}

// newRequest returns a request with the scope of ctx and, unless body is nil, a JSON body.
func newRequest(ctx context.Context, method, path string, q url.Values, body any) (*http.Request, error) {
	var r io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		r = bytes.NewReader(b)
	}
	u := url.URL{Scheme: "http", Host: "bulkhead", Path: path, RawQuery: q.Encode()}
	req, err := http.NewRequestWithContext(ctx, method, u.String(), r)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	sendScope(req)
	return req, nil
}

// transportError converts the error of a request that got no response.
func (c *Client) transportError(ctx context.Context, method, path string, err error) error {
	if apiErr, ok := errors.AsType[*Error](err); ok {
		return apiErr
	}
	if dialErr := dialError(c.socket, err); dialErr != nil && ctx.Err() == nil {
		return dialErr
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err // the text of url.Error repeats the method and a placeholder URL
	}
	return c.wrap(method, path, err)
}

// readError converts a response that is not 2xx into an *Error, even if its body is not one.
func readError(resp *http.Response) *Error {
	e := &Error{}
	b, _ := io.ReadAll(io.LimitReader(resp.Body, maxError))
	if err := json.Unmarshal(b, e); err != nil || e.Message == "" {
		*e = Error{Code: Internal, Message: "the daemon answered " + resp.Status, Details: string(bytes.TrimSpace(b))}
	}
	e.Status = resp.StatusCode
	return e
}

// wrap adds the request and the socket to an error, and advice if the daemon closed the connection.
func (c *Client) wrap(method, path string, err error) error {
	truncated := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	reset := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	if truncated || reset {
		err = fmt.Errorf("the daemon closed the connection before its response was complete (%w); "+
			"it may have restarted or run out of memory, so check its log and try again", err)
	}
	return fmt.Errorf("%s %s at %s: %w", method, path, c.socket, err)
}

// values builds a query from pairs of keys and values, omitting empty values.
func values(pairs ...string) url.Values {
	q := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	return q
}

// number formats a query value. It returns "" for 0, so that [values] omits it.
func number(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}
