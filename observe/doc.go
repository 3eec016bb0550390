// Package observe monitors training runs: it provides the data for the live page, TensorBoard event files, Prometheus metrics and tables.
// It only reads what nodes report and write, so monitoring never affects the result of a run.
//
//	journals, status of each node ──► Run ──┬─► Update, lines of JSON ──► the page
//	                                        └─► tables
//
// All nodes report the same Run. Shared items such as epochs and steps have numbers or IDs, by which a reader can deduplicate them.
package observe
