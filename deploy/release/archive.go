package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"slices"
	"strings"
	"time"
)

// file is an entry of an archive: a regular file, a folder if its name ends in a slash, or a [link].
type file struct {
	name string // without a leading slash
	mode int64
	data []byte
}

// link is the mode of a symbolic link, whose data is its target.
const link = -1

// archive returns a reproducible tar archive, in which all files have the given modification time.
func archive(files []file, modTime time.Time) []byte {
	slices.SortFunc(files, func(a, b file) int { return strings.Compare(a.name, b.name) })
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		h := &tar.Header{Name: f.name, Mode: f.mode, Size: int64(len(f.data)), ModTime: modTime.UTC(), Format: tar.FormatPAX}
		switch {
		case f.mode == link:
			h.Typeflag = tar.TypeSymlink
			h.Mode = 0o777
			h.Linkname = string(f.data)
			h.Size = 0
		case strings.HasSuffix(f.name, "/"):
			h.Typeflag = tar.TypeDir
		default:
			h.Typeflag = tar.TypeReg
		}
		_ = w.WriteHeader(h) // writing to a buffer cannot fail
		if h.Size > 0 {
			_, _ = w.Write(f.data)
		}
	}
	_ = w.Close()
	return out.Bytes()
}

func gzipped(data []byte) ([]byte, error) {
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(data); err != nil {
		return nil, err
	}
	err = w.Close() // flushes the remaining data
	return out.Bytes(), err
}
