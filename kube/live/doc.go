// Package live follows the objects of a Kubernetes API server. A [Source] lists and watches them with the reflectors of
// client-go, and passes each to a [Store] as an [Object] with the fields that policies depend on.
//
// The package keeps no objects itself. It passes policies on as text, so that their parser can report unknown fields.
package live
