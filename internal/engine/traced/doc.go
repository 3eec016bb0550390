// Package traced prepares the program of a traced model for the engine, and runs its parts. It knows nothing of
// nodes or attempts: package step decides who computes what, and sends the results.
//
// A step of the program is divided among microbatches (package divide), and compiled (package fast). It then runs as:
//
//	Shared.Prepare ─► Pass.Compute ─► exchange ─► ... ─► Pass.Compute ─► gradient, trailers ─► Updater.Update
//	once per node     per microbatch                                                           once per node
//
// What the update needs of a step reaches it in three forms:
//
//	the gradient   the sums that change weights, and other long ones; the all-reduce adds them as integers
//	the trailers   the remaining results of each microbatch, such as the sums of metrics, which may be NaN
//	the carried    values that each node has computed from exchanges, such as the moments of a normalization
//
// # Files
//
//	program.go, text.go   the program of a job, and its form in a job file
//	state.go              where the variables lie in the vectors of a training state
//	frozen.go             the variables that no step changes, which lie outside these
//	step.go, slots.go     one compiled step; where its tensors lie in memory
//	batch.go              how microbatches share tensors of any shapes
//	pooled.go             steps whose microbatches are whole batches
//	needs.go              the memory and the messages of the steps
//	further.go            the steps that a feed brings for batches of other shapes
//	shared.go, pass.go    the stages of a step, on a node and in a microbatch
//	update.go             the next state
//	guards.go             how a gradient that is not finite reaches a step that tests for it
//	runner.go             the memory in which a thread runs functions
//	probe.go              a whole step in one call, which a front end compares with its own
//	microbatch.go         the default size of a microbatch
//
// On a device, such as a GPU, a [Resident] takes the place of Shared, Runner and Updater:
//
//	resident.go           the state on the device, its mirror and its checksums
//	resident_memory.go    the buffers, and the compiled graphs
//	resident_passes.go    all microbatches of a node at once, and their sum
//	resident_update.go    the next state
//	graph*.go             the graphs of these
package traced
