// Package audit tests, on real nodes, what users need after an incident: captured packets, the recorded protection, and
// the export of the record.
package audit
