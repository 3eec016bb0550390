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
func LimitGarbage() {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(heap)
	debug.SetGCPercent(garbagePercent(heap[0].Value.Uint64(), heap[1].Value.Uint64()))
	runtime.AddCleanup(new(*byte), func(struct{}) { LimitGarbage() }, struct{}{}) // runs after the next collection
}

// Garbage returns the most garbage that LimitGarbage allows a large heap of vectors.
func Garbage(live int64) int64 { return minGarbage + live/100 }

// garbagePercent returns the value of GOGC for a heap of live bytes, of which scanned may have pointers.
func garbagePercent(live, scanned uint64) int {
	return int(min(100, 1+100*max(minGarbage, scanned)/max(live, 1)))
}
