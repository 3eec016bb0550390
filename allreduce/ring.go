package allreduce

// The ring is the default algorithm. Each rank sends sums to its right neighbor and results to its left one, so no rank
// sends more than twice the vector, however many ranks there are.
//
// The vector is cut into one chunk for each rank, and that rank is the chunk's owner. With three ranks, whose summands
// are a, b and c:
//
// Reduce-scatter. A chunk starts at the rank after its owner, and each rank adds its own summand:
//
//	            start         hop 1            hop 2
//	chunk 0     rank 1: b ──► rank 2: b+c ───► rank 0: b+c+a
//	chunk 1     rank 2: c ──► rank 0: c+a ───► rank 1: c+a+b
//	chunk 2     rank 0: a ──► rank 1: a+b ───► rank 2: a+b+c
//
// The summands are integers, so the three orders give the same total. The owner converts it to float32 (Op.Finish).
//
// All-gather. The result goes back the way that the sums have come, and each rank keeps a copy:
//
//	            start         hop 3            hop 4
//	chunk 0     rank 0 ─────► rank 2 ────────► rank 1
//	chunk 1     rank 1 ─────► rank 0 ────────► rank 2
//	chunk 2     rank 2 ─────► rank 1 ────────► rank 0
//
// In each hop, every link carries one chunk. The hops are not synchronized: a chunk travels in segments, and a rank
// forwards each as soon as it has arrived. Since the two phases use opposite directions of a link, they also overlap.
//
// This file has the shape of the ring. The [Reducer] moves the segments along any such shape: see receive.go.

// chain returns a rank's place in the path of the chunk that root owns: root+1, root+2, ..., root. The parent gets the
// rank's sum, and the child its result.
func chain(root, rank, world int) Place {
	p := Place{Root: root, Parent: (rank + 1) % world}
	if rank == root {
		p.Parent = -1
	}
	if left := (rank + world - 1) % world; left != root && world > 1 {
		p.Children = []int{left}
	}
	return p
}

// Neighbours reports whether two ranks are next to one another in the ring. A group needs the links between
// neighbours; others may come up late, or never.
func Neighbours(a, b, world int) bool { return (a+1)%world == b || (b+1)%world == a }

// Opens reports whether rank opens the link to peer; otherwise peer opens it. A rank opens the links to the half
// of the ring on its right, and the lower of two opposite ranks opens theirs. So every rank is called by another
// one, which notices at once if it is dead.
func Opens(rank, peer, world int) bool {
	steps := (peer - rank + world) % world
	return 2*steps < world || 2*steps == world && rank < peer
}
