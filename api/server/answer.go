package server

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// respond starts a response. The time limit for writing it begins now, so that the result of a slow call is not lost.
func respond(w http.ResponseWriter, status int, contentType string) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTimeout)) // fails if w does not support deadlines
	if contentType != "" {
		w.Header().Set("Content-Type", contentType)
	}
	w.WriteHeader(status)
}

// answer writes v as JSON, or err. It encodes the whole response first, so that an encoding error cannot truncate it.
func (s *Server) answer(w http.ResponseWriter, r *http.Request, v any, err error) {
	body := jsonBody{w: w}
	if err == nil {
		err = json.NewEncoder(&body).Encode(v) // unlike Marshal, it does not copy its buffer
	}
	if err != nil && !body.begun {
		s.fail(w, r, err)
	}
}

// jsonBody sends the header of a successful response before its first byte. An encoder writes nothing if it fails, so
// the response can then still be an error.
type jsonBody struct {
	w     http.ResponseWriter
	begun bool
}

func (b *jsonBody) Write(p []byte) (int, error) {
	if !b.begun {
		b.begun = true
		respond(b.w, http.StatusOK, "application/json")
	}
	return b.w.Write(p)
}

func (s *Server) text(w http.ResponseWriter, r *http.Request, contentType, text string, err error) {
	if err != nil {
		s.fail(w, r, err)
		return
	}
	respond(w, http.StatusOK, contentType)
	io.WriteString(w, text)
}

// done responds to a call that has no result.
func (s *Server) done(w http.ResponseWriter, r *http.Request, err error) {
	if err != nil {
		s.fail(w, r, err)
		return
	}
	respond(w, http.StatusNoContent, "")
}

// fail writes err as an api.Error. It hides no details, because the caller is authorized.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	e := asError(err)
	body, _ := json.Marshal(e) // cannot fail: the error contains only strings
	respond(w, e.HTTPStatus(), "application/json")
	w.Write(append(body, '\n'))
	if e.HTTPStatus() == http.StatusInternalServerError {
		s.log.Warn("API request failed", "method", r.Method, "path", r.URL.Path, "err", err)
	}
}

// asError converts err to an *api.Error. If err is one, it is returned unchanged. If err wraps one, the result has that
// error's code and advice, and the full message of err. Any other error gets the code api.Internal.
func asError(err error) *api.Error {
	if e, ok := err.(*api.Error); ok { //nolint:errorlint // wrapped ones follow
		return e
	}
	if e, ok := errors.AsType[*api.Error](err); ok {
		return &api.Error{Code: e.Code, Message: err.Error(), Advice: e.Advice}
	}
	return api.Errorf(api.Internal, "%v", err)
}
