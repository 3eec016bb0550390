package memlimit

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// minGarbage is the amount of garbage, in bytes, that a large heap may always have.
const minGarbage = 32 << 20

// LimitGarbage adjusts the garbage collector's target after each collection, for the rest of the process.
//
// By default the heap doubles between two collections, which suits a heap whose collection takes time in proportion to its size. A heap
// that consists of a few vectors without pointers is collected in a millisecond, and doubling it would waste gigabytes. So the garbage is
// limited to the memory that the collector has to scan. That figure includes what was allocated since the collection, so with any multiple
// of it, the garbage could grow from one collection to the next.
//
// If the live heap comes near the collector's memory limit, that limit is raised to leave room for the garbage. The collector would otherwise
// run all the time and free nothing. It also counts pages that were never written, so that happens well before memory is full.
func LimitGarbage() { new(collector).follow() }

// collector remembers the memory limit that the program has chosen, and the limit that adjust has set instead.
type collector struct{ chosen, set int64 }

func (c *collector) follow() {
	c.adjust()
	runtime.AddCleanup(new(*byte), (*collector).follow, c) // runs after the next collection
}

func (c *collector) adjust() {
	const classes = "/memory/classes/"
	var samples []metrics.Sample
	for _, name := range []string{"/gc/heap/live", "/gc/scan/heap", classes + "total", classes + "heap/released", classes + "heap/free", classes + "heap/objects"} {
		samples = append(samples, metrics.Sample{Name: name + ":bytes"})
	}
	metrics.Read(samples)
	live, scanned, overhead := samples[0].Value.Uint64(), samples[1].Value.Uint64(), samples[2].Value.Uint64()
	for _, heap := range samples[3:] {
		overhead -= heap.Value.Uint64()
	}
	debug.SetGCPercent(garbagePercent(live, scanned))

	current := debug.SetMemoryLimit(-1)
	if current != c.set {
		c.chosen = current
	}
	if c.set = max(c.chosen, leastLimit(int64(live), int64(overhead))); c.set != current {
		debug.SetMemoryLimit(c.set)
	}
}

// leastLimit returns the smallest memory limit that leaves room for a heap and its garbage. The collector keeps 3 % of
// the limit free.
func leastLimit(live, overhead int64) int64 { return (live + Garbage(live) + overhead) / 96 * 100 }

// Garbage returns the most garbage that LimitGarbage allows a large heap of vectors.
func Garbage(live int64) int64 { return minGarbage + live/100 }

// garbagePercent returns the value of GOGC for a heap of live bytes, of which scanned may have pointers.
func garbagePercent(live, scanned uint64) int {
	return int(min(100, 1+100*max(minGarbage, scanned)/max(live, 1)))
}
