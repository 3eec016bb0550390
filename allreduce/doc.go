// Package allreduce sums one vector per rank, and delivers the sum to every rank. The summands are integers, so the sum
// has the same bits for any number of ranks. The default algorithm is the ring, which ring.go explains.
//
// # Usage
//
// Each rank rounds its gradients to integers with package allreduce/exact, and sums them over gRPC with the Ring of
// package allreduce/rpc:
//
//	tensors, exponents := []exact.Window{{Hi: size}}, []int16{8} // fixed point for gradients below 2^8
//	sum := exact.NewSum(tensors, plan.MaxMicrobatches()) // plan is a shard.Plan
//	sum.Reset(exponents)
//	sum.Add(gradient) // once for each microbatch of this rank
//
//	mean := make([]float32, size)
//	divide := func(lo, _ int, total []float64, _ [][]byte, out []float32) uint64 {
//		return exact.Finish(out, total, lo, tensors, exponents, sum.Bits(), float64(plan.Count(step)))
//	}
//	err := ring.AllReduce(ctx, allreduce.Op{Vec: sum.Acc(), Out: mean, Finish: divide})
//
// AllReduce does not notice a gradient that is too large for its exponent, and the bits may then depend on the ranks.
// Package allreduce/exact shows how the exponents follow the gradients. Package allreduce/rpc shows how to start a
// ring, and how to continue after a failure. Package train does all of this for a job.
//
// # Structure
//
// This package is pure: it has no network, clock or goroutine. A [Reducer] is a state machine that is called with
// events ([Reducer.Start], [Reducer.Receive]) and emits the frames to send. A [Group] adds the links to its peers, and
// how a group ends. Package allreduce/rpc drives them over gRPC streams; the simulator drives many of them in one
// goroutine.
//
// # Schedules
//
// The summands are integers in float64 (package allreduce/exact), so every order and grouping gives a bit-identical result.
// Hence all algorithms are one state machine with different schedules. Vectors are split into chunks, chunks into segments, and
// each chunk has a tree over the ranks ([Schedule]). Sums go up the tree, where each rank adds its own summand to those of its
// children. The root owns the chunk: it converts the total to float32 once (Op.Finish) and sends the result down the same tree.
// Chunks are spread over the vector, so that all links are busy from the first elements that are ready.
//
//	Ring       chunk 0 of 4:  1 ──▶ 2 ──▶ 3 ──▶ 0      each chunk its own chain, the ring cut after its owner
//	Direct     chunk 0 of 4:  1, 2, 3 ──▶ 0            each chunk its own star
//	Binomial   chunk 0 of 4:  3 ─▶ 1 ─▶ 0, 2 ─▶ 0      links span 1, 2, 4, ... ranks: recursive halving and doubling
//	TwoLevel   chunk 0 of 4:  1 ─▶ 0, 3 ─▶ 2 ─▶ 0      zones {0,1} and {2,3}: one sum for each other zone
//	Exchange   no tree: each rank sends its whole vector to all others and finishes everything itself
//
// In addition to the vector, each rank has a small header of bytes, and all ranks get all headers, each along its own tree.
// Headers that share a link are forwarded together, as one bundle. Long ones can travel in pieces: see
// Config.SplitHeaders.
// Headers contain what must be known before a total can be finished (exponents, sample counts, digests). So an owner
// finishes a segment once its total and every header have arrived; if the Op is Eager, it does not wait for headers.
//
// An op may be started Open, before any of it is ready: [Reducer.Ready] marks elements as final, in any order, and
// [Reducer.Head] passes the header. Sums of other ranks that arrive earlier are buffered until then.
//
// There are no rounds and no barriers: a segment moves on as soon as it has arrived, so the segments of a chunk keep
// all links busy. Frames of a link stay in order. A peer may be one op ahead, but never two, since no op completes
// without a header from every rank. Its frames are buffered, up to a limit, until Start. Any other unexpected frame is an
// error.
//
// # Express ops
//
// The computation of an Open op may itself need all-reduces, as a synchronized batch normalization does. A [Group] runs
// these on a second Reducer, over the same links: see Op.Express. Frames stay in order within each of the two lanes,
// but a driver should let express frames overtake the others.
//
//	ordinary   Start ── Ready ── Ready ───── Ready ── Head ── Done
//	express         Start ─ Done    Start ─ Done
//
// # Checksum of the totals
//
// A bit may flip in memory or in transit, and all ranks would get the same wrong total. So the owner of a segment adds
// up its integers mod 2^64 while it converts them, and these sums travel with the results: every rank knows the sum of
// all totals (Reducer.Total). If headers contain the sums of the ranks' own vectors, all ranks can compare them. In an
// Exchange each rank uses the totals that it has computed itself.
//
// # Cost
//
// For world size N and L elements: hops in sequence from the first frame to the last, and bytes of elements that the
// busiest rank sends (and receives):
//
//	           hops          bytes
//	Ring       2(N-1)        12 L (N-1)/N     the minimum for any reduce-scatter and all-gather of these widths
//	Direct     2             12 L (N-1)/N
//	Binomial   2 log N       12 L (N-1)/N     a small vector has fewer chunks, down to one, and so fewer frames
//	TwoLevel   4             less than Direct between zones: 12 L (Z-1) in all for Z zones
//	Exchange   1             8 L (N-1)
//
// Headers are added to that: N-1 frames in and out of a rank, which a Binomial sends in log N bundles.
// [Auto] selects the cheapest algorithm from the link costs that the ranks have measured and sent in their headers
// ([Model]). All ranks have the same measurements, so they make the same choice. Links beyond the ring's may come up late: until all
// ranks have reported that theirs are up, every op is a Ring. The members of a [Group] can also prefer an algorithm,
// which travels in the same way: see GroupConfig.Preferred. Without a preference, they leave the Ring only for an
// algorithm that is predicted to be a tenth faster.
//
// Sums are sent as float32 where that is exact, and elements may be compressed losslessly (package packing). The sender decides this per frame and records it in the frame's encoding.
//
// Patarasuk and Yuan, "Bandwidth optimal all-reduce algorithms for clusters of workstations" (2009), prove the bound;
// Thakur, Rabenseifner and Gropp, "Optimization of collective communication operations in MPICH" (2005), explain why no
// single algorithm is best.
//
// # Fences
//
// A reducer belongs to one view of the cluster. Every frame carries the view's name, its [Fence]; frames with a different fence
// are rejected. There is no recovery within a view: after the first error the reducer is discarded, and the next view creates a
// new one.
package allreduce
