package alert

import (
	"cmp"
	"fmt"
	"reflect"
	"testing"
	"time"
)

// fieldClass states what merging and SeenFrom do with a field.
type fieldClass struct{ merge, team string }

const (
	fieldMerged = "merged" // a duplicate can change it
	fieldKept   = "kept"   // the first value stays

	fieldShown   = "shown"    // to the namespaces of both ends
	fieldOwnOnly = "own only" // hidden if the client is in another namespace
	fieldHidden  = "hidden"
)

var detailsFields = map[string]fieldClass{
	"Version":         {fieldMerged, fieldHidden},
	"Workloads":       {fieldMerged, fieldHidden},
	"Edges":           {fieldMerged, fieldShown},
	"Frames":          {fieldMerged, fieldHidden},
	"More":            {fieldMerged, fieldHidden},
	"Acked":           {fieldMerged, fieldShown},
	"Muted":           {fieldMerged, fieldShown},
	"FirstLetThrough": {fieldMerged, fieldShown},
	"LastLetThrough":  {fieldMerged, fieldShown},
	"Began":           {fieldKept, fieldHidden},
	"Ended":           {fieldMerged, fieldHidden},
	"Cause":           {fieldKept, fieldHidden},
	"Episode":         {fieldKept, fieldHidden},
	"Scan":            {fieldKept, fieldHidden},
	"Sweep":           {fieldMerged, fieldHidden},
	"Changes":         {fieldMerged, fieldHidden},
	"Responses":       {fieldMerged, fieldHidden},
	"Affected":        {fieldMerged, fieldHidden},
	"Commands":        {fieldKept, fieldHidden},
	"Advice":          {fieldMerged, fieldHidden},
	"BeginsIncident":  {fieldKept, fieldHidden},
	"ByNodeRule":      {fieldMerged, fieldHidden},
	"Undeniable":      {fieldKept, fieldHidden},
	"ClientID":        {fieldKept, fieldHidden},
}

var edgeFields = map[string]fieldClass{
	"Client":          {fieldKept, fieldShown},
	"Server":          {fieldKept, fieldShown},
	"Name":            {fieldKept, fieldShown},
	"Protocol":        {fieldKept, fieldShown},
	"Port":            {fieldKept, fieldShown},
	"Verdict":         {fieldMerged, fieldShown},
	"Count":           {fieldMerged, fieldShown},
	"First":           {fieldMerged, fieldShown},
	"Last":            {fieldMerged, fieldShown},
	"Reason":          {fieldKept, fieldOwnOnly},
	"Known":           {fieldKept, fieldShown},
	"Process":         {fieldMerged, fieldOwnOnly},
	"Passed":          {fieldKept, fieldShown},
	"FirstLetThrough": {fieldMerged, fieldShown},
	"LastLetThrough":  {fieldMerged, fieldShown},
	"AppProtocol":     {fieldMerged, fieldShown},
	"SharedWith":      {fieldKept, fieldShown},
	"Until":           {fieldMerged, fieldHidden},
	"Change":          {fieldMerged, fieldHidden},
	"Quarantined":     {fieldMerged, fieldShown},
	"AlsoQuarantined": {fieldMerged, fieldShown},
	"DeniedByRule":    {fieldMerged, fieldShown},
	"NameMissed":      {fieldMerged, fieldShown},
	"DisplayName":     {fieldKept, fieldShown},
	"Clients":         {fieldMerged, fieldShown},
}

// TestFieldsAreClassified verifies that the tables have each exported field of Details and Edge, and that merging and
// SeenFrom treat it as they state.
func TestFieldsAreClassified(t *testing.T) {
	seenDetails := func(client string) Details {
		d := filledWith[Details](1)
		d.Edges[0].Client, d.Edges[0].Server = client, "shop/db"
		d.Affected = []string{"shop/db"}
		a := Alert{Kind: DeniedBy, Client: Party{Service: client}, Server: Party{Service: "shop/db"}, Details: &d}
		seen, _ := a.SeenFrom("shop")
		return *seen.Details
	}
	own, foreign := seenDetails("shop/web"), seenDetails("other/web")
	mergeDetails := func(d *Details, o Details) { (&Alert{Details: d}).join(&Alert{Details: &o}) }

	checkFieldClasses(t, detailsFields, mergeDetails, own, foreign)
	checkFieldClasses(t, edgeFields, (*Edge).merge, own.Edges[0], foreign.Edges[0])
}

// checkFieldClasses compares a table with the behavior. own and foreign are what the server's namespace sees of a filled
// value, for a client in the same and in another namespace.
func checkFieldClasses[T any](t *testing.T, want map[string]fieldClass, merge func(*T, T), own, foreign T) {
	t.Helper()
	typ := reflect.TypeFor[T]()
	for name := range want {
		if _, exists := typ.FieldByName(name); !exists {
			t.Errorf("%s has no field %s; remove it from the table", typ, name)
		}
	}

	for _, f := range reflect.VisibleFields(typ) {
		if !f.IsExported() {
			continue
		}
		of := func(v T) reflect.Value { return reflect.ValueOf(v).FieldByIndex(f.Index) }
		got := fieldClass{fieldKept, fieldHidden}
		for _, pair := range [][2]int{{0, 1}, {1, 2}, {2, 1}} {
			merged := filledWith[T](pair[0])
			merge(&merged, filledWith[T](pair[1]))
			if !reflect.DeepEqual(of(merged).Interface(), of(filledWith[T](pair[0])).Interface()) {
				got.merge = fieldMerged
			}
		}
		switch {
		case !of(foreign).IsZero():
			got.team = fieldShown
		case !of(own).IsZero():
			got.team = fieldOwnOnly
		}
		if class := cmp.Or(want[f.Name], fieldClass{"unclassified", "unclassified"}); got != class {
			t.Errorf("%s.%s is %q, and its table says %q; see \"Add a field to an alert\" in docs/contributing/design.md", typ, f.Name, got, class)
		}
	}
}

// filledWith returns a value whose exported fields grow with n, or the zero value if n is 0.
func filledWith[T any](n int) (v T) {
	if n > 0 {
		fillValue(reflect.ValueOf(&v).Elem(), n)
	}
	return v
}

func fillValue(v reflect.Value, n int) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(int64(n), 0)))
	case v.CanInt():
		v.SetInt(int64(n))
	case v.CanUint():
		v.SetUint(uint64(n))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint("192.0.2.", n)) // also valid as Addresses
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillValue(v.Index(0), n)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fillValue(v.Field(i), n)
		}
	}
}
