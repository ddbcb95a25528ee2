package web

import (
	"compress/gzip"
	"io"
	"io/fs"
	"net/http"
	"strings"
)

// compressed applies gzip to responses other than streams, which reduces them to a tenth. The page polls the map every
// few seconds, also over slow links.
func compressed(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !mayCompress(r) {
			h.ServeHTTP(w, r)
			return
		}
		z, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
		if err != nil {
			panic(err) // the level is valid
		}
		defer z.Close()
		w.Header().Set("Content-Encoding", "gzip")
		h.ServeHTTP(&zipped{w, z}, r)
	})
}

// storedScript serves a script that is stored compressed, which keeps the programs small. It streams the file, so no
// copy of it stays in memory.
func storedScript(files fs.FS, name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f, err := files.Open(name)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		defer f.Close()

		var body io.Reader = f
		if acceptsGzip(r) {
			w.Header().Set("Content-Encoding", "gzip")
		} else if body, err = gzip.NewReader(f); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
		_, _ = io.Copy(w, body) // fails only if the browser has left
	})
}

func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

func mayCompress(r *http.Request) bool {
	if r.Method != http.MethodGet || !acceptsGzip(r) {
		return false
	}
	return r.Header.Get("Range") == "" && !r.URL.Query().Has("follow")
}

// zipped is a ResponseWriter that compresses the body.
type zipped struct {
	http.ResponseWriter
	to *gzip.Writer
}

func (z *zipped) WriteHeader(code int) {
	z.Header().Del("Content-Length") // it is that of the uncompressed body
	z.ResponseWriter.WriteHeader(code)
}

func (z *zipped) Write(b []byte) (int, error) {
	z.Header().Del("Content-Length")
	if z.Header().Get("Content-Type") == "" {
		z.Header().Set("Content-Type", http.DetectContentType(b))
	}
	return z.to.Write(b)
}
