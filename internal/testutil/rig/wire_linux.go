package rig

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// wire is a Link that several goroutines use.
type wire struct {
	mu   sync.Mutex
	link Link
	rnd  *rand.Rand // decides which packets are lost
}

func newWire(seed uint64, node int) *wire {
	return &wire{rnd: rand.New(rand.NewPCG(seed, uint64(node)))}
}

func (w *wire) get() Link {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.link
}

func (w *wire) set(l Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.link = l
	w.link.Cut = slices.Clone(l.Cut)
}

// pass returns how long the next packet is delayed, and whether it is lost.
func (w *wire) pass() (hold time.Duration, lost bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.link.Delay, w.link.Loss > 0 && w.rnd.Float64() < w.link.Loss
}
