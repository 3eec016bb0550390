// Package kvcache manages the memory for the keys and values of the sequences that a model decodes together. It comes in pages of a fixed
// number of timesteps (Kwon et al. 2023), so it grows with the tokens, and sequences that begin alike share their first pages:
//
//	first   ┌────────┬────────┬─► page ─► page
//	        │  page  │  page  │
//	second  └────────┴────────┴─► page
//
// A shared page is copied before it is written. If the model has recurrent layers, each sequence also has their state.
// That state is valid only for the whole sequence, so such sequences share nothing.
//
// Nothing here is safe for concurrent use, except for [Sequence.Pages] and [Sequence.State].
package kvcache

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// A Pool holds the pages of some sequences, and reuses those that they release.
type Pool struct {
	width int
	users map[*float32]int // the number of sequences that have a page, by its first element
	free  [][]float32

	stateLen int
	states   int // in use
}

// NewPool returns a pool for a model that caches width values for each timestep, and has a recurrent state of stateLen values.
func NewPool(width, stateLen int) *Pool {
	return &Pool{width: max(width, 1), users: map[*float32]int{}, stateLen: stateLen}
}

// Shares reports whether a new sequence can begin with timesteps of another: see [Pool.Fork].
func (p *Pool) Shares() bool { return p.stateLen == 0 }

// StateBytes returns the memory of the recurrent states in use.
func (p *Pool) StateBytes() int { return 4 * p.states * p.stateLen }

// Steps returns the number of timesteps that fit into the pages in use.
func (p *Pool) Steps() int { return len(p.users) * kernel.PageSteps }

// StepBytes returns the memory of one timestep.
func (p *Pool) StepBytes() int { return 4 * p.width }

// Bytes returns the memory that the pool holds, including the pages that it keeps for reuse.
func (p *Pool) Bytes() int { return (len(p.users)+len(p.free))*p.pageBytes() + p.StateBytes() }

// SequenceBytes returns the memory of a sequence of some timesteps that shares no page.
func (p *Pool) SequenceBytes(steps int) int64 {
	return int64(pagesFor(steps))*int64(p.pageBytes()) + 4*int64(p.stateLen)
}

func (p *Pool) pageBytes() int { return kernel.PageSteps * p.StepBytes() }

// take returns a page with undefined contents.
func (p *Pool) take() (page []float32) {
	if last := len(p.free) - 1; last >= 0 {
		page, p.free = p.free[last], p.free[:last]
	} else {
		page = make([]float32, kernel.PageSteps*p.width)
	}
	p.users[&page[0]] = 1
	return page
}

// A Sequence is the pages of one text. The zero value has none.
type Sequence struct {
	pages [][]float32
	state []float32
}

// State returns the recurrent state.
func (s Sequence) State() []float32 { return s.state }

// Pages returns the pages in the order of their timesteps.
func (s Sequence) Pages() [][]float32 { return s.pages }

// pagesFor returns the number of pages that some timesteps need.
func pagesFor(steps int) int { return (steps + kernel.PageSteps - 1) / kernel.PageSteps }

// Fork returns a new sequence that begins with the first timesteps of s. steps must be 0 unless [Pool.Shares] is true.
func (p *Pool) Fork(s Sequence, steps int) Sequence {
	if steps > 0 && !p.Shares() {
		panic("kvcache: a sequence with a recurrent state cannot be forked")
	}
	shared := slices.Clone(s.pages[:pagesFor(steps)])
	for _, page := range shared {
		p.users[&page[0]]++
	}
	return Sequence{pages: shared}
}

// Reserve makes the timesteps of s from lo to hi writable. If lo is 0, it resets the recurrent state to zeros.
func (p *Pool) Reserve(s *Sequence, lo, hi int) {
	if s.state == nil && p.stateLen > 0 {
		s.state = make([]float32, p.stateLen)
		p.states++
	} else if lo == 0 {
		clear(s.state)
	}
	for len(s.pages) < pagesFor(hi) {
		s.pages = append(s.pages, p.take())
	}
	for i := lo / kernel.PageSteps; i < pagesFor(hi); i++ {
		if page := s.pages[i]; p.users[&page[0]] > 1 {
			p.users[&page[0]]--
			s.pages[i] = p.take()
			copy(s.pages[i], page)
		}
	}
}

// Growth returns the bytes that [Pool.Reserve] would allocate with the same arguments.
func (p *Pool) Growth(s *Sequence, lo, hi int) (bytes int) {
	if s.state == nil {
		bytes = 4 * p.stateLen
	}
	pages := 0
	for i := lo / kernel.PageSteps; i < pagesFor(hi); i++ {
		if i >= len(s.pages) || p.users[&s.pages[i][0]] > 1 {
			pages++
		}
	}
	return bytes + max(0, pages-len(p.free))*p.pageBytes()
}

// Release empties a sequence.
func (p *Pool) Release(s *Sequence) {
	for _, page := range s.pages {
		p.users[&page[0]]--
		if p.users[&page[0]] == 0 {
			delete(p.users, &page[0])
			p.free = append(p.free, page)
		}
	}
	if s.state != nil {
		p.states--
	}
	*s = Sequence{}
}

// An Extension is the part of a forward pass that belongs to one sequence.
type Extension struct {
	Sequence
	Past    int // timesteps that are cached
	Steps   int // timesteps that the pass appends; at least 1, and reserved
	Outputs int // for how many of the last of those the model's output is needed
}
