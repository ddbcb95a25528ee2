package web

import (
	"compress/gzip"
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

func mayCompress(r *http.Request) bool {
	if r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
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
