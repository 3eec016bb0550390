package agent

import (
	"context"
	"encoding/binary"
	"math"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train/report"
)

// losses gives other nodes the losses in this node's journal, and gets from them what is missing there.
type losses struct {
	journal *journal.Writer
	through uint64 // the last step that this node has completed; only the loop uses it

	reading sync.Mutex // held while the journal is read, which may take long: never by the loop
	known   *journal.Losses

	mu      sync.Mutex
	missing uint64        // losses may be missing up to this step; 0 if none are
	wake    chan struct{} // has a value when missing has changed

	copying chan struct{} // has a value while other nodes are asked
}

// allSteps stands for all steps that other nodes have done.
const allSteps = math.MaxUint64

// pastLosses is the name under which nodes ask for losses. An answer has the fields of a journal.Loss for each step.
const pastLosses = "losses"

const lossBytes = 16

func newLosses(path string, j *journal.Writer) *losses {
	return &losses{journal: j, known: journal.NewLosses(path), wake: make(chan struct{}, 1), copying: make(chan struct{}, 1)}
}

// committed takes note of an update from one step to another. If it does not follow the last one, this node was away.
func (l *losses) committed(from, to uint64) {
	if from != l.through {
		l.miss(from)
	}
	l.through = to
}

// miss reports that losses may be missing up to a step.
func (l *losses) miss(upTo uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missing = max(l.missing, upTo)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// read calls f with all that is in the journal.
func (l *losses) read(ctx context.Context, f func(*journal.Losses)) error {
	written := make(chan struct{})
	l.journal.Then(func() { close(written) })
	select {
	case <-written:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	l.reading.Lock()
	defer l.reading.Unlock()
	if err := l.known.Update(); err != nil {
		return err
	}
	f(l.known)
	return nil
}

// tell is a Teller: it returns the losses from a step on, as far as they are known without a gap.
func (l *losses) tell(ctx context.Context, from int64) (blob []byte, err error) {
	err = l.read(ctx, func(k *journal.Losses) {
		for _, s := range k.All[min(uint64(max(1, from))-1, uint64(len(k.All))):] {
			if s.At == 0 || len(blob) == MaxTold {
				break
			}
			blob = binary.LittleEndian.AppendUint64(blob, uint64(s.At))
			blob = binary.LittleEndian.AppendUint64(blob, math.Float64bits(s.Value))
		}
	})
	return blob, err
}

// decodeLosses reads what tell has written.
func decodeLosses(blob []byte) []journal.Loss {
	all := make([]journal.Loss, len(blob)/lossBytes)
	for i := range all {
		b := blob[i*lossBytes:]
		all[i] = journal.Loss{At: int64(binary.LittleEndian.Uint64(b)), Value: math.Float64frombits(binary.LittleEndian.Uint64(b[8:]))}
	}
	return all
}

// copyLosses gets missing losses from other nodes until ctx ends.
func (a *agent) copyLosses(ctx context.Context) {
	for {
		select {
		case <-a.losses.wake:
			a.copyMissingLosses(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// copyLastLosses does so at the end of the run, for a node that has joined shortly before.
func (a *agent) copyLastLosses(last uint64) {
	if !a.cfg.AllLosses {
		return
	}
	if last != a.losses.through {
		a.losses.miss(last)
	}
	ctx, cancel := context.WithTimeout(a.ctx, partSilence)
	defer cancel()
	a.copyMissingLosses(ctx)
}

// copyMissingLosses asks one node after another for the losses that the journal lacks, and writes them there.
func (a *agent) copyMissingLosses(ctx context.Context) {
	l := a.losses
	select {
	case l.copying <- struct{}{}:
		defer func() { <-l.copying }()
	case <-ctx.Done():
		return
	}
	l.mu.Lock()
	upTo := l.missing
	l.missing = 0
	l.mu.Unlock()
	if upTo == 0 {
		return
	}
	gaps, err := l.gaps(ctx, upTo)
	for _, g := range gaps {
		a.copyLossesOf(ctx, g)
	}
	if len(gaps) > 0 {
		gaps, err = l.gaps(ctx, upTo)
	}
	if err != nil {
		a.log.Warn("the journal may lack losses of steps before this node joined", "error", err)
	}
	if len(gaps) > 0 && upTo != allSteps {
		l.journal.Write(journal.Record{T: "missed", Time: time.Now(), Step: upTo})
	}
}

// gap is the steps from lo to hi, whose losses are missing.
type gap struct{ lo, hi uint64 }

// gaps returns what the journal lacks up to a step.
func (l *losses) gaps(ctx context.Context, upTo uint64) (all []gap, err error) {
	err = l.read(ctx, func(k *journal.Losses) {
		known := uint64(len(k.All))
		for i := uint64(1); i <= min(known, upTo); i++ {
			switch n := len(all); {
			case k.All[i-1].At != 0:
			case n > 0 && all[n-1].hi == i-1:
				all[n-1].hi = i
			default:
				all = append(all, gap{i, i})
			}
		}
		if known < upTo {
			all = append(all, gap{known + 1, upTo})
		}
	})
	return all, err
}

// copyLossesOf gets the losses of a gap, as far as other nodes have them.
func (a *agent) copyLossesOf(ctx context.Context, g gap) {
	for told := true; told && g.lo <= g.hi; {
		told = false
		a.cfg.Past.Ask(ctx, pastLosses, int64(g.lo), func(node string, answer []byte) bool {
			got := decodeLosses(answer)
			got = got[:min(uint64(len(got)), g.hi-g.lo+1)]
			a.losses.write(node, g.lo, got)
			g.lo += uint64(len(got))
			told = len(got) > 0
			return told
		})
	}
}

// lossesPerLine is the largest number of losses in a line of the journal.
const lossesPerLine = 1000

// write adds losses of another node to the journal. from is the step of the first.
func (l *losses) write(node string, from uint64, all []journal.Loss) {
	r := journal.Record{T: "missed", Time: time.Now(), Node: node}
	flush := func() {
		if len(r.Losses) > 0 {
			l.journal.Write(r)
		}
		r.Losses, r.Times = nil, nil
	}
	for i, s := range all {
		if s.At == 0 || len(r.Losses) == lossesPerLine {
			flush()
		}
		if s.At == 0 {
			continue
		}
		if len(r.Losses) == 0 {
			r.Step = from + uint64(i)
		}
		r.Losses, r.Times = append(r.Losses, report.Number(s.Value)), append(r.Times, s.At)
	}
	flush()
}
