package train

import "github.com/dlnode/dlnode/train/report"

// Results and progress. Package report documents their fields: go doc github.com/dlnode/dlnode/train/report.Epoch.
type (
	// Epoch holds the loss and the metrics of one epoch, like an entry of Keras's History. See [report.Epoch].
	Epoch = report.Epoch
	// Number is a float64 whose JSON encoding also supports NaN and infinities. See [report.Number].
	Number = report.Number
	// Ready reports that a node has started, and its addresses. See [report.Ready].
	Ready = report.Ready
	// Progress holds the current step and epoch, with loss and metrics. See [report.Progress].
	Progress = report.Progress
	// EpochEnd holds the loss and metrics of an epoch that has ended. See [report.EpochEnd].
	EpochEnd = report.EpochEnd
	// Event is something that happened in a run, such as a node failure. See [report.Event] and [report.EventKind].
	Event = report.Event
	// Value is a named loss or metric. See [report.Value].
	Value = report.Value
	// Line is one report of a running node, which [Observer.Line] receives. See [report.Line].
	Line = report.Line
	// Result describes how a node's run ended, and has its final state. See [report.Result].
	Result = report.Result
	// Evaluation holds the loss and the metrics of a model on a dataset. See [report.Evaluation].
	Evaluation = report.Evaluation
	// EpochTensor is one parameter tensor of a layer, with its gradient. See [report.EpochTensor].
	EpochTensor = report.EpochTensor
	// Assessment compares a trained model with trivial baselines. See [report.Assessment].
	Assessment = report.Assessment
	// Comparison holds a metric of a model and of its baseline. See [report.Comparison].
	Comparison = report.Comparison
)

// The status of a node, which [Observer.Status] receives and "dlnode status" prints.
type (
	// Status describes a running node and its view of the cluster. See [report.Status].
	Status = report.Status
	// MemberStatus describes one node of the cluster. See [report.MemberStatus].
	MemberStatus = report.MemberStatus
	// Device describes the processor on which a node computes. See [report.Device].
	Device = report.Device
	// Speedup compares a cluster with its fastest node alone, and names the bottleneck. See [report.Speedup].
	Speedup = report.Speedup
	// PhaseMillis breaks the time of a step down by phase. See [report.PhaseMillis].
	PhaseMillis = report.PhaseMillis
	// PhaseTotals is the total time of all steps in a process, by phase. See [report.PhaseTotals].
	PhaseTotals = report.PhaseTotals
	// Counters holds a node's totals since its process started. See [report.Counters].
	Counters = report.Counters
)
