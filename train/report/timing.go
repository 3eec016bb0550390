package report

import (
	"fmt"
	"math"
)

// PhaseMillis breaks the time of a step down by phase, in milliseconds. A step takes Compute + Reduce + Update.
type PhaseMillis struct {
	Data    float64 `json:"data"`    // part of Compute: waiting for samples, averaged over threads
	Read    float64 `json:"read"`    // loading and augmenting samples, summed over threads; mostly in the background
	Compute float64 `json:"compute"` // waiting for samples, forward pass, backward pass and quantization
	Round   float64 `json:"round"`   // part of Compute: quantizing gradients to fixed point and accumulating them, summed over threads
	Reduce  float64 `json:"reduce"`  // the all-reduce, including the wait for the slowest node
	Update  float64 `json:"update"`  // verifying the result, the optimizer update, and all other work between two steps
	Stall   float64 `json:"stall"`   // copying the state for a checkpoint; a mean is per copy, not per step
}

// Waiting returns the fraction of a step, from 0 to 1, that the node spent waiting for samples.
func (p PhaseMillis) Waiting() float64 {
	if step := p.Compute + p.Reduce + p.Update; step > 0 {
		return p.Data / step
	}
	return 0
}

// PhaseTotals is the total time of all steps in a process, by phase. No field ever decreases.
type PhaseTotals struct {
	PhaseMillis
	Steps  uint64 `json:"steps"`  // number of steps, excluding evaluations
	Copies uint64 `json:"copies"` // number of state copies, whose total time is Stall
}

// Speedup compares the throughput of a cluster with that of its fastest node alone, and names the bottleneck.
type Speedup struct {
	Step     uint64  `json:"step"`                // step at which the measurement ended
	Factor   float64 `json:"factor"`              // throughput of the training nodes divided by that of Fastest alone
	Fastest  string  `json:"fastest_node"`        // name of the fastest node; its throughput alone is estimated from its share of the work
	Training int     `json:"training"`            // number of nodes that train
	Standby  int     `json:"standby"`             // number of nodes on standby
	Bound    string  `json:"bound"`               // the bottleneck: network, data, slow node, units, update, or none
	Reason   string  `json:"reason"`              // human-readable description of Bound, with measurements
	Sync     string  `json:"sync,omitempty"`      // a sync section that would speed up the job; absent if there is none
	SyncGain float64 `json:"sync_gain,omitempty"` // expected throughput with that section divided by the current throughput

	// In a finished run, Factor covers all steps after From, pauses included, and the other fields describe the last measurement.
	From   uint64  `json:"from_step,omitempty"`     // step since which the reporting node has trained without interruption
	Recent float64 `json:"recent_factor,omitempty"` // Factor of the last measurement alone; absent until the run is finished
}

// Summary describes the speedup and the bottleneck in one sentence.
func (r *Speedup) Summary() string {
	nodes := fmt.Sprintf("%d nodes", r.Training)
	if r.Standby > 0 {
		nodes = fmt.Sprintf("%d of %d nodes, the others on standby", r.Training, r.Training+r.Standby)
	}
	text := fmt.Sprintf("%.2f times as fast as %s alone (%s); %s", r.Factor, r.Fastest, nodes, r.Reason)
	switch {
	case r.Recent == 0:
		return text
	case r.From > 0:
		return fmt.Sprintf("%s; that covers the run from step %d on, and the last steps on these nodes had %.2f", text, r.From, r.Recent)
	}
	return fmt.Sprintf("%s; that covers the whole run, and the last steps on these nodes had %.2f", text, r.Recent)
}

// Advice recommends the Sync section in one sentence. It returns "" if there is none.
func (r *Speedup) Advice() string {
	if r.Sync == "" {
		return ""
	}
	digits := max(2, int(math.Log10(r.SyncGain+0.5))+1) // enough to avoid an exponent
	return fmt.Sprintf("a new run with %q in the job should train about %.*g times as many samples per second", r.Sync, digits, r.SyncGain)
}
