package kernel

// Team is a set of threads that can run a goroutine's loops in parallel. Package team implements it.
//
// Work is split by the elements of its result, and along a sum only into parts that its shape fixes. So results don't
// depend on how many threads happen to be idle.
type Team interface {
	// Threads returns how many threads should share work of a cost now, the caller included.
	Threads(cost Cost) int
	// Run calls do for each part from 0 to parts-1, on at most the given number of threads, and returns when all calls have returned.
	// Each call gets the Scratch of its thread; own is that of the caller.
	Run(own *Scratch, threads, parts int, do func(s *Scratch, part int))
}

// Cost is an estimate of time, in multiply-adds of a matrix product. A core does about 40,000 in a microsecond.
type Cost int64

// ProductCost is the cost of a product of matrices [m,k] and [k,n].
func ProductCost(m, n, k int) Cost { return Cost(m) * Cost(n) * Cost(k) }

// PassCost is the cost of a pass over n elements that does a few operations with each.
func PassCost(n int) Cost { return 12 * Cost(n) }

// ShareWith makes the kernels that receive s run in parallel on a team. nil disables that.
func (s *Scratch) ShareWith(t Team) { s.team = t }

// Threads returns how many threads should share work of a cost now. It is 1 without a team, and within a part of shared work.
func (s *Scratch) Threads(cost Cost) int {
	if s.team == nil {
		return 1
	}
	return s.team.Threads(cost)
}

// Division describes how a loop is split among threads. The zero value runs it on the caller's thread.
type Division struct {
	threads int
	each    int // parts for each thread
}

// Dynamic splits work into several parts per thread, so that the others can steal work from a late or slow thread.
func (s *Scratch) Dynamic(cost Cost) Division {
	threads := s.Threads(cost)
	return Division{threads, int(min(max(cost/(Cost(threads)*LeastPart), 1), 4))}
}

// LeastPart is the cost of about 1.5 µs, below which handing over a part takes as long as computing it.
const LeastPart Cost = 1 << 16

// CachedFloats is about how many float32 stay in the caches of a thread from one loop to the next.
const CachedFloats = 1 << 21

// Static divides work into one part for each thread. That suits work in which each part has a cost of its own, such as reading all
// weights.
func Static(threads int) Division { return Division{threads, 1} }

// Threads returns the number of threads that share the loop.
func (d Division) Threads() int { return max(1, d.threads) }

// Divides reports whether a loop over n items has several parts.
func (d Division) Divides(n int) bool { return d.threads > 1 && n > 1 }

// Parts returns the number of parts of a loop that has enough items.
func (d Division) Parts() int {
	if d.threads < 2 {
		return 1
	}
	return d.threads * d.each
}

// Coarse returns the division with one part for each thread.
func (d Division) Coarse() Division { return Static(d.threads) }

// Share calls do for ranges that make up [0, n), and returns when all calls have returned. If the loop is not divided, there is
// one call, with s, and the kernels in it may share their work.
//
// do receives its arguments as args. A closure would be allocated even if the loop is not parallel.
func Share[A any](s *Scratch, d Division, n int, args A, do func(args A, s *Scratch, lo, hi int)) {
	shareUnits(s, d, n, 1, args, do)
}

// shareUnits is Share for ranges that begin at multiples of a unit.
func shareUnits[A any](s *Scratch, d Division, n, unit int, args A, do func(args A, s *Scratch, lo, hi int)) {
	units := (n + unit - 1) / unit
	if !d.Divides(units) {
		do(args, s, 0, n)
		return
	}
	team, l := s.team, sharedLoopOf[A](s)
	l.args, l.do, l.n, l.unit, l.units, l.parts = args, do, n, unit, units, min(units, d.Parts())
	s.team = nil
	team.Run(s, min(d.threads, l.parts), l.parts, l.doPart)
	s.team = team
	*l = sharedLoop[A]{doPart: l.doPart} // drop the references to the caller's memory
}

// sharedLoop holds the arguments of shareUnits for the other threads.
type sharedLoop[A any] struct {
	args                  A
	do                    func(args A, s *Scratch, lo, hi int)
	n, unit, units, parts int

	doPart func(s *Scratch, part int) // the method part, allocated once
}

// sharedLoopOf returns the loop of a Scratch for a type of arguments. Only its first use allocates.
func sharedLoopOf[A any](s *Scratch) *sharedLoop[A] {
	for _, known := range s.loops {
		if l, ok := known.(*sharedLoop[A]); ok {
			return l
		}
	}
	l := new(sharedLoop[A])
	l.doPart, s.loops = l.part, append(s.loops, l)
	return l
}

func (l *sharedLoop[A]) part(s *Scratch, i int) {
	l.do(l.args, s, cutAt(l.units, i, l.parts)*l.unit, min(cutAt(l.units, i+1, l.parts)*l.unit, l.n))
}

// cutAt returns where part i of n items begins.
func cutAt(n, i, parts int) int { return int(int64(n) * int64(i) / int64(parts)) }

