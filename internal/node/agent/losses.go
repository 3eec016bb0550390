package agent

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// losses serves the per-step losses in this node's journal to other nodes, and backfills the missing ones from theirs.
type losses struct {
	journal *journal.Writer
	through uint64 // the last step that this node has completed; only the loop uses it

	reading sync.Mutex // held while the journal is read, which can be slow: never by the loop
	known   *journal.Losses

	mu      sync.Mutex
	missing uint64        // losses may be missing up to this step; 0 if none are
	wake    notify.Signal // missing has changed

	copying chan struct{} // holds a token during a backfill
}

const (
	pastLosses    = "losses"       // name of the payload in Past: the fields of a journal.Loss for each step
	lossBytes     = 16             // per step
	lossesPerLine = 1000           // maximum in one journal record
	allSteps      = math.MaxUint64 // however many steps the other nodes have completed
)

func newLosses(path string, j *journal.Writer) *losses {
	return &losses{journal: j, known: journal.NewLosses(path), wake: notify.NewSignal(), copying: make(chan struct{}, 1)}
}

// committed records an update from one step to another. If it does not follow the previous one, this node has missed steps.
func (l *losses) committed(from, to uint64) {
	if from != l.through {
		l.miss(from)
	}
	l.through = to
}

// miss schedules a backfill up to a step.
func (l *losses) miss(upTo uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missing = max(l.missing, upTo)
	l.wake.Send()
}

// read flushes the journal and calls f with all losses in it.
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

// encode is a Teller: it returns the losses from a step up to the next gap.
func (l *losses) encode(ctx context.Context, from int64) (blob []byte, err error) {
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

// write appends the encoded losses of another node to the journal. from is the step of the first one.
func (l *losses) write(node string, from uint64, blob []byte) {
	for line := range slices.Chunk(blob, lossesPerLine*lossBytes) {
		r := journal.Record{T: "missed", Time: time.Now(), Node: node, Step: from}
		for b := range slices.Chunk(line, lossBytes) {
			r.Times = append(r.Times, int64(binary.LittleEndian.Uint64(b)))
			r.Losses = append(r.Losses, report.Number(math.Float64frombits(binary.LittleEndian.Uint64(b[8:]))))
		}
		l.journal.Write(r)
		from += lossesPerLine
	}
}

// nextGap returns the first range of steps (lo, hi] within (after, upTo] whose losses are missing. It is empty if there is none.
func (l *losses) nextGap(ctx context.Context, after, upTo uint64) (lo, hi uint64, err error) {
	err = l.read(ctx, func(k *journal.Losses) {
		known := min(uint64(len(k.All)), upTo)
		for lo = after; lo < known && k.All[lo].At != 0; {
			lo++
		}
		for hi = lo; hi < known && k.All[hi].At == 0; {
			hi++
		}
		if hi >= known {
			hi = upTo
		}
	})
	return lo, hi, err
}

// keepBackfilling runs the scheduled backfills until ctx ends.
func (a *agent) keepBackfilling(ctx context.Context) {
	for notify.Wait(ctx, a.losses.wake, 0) {
		a.backfill(ctx)
	}
}

// backfillTimeout limits each wait for the history of other nodes at the end of a run.
const backfillTimeout = 3 * time.Second

// finalBackfill runs at the end of the run, for a node that joined shortly before.
func (a *agent) finalBackfill(last uint64) {
	if a.cfg.AllLosses {
		a.losses.committed(last, last)
		ctx, cancel := context.WithTimeout(a.ctx, backfillTimeout)
		defer cancel()
		a.backfill(ctx)
	}
}

// backfill copies the missing losses from other nodes into the journal. If some remain missing, the journal records that too.
func (a *agent) backfill(ctx context.Context) {
	l := a.losses
	select {
	case l.copying <- struct{}{}:
		defer func() { <-l.copying }()
	case <-ctx.Done():
		return
	}
	l.mu.Lock()
	upTo, incomplete := l.missing, false
	l.missing = 0
	l.mu.Unlock()
	for done := uint64(0); done < upTo; {
		lo, hi, err := l.nextGap(ctx, done, upTo)
		if err != nil {
			a.log.Warn("the journal may be missing the losses of steps before this node joined", "error", err)
			return
		}
		if lo == hi {
			break
		}
		var n uint64
		a.cfg.Past.Ask(ctx, pastLosses, int64(lo+1), func(node string, answer []byte) bool {
			n = min(uint64(len(answer)/lossBytes), hi-lo)
			l.write(node, lo+1, answer[:n*lossBytes])
			return n > 0
		})
		done = lo + n
		if n == 0 {
			done, incomplete = hi, true
		}
	}
	if incomplete && upTo != allSteps {
		l.journal.Write(journal.Record{T: "missed", Time: time.Now(), Step: upTo})
	}
}
