// Package web serves the live page of a run: the HTML page and the stream of its data.
//
//	Source ── Update, once an interval ──► feed ── lines of JSON ──► each reader
//
// Each line is encoded once for all readers, and the Source is not read while there are none. A reader first receives the full state, and
// then the changes. A reader that can't keep up receives the full state again.
//
// The server is read-only: it answers only GET requests. Access control is in guard.go.
package web