// lineFloats is the number of float32 in a cache line, the granularity that avoids false sharing.
const lineFloats = lineBytes / 4

// ShareLines is [Share] for the elements of a vector, or the columns of a matrix: ranges begin at multiples of a cache line.
func ShareLines[A any](s *Scratch, d Division, n int, args A, do func(args A, s *Scratch, lo, hi int)) {
	shareUnits(s, d, n, lineFloats, args, do)
}

// patch is a part of a matrix: rows i0 to i1 and columns j0 to j1.
type patch struct{ i0, i1, j0, j1 int }

// sharePatches is [Share] for the result [m,n] of a product.
func sharePatches[A any](s *Scratch, cost Cost, m, n int, args A, do func(args A, s *Scratch, p patch)) {
	type loop struct {
		patchwork
		slices int // of each patch
		args   A
		do     func(A, *Scratch, patch)
	}
	threads := s.Threads(cost)
	if threads < 2 {
		do(args, s, patch{0, m, 0, n})
		return
	}
	w := patchworkOf(m, n, threads)
	patches, slices := w.down*w.across, 1
	if cost >= Cost(patches)*worthSlicing {
		slices = len(sliceEnds) - 1
	}
	Share(s, Division{patches, slices}, patches*slices, loop{w, slices, args, do}, func(l loop, s *Scratch, lo, hi int) {
		for i := lo; i < hi; i++ {
			p := l.patch(i / l.slices)
			if l.slices > 1 {
				p = p.slice(i%l.slices, l.unit)
			}
			if p.i0 < p.i1 && p.j0 < p.j1 {
				l.do(l.args, s, p)
			}
		}
	})
}

// A large patch is computed in slices, so that a thread that is done can take over from one that is slower. Each slice reads one of
// the factors again, so there are few, and only the last ones are small.
var sliceEnds = [...]int{0, 5, 7, 8} // in eighths

const worthSlicing Cost = 1 << 22

// slice returns slice i of a patch, which may be empty. Columns are cut at multiples of unit.
func (p patch) slice(i, unit int) patch {
	cut := func(lo, hi, unit int) (int, int) {
		units := (hi - lo + unit - 1) / unit
		return min(hi, lo+cutAt(units, sliceEnds[i], 8)*unit), min(hi, lo+cutAt(units, sliceEnds[i+1], 8)*unit)
	}
	if 2*(p.i1-p.i0) >= p.j1-p.j0 {
		p.i0, p.i1 = cut(p.i0, p.i1, active.rows)
	} else {
		p.j0, p.j1 = cut(p.j0, p.j1, unit)
	}
	return p
}

// patchwork divides a matrix [m,n] into down × across patches. Their columns begin at multiples of unit.
type patchwork struct{ m, n, unit, down, across int }

// patchworkOf returns the fastest division of a product into at most the given number of patches. A patch costs its elements, plus
// reading a row of a for each of its rows and a column of b for each of its columns.
func patchworkOf(m, n, most int) (best patchwork) {
	const readRow, readColumn = 12, 8 // in multiply-adds; rows are often in the cache of the thread that has computed them
	unit := max(active.cols, lineFloats)
	units, least := (n+unit-1)/unit, int64(-1)
	for across := 1; across <= min(most, units); across++ {
		down := max(1, min(most/across, m/minPatchRows))
		rows, cols := int64((m+down-1)/down), int64(min(n, (units+across-1)/across*unit))
		if t := rows*cols + readRow*rows + readColumn*cols; least < 0 || t < least {
			best, least = patchwork{m, n, unit, down, across}, t
		}
	}
	return best
}

// minPatchRows is the minimum height of a patch: a lower tile has too few chains to keep the multipliers busy.
const minPatchRows = 4

func (w patchwork) patch(i int) patch {
	row, col, units := i/w.across, i%w.across, (w.n+w.unit-1)/w.unit
	return patch{
		cutAt(w.m, row, w.down), cutAt(w.m, row+1, w.down),
		cutAt(units, col, w.across) * w.unit, min(w.n, cutAt(units, col+1, w.across)*w.unit),
	}
}

// Patch returns the rows and columns of patch i of a product [m,n] that the given number of threads share. The last
// patches may be empty.
func Patch(m, n, threads, i int) (i0, i1, j0, j1 int) {
	w := patchworkOf(m, n, threads)
	if i >= w.down*w.across {
		return 0, 0, 0, 0
	}
	p := w.patch(i)
	return p.i0, p.i1, p.j0, p.j1
}

// Rooms is the number of buffers that a Scratch has for its callers.
const Rooms = 4

// Room returns n elements of one of the buffers that no kernel uses. It grows as needed, and keeps its contents until
// then.
func (s *Scratch) Room(which, n int) []float32 { return grow(&s.rooms[which], n) }

// WideRoom is Room for float64.
func (s *Scratch) WideRoom(n int) []float64 { return grow(&s.wideRoom, n) }

// Links is Room for the links of a [Chain]. Their operands stay reachable until the caller overwrites them.
func (s *Scratch) Links(n int) []Link { return grow(&s.links, n) }
