// Package metrics exports the metrics of a node to Prometheus.
//
//	train.Status ──► collector ──► registry ──► /metrics       computed at each scrape
//
// The prefix of a metric gives its scope:
//
//   - dlnode_run_* is the same on all nodes of a run, except for the time of the scrape. Aggregate nodes with max() or avg(),
//     never sum().
//   - dlnode_node_* is specific to the node. Its counters start at 0 with each process.
//
// Each metric has the labels run, which identifies the nodes that train together, and node_name. Target labels alone are not enough, since
// the run changes with the job file.
package metrics
