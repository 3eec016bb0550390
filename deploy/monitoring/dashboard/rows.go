package main

import (
	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
)

// The time that is left, in seconds, at the speed of the last minutes.
const left = `(max(dlnode_run_planned_steps{run="$run"}) - max(dlnode_run_completed_steps{run="$run"})) / (max(deriv(dlnode_run_completed_steps{run="$run"}[10m])) > 0)`

// ofNode adds the names of the nodes to a metric of the process, which has none.
func ofNode(process string) string {
	return process + ` * on (job, instance) group_left (node_name) group by (job, instance, node_name) (dlnode_node_state{run="$run", node_name=~"$node"})`
}

func rows() []row {
	panels := func(all ...cog.Builder[dashboard.Panel]) []cog.Builder[dashboard.Panel] { return all }
	return []row{
		{"", panels(
			now("State", "", "Current state of the nodes.", `max by (state) (dlnode_node_state{run="$run"}) == 1`).
				TextMode(common.BigValueTextModeName).DisplayName("${__field.labels.state}"),
			now("Nodes", "", "Nodes that train together.", `max(dlnode_run_nodes{run="$run"})`),
			now("Progress", "percentunit", "Fraction of the steps completed.", `max(dlnode_run_completed_steps{run="$run"}) / max(dlnode_run_planned_steps{run="$run"})`),
			now("Epoch", "", "The current epoch.", `max(dlnode_run_epoch{run="$run"})`),
			now("Time left", "dtdurations", "At the speed of the last ten minutes.", left),
			now("Done at", "dateTimeAsLocal", "At the speed of the last ten minutes.", "1000 * (time() + "+left+")"),
			now("Validation loss", "", "Validation loss of the last evaluated epoch.", `avg(dlnode_run_metric{run="$run", name="val_loss"})`),
			now("Newest checkpoint", "dtdurations", "Age of the newest checkpoint.", `time() - max(dlnode_node_checkpoint_timestamp_seconds{run="$run"})`),
		)},
		{"Nodes", panels(timeline("State of each node", "A gap means that Prometheus got no answer."))},
		{"Learning", panels(
			curves("Loss", "", "Running mean of the current epoch, and the last validation result.",
				[2]string{`avg by (name) (dlnode_run_metric{run="$run", name=~"(val_)?loss"})`, "{{name}}"}),
			curves("Metrics", "", "Running mean of the current epoch, and the last validation result.",
				[2]string{`avg by (name) (dlnode_run_metric{run="$run", name!~"(val_)?loss"})`, "{{name}}"}),
			curves("Learning rate", "", "", [2]string{`avg(dlnode_run_learning_rate{run="$run"})`, "learning rate"}),
		)},
		{"Speed", panels(
			stacked(curves("Samples per second", "", "A slow node has a small share.",
				[2]string{`max by (node_name) (dlnode_node_samples_per_second{run="$run", node_name=~"$node"})`, "{{node_name}}"})),
			stacked(curves("Time of a step by part", "s", "reduce is the all-reduce, with waiting for the slowest node.",
				[2]string{spent("phase", "") + " / " + steps("phase", ""), "{{phase}}"})),
			curves("Time until a node's share is computed", "s", "The others wait for the node that takes longest.",
				[2]string{spent("node_name", `, phase=~"data|compute"`) + " / " + steps("node_name", `, phase="compute"`), "{{node_name}}"}),
		)},
		{"Failures and checkpoints", panels(
			curves("Nodes that come and go", "", "Membership changes, as observed by the other nodes.",
				[2]string{`max(increase(dlnode_node_members_lost_total{run="$run"}[$__rate_interval]))`, "lost"},
				[2]string{`max(increase(dlnode_node_members_left_total{run="$run"}[$__rate_interval]))`, "left"},
				[2]string{`max(increase(dlnode_node_members_joined_total{run="$run"}[$__rate_interval]))`, "joined"}),
			curves("Steps computed again", "", "Interrupted by a failure, or repeated with larger exponents.",
				[2]string{`max(increase(dlnode_node_interrupted_attempts_total{run="$run"}[$__rate_interval]))`, "interrupted"},
				[2]string{`max(delta(dlnode_run_repeated_attempts{run="$run"}[$__rate_interval]))`, "repeated"}),
			curves("Checkpoints", "", "Summed over all nodes.",
				[2]string{`sum(increase(dlnode_node_checkpoints_total{run="$run"}[$__rate_interval]))`, "written"},
				[2]string{`sum(increase(dlnode_node_checkpoint_failures_total{run="$run"}[$__rate_interval]))`, "failed"},
				[2]string{`sum(dlnode_node_checkpoint_copy_failing{run="$run"})`, "nodes that can't copy to the bucket"}),
		)},
		{"Machines", panels(
			curves("Network", "Bps", "Gradients that nodes send.",
				[2]string{`sum by (node_name) (rate(dlnode_node_sent_bytes_total{run="$run", node_name=~"$node"}[$__rate_interval]))`, "{{node_name}}"}),
			curves("CPU", "", "CPU cores used by the process.",
				[2]string{ofNode("rate(process_cpu_seconds_total[$__rate_interval])"), "{{node_name}}"}),
			curves("Memory", "bytes", "Resident memory of the process.", [2]string{ofNode("process_resident_memory_bytes"), "{{node_name}}"}),
		)},
	}
}

// spent is the time that steps took in a second, by a label; steps is their number. also selects some of their parts.
func spent(by, also string) string { return stepRate("sum", by, also) }
func steps(by, also string) string { return stepRate("count", by, also) }

func stepRate(what, by, also string) string {
	return "sum by (" + by + ") (rate(dlnode_node_step_duration_seconds_" + what + `{run="$run", node_name=~"$node"` + also + "}[$__rate_interval]))"
}
