package step

import (
	"fmt"
	"math"
	"sort"
)

// allotment is how an engine divides its memory. None of this affects a result. These are the ways to save memory, from the cheapest on:
//
//	cache fewer int8 weights    each pass quantizes the others again
//	have fewer workers          threads without a worker help the others
//	recompute selectively       all but the matrix products, which halves the activations of a transformer
//	fuse less                   each further pass reads all weights again
//	recompute the products      up to half as much work again
//
// A workspace chooses what to recompute in each pass, by the tokens of that pass.
type allotment struct {
	workers       int
	fusion        fusion
	workspace     int    // the most bytes of each worker's workspace
	quantized     int    // the most bytes of quantized weights
	noGradients   bool   // the engine only evaluates
	lazyGradients bool   // only the first worker has its gradient from the start, since the others may never train
	shared        int64  // if not 0, the bytes of all workers, which go to those of the rank's share: see share.go
	concurrent    int    // with shared, the most workers that compute at a time
	note          string // for users, if memory limits the speed
}

// unplannedBytes is the memory of workers for which the estimate of the program has room.
const unplannedBytes = 16 << 20

func (l *layerTrainer) allot(t *Task, threads, nodes int, spare func() int64) allotment {
	m, f, cache := t.Memory(), t.fusion(), int64(t.Trained.QuantizedBytes())
	if all := max(threads, t.leastWorkers()); int64(all)*m.Worker+cache <= unplannedBytes {
		return allotment{workers: all, fusion: f, workspace: math.MaxInt, quantized: math.MaxInt}
	}
	_, training := t.besideWorkers(nodes)
	toCome := programBytes + max(training, m.Total(0)) - m.State - m.Start + t.Backbone.Memory(t.Model.TargetLen())
	room := max(0, spare()-toCome)
	if room < m.Worker {
		f = t.fusionWithin(room)
	}
	worker := t.workerBytes(f)
	cacheBeside := func(workers int) int64 { return max(0, room-int64(workers)*worker) / 2 } // other programs may need the rest

	useful := t.usefulWorkers(threads) // as in Resident; validation would fill further workers
	if usual, _ := t.microbatchTokens(); f.microbatches > 0 && cacheBeside(useful) < cache {
		// Threads that share a pass quantize each weight once.
		useful = min(useful, (MostUnits(t)*usual+fusedTokens-1)/fusedTokens)
	}
	workers := max(t.leastWorkers(), int(min(int64(useful), room/worker)))
	least, most := t.workspaceBytes(f)
	a := allotment{
		workers: workers, fusion: f,
		workspace: asInt(min(most, room/int64(workers)-(worker-most))), quantized: asInt(cacheBeside(workers)),
	}

	subject := "a long one"
	if f.microbatches > 0 {
		subject = fmt.Sprintf("a long pass of %d", f.microbatches)
	}
	shortage := fmt.Sprintf("%.2f GB of memory are left for microbatches, and %s needs %.2f GB", float64(room)/1e9, subject, float64(worker)/1e9)
	switch {
	case len(l.exchanges) > 0:
		all := int64(workers) * worker
		if room < all && nodes > 1 {
			// Workers beyond the node's share must not take the memory that saves the share from recomputing.
			ofShare := min(int64(t.evenShare(nodes)), room/t.recomputingWorkerBytes())
			a.shared, a.concurrent = max(1, room), int(max(1, min(int64(workers), max(room/worker, ofShare))))
		}
		if room < all && least < most {
			const text = "%.2f GB of memory are left for microbatches, and a whole batch needs %.2f GB: " +
				"recomputing the activations that don't fit"
			a.note = fmt.Sprintf(text, float64(room)/1e9, float64(all)/1e9)
		}
	case room < worker && least < most:
		a.note = shortage + ": computing one at a time, and recomputing the activations that don't fit"
	case workers < useful:
		a.note = fmt.Sprintf("%s: computing %d at a time on %d threads", shortage, workers, threads)
	}
	return a
}

// asInt converts a number of bytes, which may exceed the addresses of a 32-bit system.
func asInt(bytes int64) int { return int(min(bytes, math.MaxInt)) }

// worthRecomputing is the number of tokens whose products take as long to recompute as a further pass takes to quantize all weights, for
// its forward and its backward products. A pass in float32 reads the weights at almost no cost.
const worthRecomputing = 64

// fusionWithin returns the largest passes that usual microbatches can fill, and that are worth fusing in a worker of some bytes.
func (t *Task) fusionWithin(bytes int64) fusion {
	recomputed := 0
	if t.Trained.QuantizedBytes() > 0 {
		recomputed = worthRecomputing
	}
	fits := func(f fusion) bool {
		least, _ := t.workspaceBytes(f)
		selective := t.Trained.SelectiveWorkspaceBytes(t.shapeOf(f, max(1, f.tokens-recomputed)))
		return t.gradientBytes(f)+t.sampleBytes(f)+max(least, int64(selective)) <= bytes
	}
	usual, _ := t.microbatchTokens()
	for n := t.fusion().microbatches; n > 1; n-- {
		if most, filled := t.fusionOf(n).tokens, n*usual; filled <= most && fits(fusion{n, filled}) {
			more := sort.Search(most-filled, func(i int) bool { return !fits(fusion{n, filled + i + 1}) })
			return fusion{n, filled + more}
		}
	}
	return fusion{}
}

// allotEvaluation plans the workers and memory of an engine that only evaluates. Without a backward pass, its workspaces are smaller.
// spare receives the bytes that are wanted. needed is the memory without which the longest microbatch can't be computed, if it isn't spare.
func (t *Task) allotEvaluation(threads int, spare func(wanted int64) int64) (a allotment, needed int64) {
	a = allotment{workers: threads, fusion: t.evaluationFusion(), workspace: math.MaxInt, noGradients: true}
	if _, most := t.workspaceBytes(a.fusion); int64(threads)*(t.sampleBytes(a.fusion)+most) <= unplannedBytes {
		return a, 0
	}
	sizes := func() (samples, least, wanted int64) {
		least, _ = t.workspaceBytes(a.fusion)
		return t.sampleBytes(a.fusion), least, max(least, int64(t.Trained.SelectiveWorkspaceBytes(t.passShape(a.fusion))))
	}
	samples, least, wanted := sizes()
	room := spare(programBytes+int64(threads)*(samples+wanted)) - programBytes
	if room < samples+least {
		a.fusion = fusion{}
		samples, least, wanted = sizes()
	}
	a.workers = int(max(1, min(int64(threads), room/(samples+least))))
	a.workspace = asInt(min(wanted, room/int64(a.workers)-samples))
	if room < samples+least {
		needed = samples + least
	}
	return a, needed
}

// usefulWorkers returns how many workers of an engine with some threads get units of work in an update. If the task can
// fuse, each gets at least two units.
func (t *Task) usefulWorkers(threads int) int {
	units := MostUnits(t)
	if t.fusion().microbatches > 0 {
		units /= 2
	}
	return max(t.leastWorkers(), min(threads, units))
}

// leastWorkers returns how many workers an engine needs to compute a whole update.
func (t *Task) leastWorkers() int { return max(1, t.trainer.lockstepWorkers(t)) }
