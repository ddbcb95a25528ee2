package server_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"go/ast"
	"go/token"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/jsonschema-go/jsonschema"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var update = flag.Bool("update", false, "write the description of the API anew")

const openAPI = "../../docs/schema/openapi.json"

type object = map[string]any

// TestOpenAPI: the published description is what the code says. Paths, methods, roles and parameters are read from the
// handlers' source, types are those of the calls behind them, and the words are the code's comments.
func TestOpenAPI(t *testing.T) {
	d := &description{t: t, code: readSource(t, ".", "../../api"), schemas: object{}}
	paths := object{}
	for _, r := range d.code.routes {
		if paths[r.path] == nil {
			paths[r.path] = object{"parameters": []any{
				object{"$ref": "#/components/parameters/" + api.HeaderNodes}, object{"$ref": "#/components/parameters/" + api.HeaderNamespace},
				object{"$ref": "#/components/parameters/" + api.HeaderMaxAge}}}
		}
		paths[r.path].(object)[strings.ToLower(r.method)] = d.operation(r)
	}
	if len(paths) < 20 {
		t.Fatalf("%d paths found in the source; want all", len(paths))
	}
	text, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{
			"title": "Bulkhead", "version": "1", "license": object{"name": "Apache-2.0", "identifier": "Apache-2.0"},
			"description": "The API of bulkheadd, HTTP on a unix socket: curl --unix-socket " + api.DefaultSocket + " http://bulkhead" + api.PathStatus,
		},
		"servers": []any{object{"url": "http://bulkhead", "description": "on the unix socket; any host name will do"}},
		"paths":   paths,
		"components": object{"schemas": d.schemas, "parameters": object{
			api.HeaderNodes: header(api.HeaderNodes, "A node name, or * for all nodes. Calls that report a node's own data then cover those nodes, "+
				"and the response header "+api.HeaderCoverage+" names the ones that did not answer."),
			api.HeaderNamespace: header(api.HeaderNamespace, "A namespace, URL-encoded. The preview of a change within it reports only on that namespace."),
			api.HeaderMaxAge:    header(api.HeaderMaxAge, "A duration, such as 5s. The daemon may reuse reports of other nodes up to that age, unless the node has published a change since."),
		}},
	}, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	text = append(text, '\n')
	if *update {
		if err := os.WriteFile(openAPI, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(openAPI); err != nil || !bytes.Equal(have, text) {
		t.Errorf("%s is old (%v); go test ./api/server -run OpenAPI -update makes it anew\n%s", openAPI, err, cmp.Diff(string(have), string(text)))
	}
}

// description gathers the schemas that operations need.
type description struct {
	t       *testing.T
	code    *source
	schemas object
}

// unlike are the calls whose answer is not the JSON of what the client's method returns.
var unlike = map[string]struct {
	media string
	out   reflect.Type
}{
	"Rules":       {media: "text/plain"},
	"Generate":    {media: "text/yaml"},
	"ExportEdges": {media: "application/jsonl"},
	"Alerts":      {out: reflect.TypeFor[[]alert.Alert]()},
}

// header describes an optional request header that every route accepts.
func header(name, description string) object {
	return object{"name": name, "in": "header", "description": description, "schema": object{"type": "string"}}
}

func (d *description) operation(r route) object {
	m, ok := reflect.TypeFor[*api.Client]().MethodByName(r.call)
	if !ok {
		d.t.Fatalf("%s %s calls %s, which the client does not have", r.method, r.path, r.call)
	}
	role := server.Needs(r.method + " " + r.path)
	if (role == server.Runtime) != (r.call == "CNI") {
		d.t.Errorf("%s %s needs the role %v; is it in the table of roles?", r.method, r.path, role)
	}
	op := object{"operationId": r.call, "description": d.code.comments["Client."+r.call], "x-role": role.String()}
	var parameters []any
	for _, name := range r.query {
		parameters = append(parameters, object{"name": name, "in": "query", "schema": object{"type": typeOf(name)}})
	}
	if parameters != nil {
		op["parameters"] = parameters
	}
	if r.method == "POST" || r.method == "PUT" {
		op["requestBody"] = object{"required": true, "content": object{"application/json": object{"schema": d.schema(m.Type.In(2))}}}
	}
	op["responses"] = object{"default": object{
		"description": "an error", "content": object{"application/json": object{"schema": d.schema(reflect.TypeFor[api.Error]())}}}}
	status, answer := "200", object{"description": "done"}
	switch special := unlike[r.call]; {
	case special.media != "":
		answer["content"] = object{special.media: object{"schema": object{"type": "string"}}}
	case m.Type.NumOut() == 1:
		status = "204"
	default:
		out := m.Type.Out(0)
		if special.out != nil {
			out = special.out
		}
		content := object{"application/json": object{"schema": d.schema(out)}}
		for _, name := range r.query {
			if name == "follow" {
				content["text/event-stream"] = object{"schema": object{"type": "string", "description": "events named item, each with one element of the list; the last is named end and has an Error"}}
			}
		}
		answer["content"] = content
	}
	op["responses"].(object)[status] = answer
	return op
}

func typeOf(parameter string) string {
	switch parameter {
	case "follow", "guard", "open-silent", "observed-only":
		return "boolean"
	case "limit", "generation":
		return "integer"
	}
	return "string"
}

// schema is that of a type; structs are described once and referred to.
func (d *description) schema(t reflect.Type) any {
	known := map[reflect.Type]*jsonschema.Schema{
		reflect.TypeFor[netip.Addr]():        {Type: "string"},
		reflect.TypeFor[time.Time]():         {Type: "string", Format: "date-time"},
		reflect.TypeFor[alert.Addresses]():   {Types: []string{"null", "array"}, Items: &jsonschema.Schema{Type: "string"}},
		reflect.TypeFor[identity.Protocol](): {Type: "string"},
		reflect.TypeFor[policy.Verdict]():    {Type: "string", Enum: []any{"allow", "alert", "deny"}},
		reflect.TypeFor[json.RawMessage]():   {},
	}
	d.structs(t, known)
	return d.of(t, known)
}

func (d *description) of(t reflect.Type, known map[reflect.Type]*jsonschema.Schema) *jsonschema.Schema {
	s, err := jsonschema.ForType(t, &jsonschema.ForOptions{TypeSchemas: known})
	if err != nil {
		d.t.Fatalf("%v: %v", t, err)
	}
	return s
}

// structs describes every struct of ours within a type, the inner ones first, so that the outer ones refer to them.
func (d *description) structs(t reflect.Type, known map[reflect.Type]*jsonschema.Schema) {
	switch {
	case t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map:
		d.structs(t.Elem(), known)
		return
	case t.Kind() != reflect.Struct || known[t] != nil:
		return
	}
	for _, f := range reflect.VisibleFields(t) {
		if f.IsExported() && !f.Anonymous {
			d.structs(f.Type, known)
		}
	}
	name := t.Name()
	if !strings.HasSuffix(t.PkgPath(), "/api") && name != "Alert" {
		name = "Alert" + name // its Edge is another than the graph's
	}
	// The fields of an embedded struct are inlined, so it cannot be a reference here.
	inlined := maps.Clone(known)
	for _, f := range reflect.VisibleFields(t) {
		if f.Anonymous {
			delete(inlined, f.Type)
		}
	}
	s := d.of(t, inlined)
	s.AdditionalProperties = nil // later versions add fields
	s.Description = d.code.comments[t.Name()]
	for field, p := range s.Properties {
		p.Description = d.code.field(t, field)
		if p.Ref != "" {
			p.Types = nil // a pointer that is nil is left out, never null
		}
	}
	d.schemas[name] = s
	known[t] = &jsonschema.Schema{Ref: "#/components/schemas/" + name}
}

// field is the comment of a field, also of one that is embedded.
func (c *source) field(t reflect.Type, name string) string {
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Anonymous {
			if text := c.field(f.Type, name); text != "" {
				return text
			}
		} else if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); tag == name && strings.HasSuffix(t.PkgPath(), "/api") {
			return c.comments[t.Name()+"."+f.Name]
		}
	}
	return ""
}

func unquote(e ast.Expr) string {
	if l, ok := e.(*ast.BasicLit); ok && l.Kind == token.STRING {
		s, _ := strconv.Unquote(l.Value)
		return s
	}
	return ""
}
