package swarm

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// Some pieces may also be at an origin outside the run, such as a published file.

// Contents describes the pieces of a state, to look for them elsewhere.
type Contents struct {
	sums    map[checkpoint.Hash]bool
	lengths map[int]bool
}

// Contents returns those of the state's model.
func (s *State) Contents() Contents {
	c := Contents{map[checkpoint.Hash]bool{}, map[int]bool{}}
	for _, p := range s.pieces {
		c.sums[p.sum] = true
	}
	for _, x := range s.snap.Model {
		c.lengths[x.Values().Len()] = true
		if x.Values().Type() == floats.F32 { // each element may be two of 16 bits
			c.lengths[2*x.Values().Len()] = true
		}
	}
	return c
}

// Has reports whether the state has a piece.
func (c Contents) Has(sum [32]byte) bool { return c.sums[sum] }

// MayHave reports whether the model may have a tensor of so many elements.
func (c Contents) MayHave(elements int) bool { return c.lengths[elements] }

// CopyFromOrigin fills some pieces before Copy, which then leaves them out. read returns the bytes of sums[i], and is
// called in ascending order for those that the cache lacks. The first error or wrong piece ends it. Of the
// configuration, it uses Cache, Log and Progress.
func (s *State) CopyFromOrigin(cfg Config, sums []checkpoint.Hash, read func(i int) ([]byte, error)) error {
	missing := map[checkpoint.Hash][]int{}
	for i, p := range s.pieces {
		if s.have.Bit(i) == 0 {
			missing[p.sum] = append(missing[p.sum], i)
		}
	}
	c := &copier{State: &State{}, Config: cfg}
	var inState, atOrigin []int // of each piece of the copier
	for k, sum := range sums {
		for _, i := range missing[sum] {
			c.pieces, inState, atOrigin = append(c.pieces, s.pieces[i]), append(inState, i), append(atOrigin, k)
		}
		delete(missing, sum)
	}
	c.loadCached()
	err := c.readMissing(func(i int) ([]byte, error) { return read(atOrigin[i]) })
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, i := range inState {
		s.have.SetBit(&s.have, i, c.have.Bit(k))
	}
	return err
}

// readMissing fills the pieces that a copier lacks, one after the other. Equal neighbors are read once.
func (c *copier) readMissing(read func(i int) ([]byte, error)) (err error) {
	var b []byte
	for i, p := range c.pieces {
		if c.have.Bit(i) == 1 {
			continue
		}
		if b == nil || p.sum != c.pieces[i-1].sum {
			if b, err = read(i); err != nil {
				return err
			}
		}
		if !p.fill(b) {
			return errors.New("checksum mismatch: it has other weights than the run")
		}
		c.keep(p, b)
		c.have.SetBit(&c.have, i, 1)
		c.done += p.size()
		c.Progress(c.done, c.total)
	}
	return nil
}

// MeasureSpeed returns the bytes per second with which the first peer sends the largest piece, for a comparison with
// an origin. The state must have a piece, and the peer all.
func (s *State) MeasureSpeed(ctx context.Context, cfg Config) (float64, error) {
	largest := slices.MaxFunc(s.pieces, func(a, b piece) int { return cmp.Compare(a.size(), b.size()) })
	i := slices.IndexFunc(s.pieces, func(p piece) bool { return p.sum == largest.sum })
	began := time.Now()
	_, err := cfg.Get(ctx, cfg.Peers()[0], s.pieceName(), int64(i))
	return float64(largest.size()) / time.Since(began).Seconds(), err
}
