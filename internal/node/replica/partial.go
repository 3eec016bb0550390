package replica

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// partialGradient is the mean gradient of the running attempt, as far as it is complete. Learners may copy complete elements
// at once, so that only the header of the log entry is missing when the members commit the step.
//
// The attempt may still be retried or interrupted. So each piece names its attempt, and so does the log entry. A learner
// asks again for pieces of any other attempt.
type partialGradient struct {
	id      uint64    // of the attempt; 0 if learners get nothing of it
	mean    []float32 // where the all-reduce puts the mean gradient
	have    []span    // complete elements; the spans don't touch each other
	changes int       // how often the field have has grown; never reset
}

// attemptID identifies an attempt of a view among all attempts at the same state version.
func attemptID(v view.Name, a *step.Attempt) uint64 {
	b, err := json.Marshal(a)
	if err != nil {
		panic(fmt.Sprintf("replica: an attempt cannot be encoded: %v", err))
	}
	d := sha256.Sum256(append(v[:], b...))
	return binary.LittleEndian.Uint64(d[:]) | 1 // never 0
}

// begin starts with an attempt whose mean gradient will be in mean.
func (p *partialGradient) begin(id uint64, mean []float32) {
	p.id, p.mean, p.have = id, mean, p.have[:0]
}

func (p *partialGradient) end() { p.begin(0, nil) }

// add adds complete elements.
func (p *partialGradient) add(s span) {
	p.changes++
	for i := 0; i < len(p.have); {
		o := p.have[i]
		if o.hi < s.lo || s.hi < o.lo {
			i++
			continue
		}
		s = span{min(o.lo, s.lo), max(o.hi, s.hi)}
		p.have[i] = p.have[len(p.have)-1]
		p.have = p.have[:len(p.have)-1]
	}
	p.have = append(p.have, s)
}

// read puts the requested elements into a piece if they are complete.
func (p *partialGradient) read(piece *wire.Piece, r wire.FollowRequest) bool {
	if p.id == 0 || r.State || r.Lo == r.Hi {
		return false
	}
	for _, s := range p.have {
		if uint64(s.lo) <= r.Lo && r.Hi <= uint64(s.hi) {
			piece.Elements, piece.Attempt = uint64(len(p.mean)), p.id
			piece.Bytes, piece.Packed = catchup.AppendElements(nil, p.mean[r.Lo:r.Hi], r.Packed)
			return true
		}
	}
	return false
}

// Final reports elements of the mean gradient that are complete before the all-reduce is.
func (n *Node) Final(v view.Name, seq uint64, spans []span) {
	if !n.gen.awaitsOp(v, seq) || n.donor.partial.id == 0 || n.over {
		return
	}
	for _, s := range spans {
		n.donor.partial.add(s)
	}
}

// ownChunk returns the elements of a gradient that learners request from this rank first, which spreads the load over the ranks.
func (n *Node) ownChunk() (lo, hi uint64) {
	if n.gen == nil {
		return 0, 0
	}
	l, h := allreduce.Chunk(step.SumLen(n.task), n.gen.view.World(), n.gen.rank)
	return uint64(l), uint64(h)
}
