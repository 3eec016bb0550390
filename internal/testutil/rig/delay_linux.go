package rig

import (
	"errors"
	"io"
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

// delay reads packets and delivers them in order, each when pass has said. It holds at most capacity packets. It returns the
// first error of reading or delivering; after the latter it closes from.
func delay(from io.ReadCloser, capacity int, pass func() (hold time.Duration, lost bool), deliver func([]byte) error) error {
	type packet struct {
		due  time.Time
		data []byte
	}
	queue := make(chan packet, capacity)
	var ended error // of from; set before queue is closed
	go func() {
		defer close(queue)
		buffer := make([]byte, 32<<10)
		for n := 0; ended == nil; {
			n, ended = from.Read(buffer)
			if hold, lost := pass(); n > 0 && !lost {
				queue <- packet{time.Now().Add(hold), slices.Clone(buffer[:n])}
			}
		}
	}()
	for p := range queue {
		time.Sleep(time.Until(p.due))
		if err := deliver(p.data); err != nil {
			err = errors.Join(err, from.Close())
			for range queue { // until the reader has ended
			}
			return err
		}
	}
	return ended
}
