// Package alert detects suspicious connections, deduplicates the resulting alerts and dispatches them.
//
// A [Dispatcher] runs the only goroutine. It passes cases to a [Judge], the resulting alerts to a [Folder], and the
// deduplicated alerts to each [Sink]. Judge and Folder perform no I/O, and their clocks can be replaced. Every queue,
// map and file has a size limit, and [Stats] counts the losses.
//
// The constants of [Kind] document the severity of each alert.
package alert
