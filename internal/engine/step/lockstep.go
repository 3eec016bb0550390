package step

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/shard"
)

// With exchanges, no microbatch can end before all have begun. So the engine has a worker for each microbatch, and each
// pass is a coroutine that pauses at every exchange. The threads resume all passes in turn, and so one thread suffices:
//
//	thread 0   ├ pass 0 ┤├ pass 1 ┤   exchange   ├ pass 1 ┤├ pass 0 ┤   exchange   ...
//	thread 1   ├ pass 2 ┤├ pass 3 ┤              ├ pass 3 ┤├ pass 2 ┤
//
// If the exchange involves other ranks, the computation returns, and no thread waits for the network. The caller
// computes the same attempt again when it has their parts, and the passes continue.
//
// Go resumes a coroutine only on a goroutine that is locked to its thread as the creator was. So none of the goroutines
// that run this code may be locked.

// lockstepPass is the state of a worker's pass in a task with exchanges.
type lockstepPass struct {
	record   *exchangeRecord // where the pass finds its sums; if nil, its microbatch is a batch of its own
	sizes    []exchangeSize  // of its exchanges
	done     int             // exchanges so far
	checksum uint32          // of its parts so far
	part     []float64       // that it has paused with
	encoded  []byte          // as it is sent

	resume func() (struct{}, bool) // runs the coroutine; nil if there is none
	stop   func()
	pause  func(struct{}) bool
	err    error       // with which the pass has ended
	taken  atomic.Bool // a thread has resumed it since the last exchange
}

// begin is called before each pass.
func (p *lockstepPass) begin(record *exchangeRecord, sizes []exchangeSize) {
	p.record, p.sizes, p.done, p.checksum, p.err = record, sizes, 0, 0, nil
}

// exchange implements nn.Workspace.Exchange.
func (w *worker) exchange(part []float64) { w.exchangeAndGather(part, nil) }

// exchangeAndGather is like exchange, and also sends some bytes to the record of each rank.
func (w *worker) exchangeAndGather(part []float64, gathered []byte) {
	w.offer(part, gathered)
	p, index := &w.lockstep, w.lockstep.done-1
	if p.record == nil || index == len(p.record.sums) && !p.pause(struct{}{}) {
		return
	}
	copy(p.part, p.record.sums[index])
}

// offer records what the worker's pass sends in its next exchange.
func (w *worker) offer(part []float64, gathered []byte) {
	p := &w.lockstep
	if p.done == len(p.sizes) || p.sizes[p.done] != (exchangeSize{Values: len(part), GatheredBytes: len(gathered)}) {
		panic(fmt.Sprintf("step: the model has not planned exchange %d, of %d values", p.done, len(part)))
	}
	if w.current.isEmpty { // its sample does not count, so it adds nothing, and ignores the sum
		part = make([]float64, len(part))
	}
	w.injectPartFault(part)
	unifyNaNs(part)
	p.encoded = append(appendPart(p.encoded[:0], part), gathered...)
	p.checksum = kernel.CRC32C(p.checksum, p.encoded)
	p.part = part
	p.done++
}

// startPass creates the coroutine that computes a unit of an attempt. then is as in computeUnit.
func (w *worker) startPass(a *Attempt, unit int, params []float32, then microbatch) {
	p := &w.lockstep
	p.err = nil
	p.resume, p.stop = iter.Pull(func(pause func(struct{}) bool) {
		p.pause = pause
		p.err = w.computeUnit(a, unit, params, then)
	})
}

// resumePass runs the worker's pass up to its next exchange, or to its end.
func (w *worker) resumePass(ctx context.Context) {
	w.ctx = ctx
	if _, hasPaused := w.lockstep.resume(); !hasPaused {
		w.lockstep.resume = nil
	}
}

// A resumeAll continues the passes of some workers, and returns when all have paused or ended.
type resumeAll func(ctx context.Context, workers []*worker)

