package manifest

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// FileError is an error at a position in a file.
type FileError struct {
	File   string
	Line   int
	Column int // 0 if it is not known
	Err    error
}

func (e *FileError) Error() string {
	if e.Column == 0 {
		return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err)
	}
	return fmt.Sprintf("%s:%d:%d: %v", e.File, e.Line, e.Column, e.Err)
}

func (e *FileError) Unwrap() error { return e.Err }

// Errorf returns a *[FileError] whose cause is formatted by [fmt.Errorf].
func Errorf(file string, line, column int, format string, args ...any) error {
	return &FileError{File: file, Line: line, Column: column, Err: fmt.Errorf(format, args...)}
}

// InFile adds the name of the file to an error of [Document.Root] or [Document.Place].
func InFile(file string, err error) error {
	if syntaxErr, ok := errors.AsType[*SyntaxError](err); ok {
		return Errorf(file, syntaxErr.Line, syntaxErr.Column, "%s", syntaxErr.What)
	}
	return fmt.Errorf("%s:%w", file, err)
}

// CutSource splits a position such as "shop.yaml:14" into file and line.
func CutSource(source string) (file string, line int, ok bool) {
	i := strings.LastIndexByte(source, ':')
	if i < 0 {
		return "", 0, false
	}
	line, err := strconv.Atoi(source[i+1:])
	return source[:i], line, err == nil
}
