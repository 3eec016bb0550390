package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/dlnode/dlnode/train"
)

// number is a metric that has one value on each node.
type number struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	of   func(*train.Status) float64
}

func gauge(name, help string, of func(*train.Status) float64) number {
	return number{describe(name, help), prometheus.GaugeValue, of}
}

func counter(name, help string, of func(*train.Status) uint64) number {
	return number{describe(name, help), prometheus.CounterValue, func(s *train.Status) float64 { return float64(of(s)) }}
}

// describe describes a metric that has the common labels and the given ones.
func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("dlnode_"+name, help, append([]string{"run", "node_name"}, labels...), nil)
}

// numbers starts with the metrics of the run, which are the same on all nodes.
var numbers = []number{
	gauge("run_completed_steps", "Steps that the run has completed.", func(s *train.Status) float64 { return float64(s.Progress.Step) }),
	gauge("run_planned_steps", "Steps of the whole run; after early stopping, the completed ones.", func(s *train.Status) float64 { return float64(s.Progress.Steps) }),
	gauge("run_epoch", "Current epoch, from 1.", func(s *train.Status) float64 { return float64(s.Progress.Epoch) }),
	gauge("run_planned_epochs", "Epochs of the job.", func(s *train.Status) float64 { return float64(s.Progress.Epochs) }),
	gauge("run_trained_samples", "Samples that the run has been trained on, in all epochs together.", func(s *train.Status) float64 { return float64(s.Progress.Samples) }),
	gauge("run_samples_per_second", "Training throughput of all nodes, in samples per second.", func(s *train.Status) float64 { return s.Rate }),
	gauge("run_learning_rate", "Learning rate of the last step.", func(s *train.Status) float64 { return float64(s.LR) }),
	gauge("run_nodes", "Nodes that train together; 0 while this node is not one of them.", func(s *train.Status) float64 { return float64(s.Progress.World) }),
	gauge("run_standby_nodes", "Nodes on standby.", standbyNodes),
	gauge("run_repeated_attempts", "Steps that were retried with other exponents.",
		func(s *train.Status) float64 { return float64(s.Counters.Repeats) }),

	gauge("node_samples_per_second", "Throughput of this node, in samples per second.", ownSpeed),
	gauge("node_progress_age_seconds", "Age of the progress that this node reports; 0 while it is current.",
		func(s *train.Status) float64 { return s.Progress.Age }),
	gauge("node_checkpoint_copy_failing", "1 while checkpoints can't be copied to the bucket.", func(s *train.Status) float64 { return truth(s.CopyError != "") }),
	counter("node_checkpoints_total", "Checkpoints that this node has written.", func(s *train.Status) uint64 { return s.Counters.Checkpoints }),
	counter("node_checkpoint_failures_total", "Checkpoints that this node could not write.", func(s *train.Status) uint64 { return s.Counters.SaveErrors }),
	counter("node_views_total", "Groups of nodes in which this node has trained.", func(s *train.Status) uint64 { return s.Counters.Views }),
	counter("node_view_failures_total", "Groups of nodes that ended because of a failure.", func(s *train.Status) uint64 { return s.Counters.Lost }),
	counter("node_interrupted_attempts_total", "Steps that a failure interrupted.", func(s *train.Status) uint64 { return s.Counters.Interrupted }),
	counter("node_members_lost_total", "Nodes that this one has seen fail or be expelled.", func(s *train.Status) uint64 { return s.Counters.NodesLost }),
	counter("node_members_left_total", "Nodes that this one has seen leave gracefully.", func(s *train.Status) uint64 { return s.Counters.NodesLeft }),
	counter("node_members_joined_total", "Nodes that this one has seen join.", func(s *train.Status) uint64 { return s.Counters.NodesJoined }),
	counter("node_received_bytes_total", "Bytes of gradients and headers received from other nodes.", func(s *train.Status) uint64 { return s.Counters.BytesIn }),
	counter("node_sent_bytes_total", "Bytes of gradients and headers sent to other nodes.", func(s *train.Status) uint64 { return s.Counters.BytesOut }),
}

// Metrics that have extra labels, or sometimes no value.
var (
	live         = describe("node_live", "1 if the node is running or loading its data, 0 if it must be restarted.")
	ready        = describe("node_ready", "1 if the node trains with the others, or has the final state.")
	state        = describe("node_state", "1 for the current state of the node, 0 for the others.", "state")
	scalar       = describe("run_metric", "Loss and metrics: means of the current epoch, and of the last validation with the prefix val_.", "name")
	savedAt      = describe("node_checkpoint_timestamp_seconds", "Time at which this node completed its latest checkpoint.")
	gpuUsed      = describe("node_gpu_memory_used_bytes", "Memory that this node has allocated on its GPU.", "device")
	gpuTotal     = describe("node_gpu_memory_bytes", "Memory of this node's GPU.", "device")
	stepDuration = describe("node_step_duration_seconds", "Time of a step by phase; reduce includes waiting for the slowest node.", "phase")
)

// states are the values of train.Status.State.
var states = []string{"starting", "waiting", "copying", "training", "evaluating", "standby", "finished"}

func standbyNodes(s *train.Status) (n float64) {
	for _, m := range s.Others {
		n += truth(m.Role == "standby")
	}
	return n
}

// ownSpeed returns the speed of the reporting node.
func ownSpeed(s *train.Status) float64 {
	for _, all := range [][]train.MemberStatus{s.Members, s.Others} {
		for _, m := range all {
			if m.Self {
				return m.Speed
			}
		}
	}
	return 0
}
