package cli

import (
	"reflect"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Sanitize escapes control characters in all strings reachable from the pointer v, because names, labels and
// messages are untrusted. JSON and YAML output is escaped by its encoder instead.
func (env *Env) Sanitize(v any) {
	if env.PrintsText() {
		escapeControls(v)
	}
}

// escapeControls is [Env.Sanitize] for any output format.
func escapeControls(v any) { sanitize(reflect.ValueOf(v)) }

// sanitize escapes strings in place.
func sanitize(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			sanitize(v.Elem())
		}
	case reflect.String:
		if v.CanSet() {
			v.SetString(quote.Text(v.String()))
		}
	case reflect.Struct:
		for _, i := range textFields(v.Type()) {
			sanitize(v.Field(i))
		}
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return // bytes: JSON that is decoded later
		}
		for i := range v.Len() {
			sanitize(v.Index(i))
		}
	case reflect.Map: // keys and values cannot be set in place, so each entry is replaced by a copy
		for _, key := range v.MapKeys() {
			value := reflect.New(v.Type().Elem()).Elem()
			value.Set(v.MapIndex(key))
			sanitize(value)
			shown := reflect.New(key.Type()).Elem()
			shown.Set(key)
			sanitize(shown)
			v.SetMapIndex(key, reflect.Value{}) // deletes the entry
			v.SetMapIndex(shown, value)
		}
	}
}

// fieldsByType caches [textFields], because a response can have tens of thousands of rows.
var fieldsByType sync.Map

// textFields returns the indexes of the fields of a struct that are shown as text. It omits multi-line documents: YAML
// fields, files, edits and audit changes.
func textFields(t reflect.Type) (indexes []int) {
	if known, ok := fieldsByType.Load(t); ok {
		return known.([]int)
	}
	switch t {
	case reflect.TypeFor[api.File](), reflect.TypeFor[api.AuditChange](), reflect.TypeFor[api.PolicyText]():
	default:
		for i := range t.NumField() {
			f := t.Field(i)
			isVersion := t == reflect.TypeFor[api.GenerationChange]() && (f.Name == "Before" || f.Name == "After")
			if f.IsExported() && f.Name != "YAML" && !isVersion {
				indexes = append(indexes, i)
			}
		}
	}
	fieldsByType.Store(t, indexes)
	return indexes
}
