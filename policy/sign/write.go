package sign

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// File signs the documents of a file and returns the new text and the number of documents it
// signed. It preserves comments and layout. Unless renew is set, it leaves documents unchanged that
// already have a valid signature from key. On failure it returns no text, and the error identifies
// the document by its number.
func File(text []byte, key ed25519.PrivateKey, now time.Time, renew bool) ([]byte, int, error) {
	var out []byte
	count := 0
	for i, part := range policy.Split(text) {
		signed, changed, err := Text(part, key, now, renew)
		switch {
		case errors.Is(err, ErrEmpty):
			signed = part
		case err != nil:
			return nil, 0, fmt.Errorf("document %d: %w", i+1, err)
		case changed:
			count++
		}
		out = append(out, signed...)
	}
	return out, count, nil
}

// Text signs one document and reports whether it changed. Unless renew is set, it leaves a document
// unchanged that key has already signed.
func Text(text []byte, key ed25519.PrivateKey, now time.Time, renew bool) ([]byte, bool, error) {
	d, err := Open(text)
	if err != nil {
		return nil, false, err
	}
	if strings.HasSuffix(d.kind, "List") {
		return nil, false, d.listError()
	}
	public := key.Public().(ed25519.PublicKey)
	s := Signature{Key: Fingerprint(public), At: now.UTC().Truncate(time.Millisecond), Cluster: d.annotation(ClusterAnnotation)}
	if old, err := d.Signature(); err == nil {
		if !renew && old.Key == s.Key && d.verify(old, public) == nil {
			return text, false, nil
		}
		// The new time must be later than that of the old signature, even if the clock is behind.
		if !s.At.After(old.At) {
			s.At = old.At.Add(time.Millisecond)
		}
	}
	b, err := d.signedBytes(s.At)
	if err != nil {
		return nil, false, err
	}
	s.bytes = ed25519.Sign(key, b)
	out, err := d.withSignature(s, public)
	return out, err == nil, err
}

// withSignature returns the text with the signature annotation. It first tries to insert a single line. If that fails or
// the result does not verify, it encodes the whole document again.
func (d *Document) withSignature(s Signature, public ed25519.PublicKey) ([]byte, error) {
	trust := TrustIn(public)
	for _, write := range []func(Signature) ([]byte, error){d.insert, d.rewrite} {
		out, err := write(s)
		if err != nil {
			continue
		}
		if _, err := trust.Verify(out); err == nil {
			return out, nil
		}
	}
	return nil, errors.New("the signature cannot be written into metadata.annotations; " +
		"write the document as plain YAML in block style")
}

func (d *Document) listError() error {
	return fmt.Errorf("a %s: sign its items as separate documents", d.kind)
}

var errLayout = errors.New("the YAML layout does not allow adding lines")

// insert adds the annotation to the text as one line, without changing the other lines.
func (d *Document) insert(s Signature) ([]byte, error) {
	line := fmt.Sprintf("%s: %q", Annotation, s)
	lines := strings.SplitAfter(string(d.text), "\n")
	meta := manifest.Value(d.root, "metadata")
	if meta == nil || meta.Style&yaml.FlowStyle != 0 || len(meta.Content) == 0 {
		return nil, errLayout
	}
	annotationsKey, annotations := manifest.Field(meta, "annotations")
	if annotations == nil {
		name, _ := manifest.Field(meta, "name")
		if name == nil || name.Line > len(lines) {
			return nil, errLayout
		}
		indent := strings.Repeat(" ", name.Column-1)
		return splice(lines, name.Line, 0, indent+"annotations:", indent+"  "+line), nil
	}
	if annotations.Style&yaml.FlowStyle != 0 || len(annotations.Content) == 0 {
		return nil, errLayout
	}
	indent := strings.Repeat(" ", annotations.Content[0].Column-1)
	if old, _ := manifest.Field(annotations, Annotation); old != nil {
		return splice(lines, old.Line-1, 1, indent+line), nil
	}
	return splice(lines, annotationsKey.Line, 0, indent+line), nil
}

// splice inserts the lines fresh after the first n lines, in place of the next deleteCount lines.
func splice(lines []string, n, deleteCount int, fresh ...string) []byte {
	end := "\n"
	if strings.HasSuffix(lines[0], "\r\n") {
		end = "\r\n"
	}
	for i := range fresh {
		fresh[i] += end
	}
	if n > 0 && !strings.HasSuffix(lines[n-1], "\n") {
		lines[n-1] += end
	}
	return []byte(strings.Join(slices.Concat(lines[:n], fresh, lines[n+deleteCount:]), ""))
}

// rewrite adds the annotation by encoding the document again, with its comments. It is used for
// JSON and flow mappings.
func (d *Document) rewrite(s Signature) ([]byte, error) {
	meta := manifest.Value(d.root, "metadata")
	if meta == nil {
		return nil, errLayout
	}
	annotations := manifest.Value(meta, "annotations")
	if annotations == nil || annotations.Kind != yaml.MappingNode {
		annotations = &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Style: meta.Style}
		meta.Content = append(meta.Content, text("annotations"), annotations)
	}
	if old := manifest.Value(annotations, Annotation); old != nil {
		*old = *text(s.String())
	} else {
		annotations.Content = append(annotations.Content, text(Annotation), text(s.String()))
	}
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := e.Encode(d.root); err != nil {
		return nil, err
	}
	if bytes.HasPrefix(d.text, []byte("---")) {
		return append([]byte("---\n"), b.Bytes()...), nil
	}
	return b.Bytes(), nil
}

func text(s string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: s}
}