// resumeInOrder is a resumeAll on the caller's goroutine.
func resumeInOrder(ctx context.Context, workers []*worker) {
	for _, w := range workers {
		w.resumePass(ctx)
	}
}

// resumeOnThreads is a resumeAll on the threads of the pool. Each thread begins with its own range of workers, whose
// activations are in its caches, and then helps with the others. It reverses its direction after each exchange, since
// the pass that it has run last has most of them there.
func (p *Pool) resumeOnThreads(ctx context.Context, workers []*worker) {
	n := len(workers)
	threads, isReversed := min(len(p.reserved), n), workers[0].lockstep.done%2 == 1
	for _, w := range workers {
		w.lockstep.taken.Store(false)
	}
	p.team.Tasks(threads, func(thread int) {
		next, direction := thread*n/threads, 1
		if isReversed {
			next, direction = (thread+1)*n/threads-1, n-1
		}
		for range n {
			if w := workers[next]; !w.lockstep.taken.Swap(true) {
				w.setSubmitter(p.team.Submitter(thread))
				w.resumePass(ctx)
			}
			next = (next + direction) % n
		}
	})
}

// startPasses creates the coroutines of the rank's share, unless they have paused.
func (e *Engine) startPasses(a *Attempt, params []float32) {
	for i := 0; i < e.share.Len() && e.paused == nil; i++ {
		e.workers[i].startPass(a, a.Unit(e.share.Lo+i), params, e.firstOfNextStep(a, i))
	}
}

// computeInLockstep computes the rank's share of an attempt with exchanges, from where it has paused. If it needs the
// parts of other ranks, it pauses again, and returns the message for them.
func (e *Engine) computeInLockstep(ctx context.Context, a *Attempt, resume resumeAll) (message []byte, err error) {
	workers, sizes := e.workers[:e.share.Len()], e.task.exchangesOf(a)
	for e.paused = a; ; {
		if len(workers) > 0 && a.exchanged.large == nil {
			resume(ctx, workers)
		}
		for _, w := range workers {
			if w.lockstep.err != nil {
				err := w.lockstep.err
				e.Abandon()
				return nil, err
			}
		}
		if len(a.exchanged.sums) == len(sizes) {
			e.paused = nil
			return nil, nil
		}
		message := exchangeMessage(a, workers)
		if a.InGroup {
			return message, nil
		}
		if s := a.exchanged.large; s != nil {
			splitTotals(0, len(s.terms), s.terms, nil, s.totals)
		}
		a.addExchange(sizes[len(a.exchanged.sums)], []shard.Range{e.share}, [][]byte{message})
	}
}

// exchangeMessage encodes the parts with which some workers have paused. In the second round of a large exchange, it
// adds them to this rank's terms instead.
func exchangeMessage(a *Attempt, workers []*worker) []byte {
	message := a.exchangeLabel()
	for _, w := range workers {
		if w.lockstep.done <= len(a.exchanged.sums) {
			panic("step: a pass has ended before the last exchange that its model has planned")
		}
		if r := a.exchanged; r.large != nil {
			r.sentSum += r.large.add(w.lockstep.part)
		} else {
			message = append(message, w.lockstep.encoded...)
		}
	}
	return message
}

// Abandon ends the passes that have paused at an exchange. No computation may be running. The next computation of
// another attempt does this itself, and so does Pool.Close.
func (e *Engine) Abandon() {
	if e.paused == nil {
		return
	}
	e.paused, e.ready = nil, nil // the attempt's all-reduce has ended
	cancelled, cancel := context.WithCancel(context.Background())
	cancel()
	var unlocked sync.WaitGroup // the caller may be locked to its thread
	unlocked.Go(func() {
		for _, w := range e.workers {
			if p := &w.lockstep; p.resume != nil {
				w.ctx, p.resume = cancelled, nil
				p.stop()
			}
		}
	})
	unlocked.Wait()
}
