package sim

import (
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// epochReader is the program that takes the state of each epoch: see Options.EpochReader.
type epochReader struct {
	last   int  // the latest epoch that it has taken
	paused bool // it takes no new epoch
}

// epochOfferer returns replica.HostConfig.OfferEpoch.
func (p *process) epochOfferer() replica.EpochOfferer {
	c := p.c
	if c.opt.EpochReader == 0 {
		return nil
	}
	return func(s *checkpoint.Snapshot, written, taken func()) func() {
		canceled := false
		var take func()
		take = func() {
			switch {
			case canceled:
			case c.reader.paused && s.Epoch > c.reader.last:
				p.after(time.Second, take)
			default:
				p.logf("has handed over the state of epoch %d", s.Epoch)
				c.reader.last = max(c.reader.last, s.Epoch)
				taken()
			}
		}
		p.after(c.between(0, c.opt.EpochReader), func() {
			if c.checks.flipped == nil { // the snapshot must stay as it is, even after cancel
				c.checks.compare(p, s.Transition, checkpoint.Digest(s), "has offered")
			}
			written()
			p.after(c.between(0, c.opt.EpochReader), take)
		})
		return func() { canceled = true }
	}
}

// epochsWereRead checks that a process is not past the end of an epoch whose state the reader lacks.
func (k *checks) epochsWereRead(p *process) {
	if k.c.opt.EpochReader == 0 {
		return
	}
	for _, e := range p.state().History {
		if e.Epoch > k.c.reader.last && e.Step < p.state().Step && !e.WithinRound {
			k.fail("epochs", "%s is at step %d, but the reader lacks epoch %d", p.name(), p.state().Step, e.Epoch)
		}
	}
}
