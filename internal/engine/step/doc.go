// Package step computes deterministic data-parallel training steps. It knows nothing of the network or of cluster membership.
//
// A [Task] determines the final model: job, data and initial state. It is immutable. A [State] is what training changes: parameters,
// optimizer state, step count and history. Every node holds the whole state, and every state change is bit-identical on all nodes.
//
// # One step
//
// A state change takes one or more attempts ([Attempt]). [Solo] runs them in a single process, and Solo.try is the shortest code of a
// whole step. In a cluster, package replica calls the same functions.
//
//  1. Task.Plan lists the samples of the step, in microbatches. The caller assigns a share of them to each rank.
//  2. samples loads, augments and validates a microbatch; prefetcher does so in advance.
//  3. A worker computes its loss and gradient. [Pool] runs the workers of an [Engine] on the threads of package team; idle threads
//     help the others.
//  4. The Engine converts the gradient to fixed point and sums the integers. Each tensor has its own grid: the multiples of a power of
//     two, given by the tensor's exponent.
//  5. The all-reduce sums over all ranks, divides by the number of samples, and gives every rank all headers ([EncodeHeader],
//     [PrepareAllReduce]).
//  6. [Judge] decides from the headers: commit, retry (with other exponents if a grid did not fit), end the run, or expel a
//     rank that was proved faulty.
//  7. [Commit] applies the mean gradient to the state.
//
// That is an exact step. In a job with sync, the unit of work is a virtual worker instead of a microbatch, and an update may be a round
// of several local steps: see scheme.
//
// What a pass computes, and how Commit applies the mean, is up to the task's trainer.
//
// # Files
//
//	task.go, identity.go, numerics.go       Task, its run fingerprint, the numerics version
//	trainer.go                              the interface to what trains
//	layers*.go, program*.go                 its implementations: layers with an optimizer, and a tensor program
//	data_use.go                             which data a run uses
//	start.go, weights.go, extend.go         the initial state; pretrained weights; training a run for longer
//	state.go, snapshot.go, checksums.go     State, its checkpoint, its comparison between replicas
//	state_numerics2.go                      how runs of numerics version 2 differ
//	attempt.go                              Attempt and its retries
//	grids.go                                when the grid of a sum is too coarse
//	samples.go, prefetch.go, worker.go      loading and computing one microbatch
//	fuse.go, allotment.go                   several microbatches in one pass; what a node does with its memory
//	lengths.go, guess.go, progress.go       the longest microbatch; the first grid of a sum; the progress within a step
//	tokenmean.go, sparse.go                 the loss of padded sequences; the gradients of large dense embeddings
//	masked_mean.go                          the masked losses of Keras
//	tables.go, table_*.go                   embeddings with sparse: true: their sums, updates and checksums
//	scheme.go, batching.go, stepping.go     units of work: their microbatches, and what they compute from these
//	virtualworker.go, quantization.go       the units of a job with sync; how their results are rounded
//	pooled.go, pooled_rounds.go             updates that pool the batches of several steps
//	rounds.go, moments.go, deal.go          local steps and the outer step; equal numbers of tokens in a round
//	engine.go, pool.go, parallel.go         the share of a rank, on several threads
//	exchange.go, exchange_checks.go         sums over all microbatches within a pass; how corrupt ones are found
//	exchange_large.go                       such sums of long vectors, as integer all-reduces
//	lockstep.go                             the passes of a rank that wait for each other at these exchanges
//	share.go                                their memory, on a node that cannot hold a whole batch
//	own_shards.go, loans.go                 the shards of a rank; borrowing a microbatch of another rank
//	row_groups.go                           the digests and the skipped rows of data that is decoded on demand
//	header.go, header_sums.go, costs.go     what ranks report: their sums, and the costs of the next step
//	judge.go, spotcheck.go                  the verdict on an attempt
//	commit.go, callbacks.go                 the next state; early stopping and learning rate reduction
//	ema.go                                  the moving average of the weights, and which of the two a pass gets
//	metrics.go, metrics_numerics3.go        the loss and the metrics; how they differ up to numerics version 3
//	solo.go, evaluate.go, epochstate.go     training and evaluation in one process; the model after each epoch
//	periods.go                              scoring and learning a table in the order of time; starting the next night
//	feed.go                                 batches that another program writes while the run trains
//	validation.go                           the validation after an epoch, batch by batch
//	base.go                                 the validation of the initial weights
//	notes.go, memory.go, drill.go           warnings about a task; memory estimates; the all-reduce benchmark
//
// The neighboring packages build the model and optimizer of a job (task), run its program (traced), sum the rows of
// sparse tables (rowsum), cache the features of frozen layers (backbone), transfer the state to joining nodes
// (catchup), inject bit flips (fault) and make predictions (inference).
//
// # Invariants
//
// No value of a state depends on the world size, the rank, threads, time or past failures:
//
//   - I2: The job fixes the units of work. A rank may have any number of them, including none.
//   - I3: Random numbers are functions of seed, purpose, step or epoch, and sample.
//   - I4: Sums over units are fixed-point sums of integers, so their order doesn't matter. A small exchange adds its
//     parts in the order of the microbatches instead.
//   - I6: Judge checks that the loaded samples are the planned ones, by their count and the sum of their ids.
//   - I8: Only Commit changes a state, and it can't fail. An interrupted attempt leaves no trace.
//   - I9: Headers carry checksums of the state and of the gradient sums, and spot checks repeat microbatches on other ranks. All ranks
//     reach the same [Verdict].
//
// Any change to the bits of a result requires a new [Numerics] version.
package step
