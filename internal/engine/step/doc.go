// Package step computes training steps: the numerics of dlnode, without network or membership.
//
// A [Task] is what the final model is a function of: job, data and starting state. It never
// changes. A [State] is what training changes: parameters, optimizer slots, step, history. Every
// node holds the whole state, and every state change gives the same bits on every node. Package
// train exports both types to programs, so what only dlnode needs are functions, not methods.
//
// # The way of a sample
//
// One state change is one or more attempts ([Attempt]). [Solo] makes them with a single node;
// Solo.try is the shortest code of a whole step. In a cluster, package replica calls the same
// functions.
//
//  1. Task.Plan says which samples the step has, in microbatches. The caller gives each rank a
//     share of these.
//  2. samples loads a microbatch, augments and checks it; prefetcher does that in advance.
//  3. A worker computes its loss and gradient. [Pool] runs the workers of an [Engine] on the
//     threads of package team; those without a microbatch help the others.
//  4. The Engine rounds each element of the gradient to a multiple of a power of two, the grid of
//     its tensor, and adds these integers up.
//  5. The all-reduce adds them up over all ranks, divides by the number of samples, and gives
//     every rank the headers of all ([EncodeHeader], [PrepareAllReduce]).
//  6. [Judge] decides from the headers: commit, retry (with larger exponents after an overflow),
//     end the run, or expel a rank that was proved faulty.
//  7. [Commit] applies the mean gradient to the state.
//
// That is an exact step. In a job with sync the unit of work is a virtual worker instead of a
// microbatch, and an update may be a round of several steps: see scheme.
//
// # Files
//
//	task.go, data.go, identity.go, numerics.go       Task, its data, its run fingerprint
//	state.go, snapshot.go, checksums.go              State, as a checkpoint, compared between replicas
//	attempt.go                                       Attempt and its retries
//	samples.go, prefetch.go, worker.go               one microbatch
//	scheme.go, virtualworker.go                      units of work; those of a job with sync
//	rounds.go, moments.go                            local steps and the outer step
//	engine.go, pool.go, parallel.go                  the share of a rank, on several threads
//	header.go, judge.go, spotcheck.go                what ranks report, and what follows from it
//	commit.go, metrics.go, callbacks.go              the next state; early stopping, learning rate
//	item.go, logentry.go                             state and log entries for joining nodes
//	solo.go, evaluate.go, predict.go                 training, evaluation and prediction in one process
//	memory.go, drill.go, flip.go                     memory needed; benchmarks; faults for tests
//
// # Invariants
//
// No value of a state depends on the number of ranks, the rank, threads, time or past failures:
//
//   - I2: The job fixes the units of work. A rank may have any number of them, also none.
//   - I3: Random numbers are functions of seed, purpose, step or epoch, and sample.
//   - I4: Whatever is summed over units is summed as integers on a power-of-two grid, so the
//     order doesn't matter.
//   - I6: Judge checks that the loaded samples are those of the plan, by their number and the sum
//     of their ids.
//   - I8: Only Commit changes a state, and it can't fail. An interrupted attempt leaves no trace.
//   - I9: Headers carry checksums of the state and of the gradients' sums, and spot checks repeat
//     microbatches on other ranks. All ranks come to the same [Verdict].
//
// Whatever changes the bits of a result needs a new version of [Numerics].
package step
