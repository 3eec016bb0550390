package step

import (
	"context"
	"errors"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/traced"
)

// programPasses runs the stages of a traced.Step for each microbatch.
type programPasses struct {
	onThreads
	program  *traced.Program
	byWorker []programPass // by worker.index

	mu      sync.Mutex
	runners map[kernel.Team]*traced.Runner // the memory in which each thread runs functions
}

// programPass is the memory of one worker.
type programPass struct {
	traced.Pass
	trailer  []byte // of the last pass
	trailers []byte // of the attempt so far: see appendTrailer
}

func (p *programTrainer) newPasses(workers int) passes {
	return &programPasses{
		program: p.Program, byWorker: make([]programPass, workers), runners: map[kernel.Team]*traced.Runner{},
	}
}

func (p *programPasses) begin(a *Attempt) {
	a.program.startShared()
	for i := range p.byWorker {
		p.byWorker[i].trailers = p.byWorker[i].trailers[:0]
	}
}

// runner returns that of the thread on which a worker is running now.
func (p *programPasses) runner(w *worker) *traced.Runner {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.runners[w.team] == nil {
		p.runners[w.team] = &traced.Runner{Team: w.team}
	}
	r := p.runners[w.team]
	r.Stop = w.isCancelled
	return r
}

// stepOf returns the step of the microbatch that a worker has loaded. A spot check in another attempt than an update
// has one of the first update, and only a pooled one may be short.
func (p *programPasses) stepOf(w *worker) *traced.Step {
	t, a, mb := w.task, w.attempt, w.current.loaded
	if mb.kind == a.Kind {
		return a.program.steps[mb.index]
	}
	return p.program.Step(p.program.Main.Kind, t.Plan.Count(t.scheme.inPlan(mb).step))
}

// run ignores the parameters, since the attempt has the whole state.
func (p *programPasses) run(w *worker, _ []float32, _ bool, ready func(lo int, g []float32)) error {
	a, mb, pass := w.attempt, w.current.loaded, &p.byWorker[w.index]
	step := p.stepOf(w)
	shared := a.program.shared[step]
	if w.checking { // it repeats the shared values too, which in a dispute are those of another attempt
		shared = step.NewShared(a.program.start)
	}
	if w.grads == nil && mb.kind == Update {
		w.grads = pages.Float32s(w.task.GradientLen())
	}
	record := a.recordFor(w.checking)
	w.lockstep.begin(record, step.Exchanges)
	received := record.received
	pass.Begin(step, mb.index, w.grads)
	loadPass(&pass.Pass, w)
	for stage := 0; ; stage++ {
		r := p.runner(w)
		err := shared.Prepare(r, stage, received)
		if err == nil {
			err = pass.Compute(r, shared, stage, ready)
		}
		if err != nil {
			return programError(w.ctx, err)
		}
		if stage == len(step.Exchanges) {
			break
		}
		values, gathered := pass.Part(stage)
		w.exchangeAndGather(values, gathered)
		if w.ctx.Err() != nil {
			return context.Cause(w.ctx)
		}
		if record == nil {
			received = alone(step, mb.index, values, gathered)
		}
	}
	pass.trailer = pass.AppendTrailer(pass.trailer[:0])
	pass.HandOver(ready)
	return nil
}

// loadPass gives a pass the microbatch that a worker has loaded.
func loadPass(pass *traced.Pass, w *worker) {
	if fed := w.current.loaded.fed; fed != nil && fed.batch.Tensors != nil {
		pass.LoadReading(fed.batch.CopyValues)
	} else {
		pass.LoadSamples(w.current.batch.X)
	}
}

func (p *programPasses) addResults(w *worker) {
	pass := &p.byWorker[w.index]
	pass.trailers = appendTrailer(pass.trailers, w.current.loaded.index, pass.trailer)
}

func (p *programPasses) hashResults(w *worker, h *sampleHash) {
	h.sum = kernel.CRC32C(h.sum, p.byWorker[w.index].trailer)
}

func (p *programPasses) collect(
	ctx context.Context, w *worker, a *Attempt, c Contribution,
) (_ Contribution, err error) {
	if !a.program.hasSamples() {
		return c, nil
	}
	w.ctx, c.trailers = ctx, p.allTrailers()
	if c.carried, err = a.program.shared[a.program.step].Carried(p.runner(w), a.exchanged.received); err != nil {
		return c, programError(ctx, err)
	}
	return c, nil
}

func (p *programPasses) allTrailers() (trailers []byte) {
	for i := range p.byWorker {
		trailers = append(trailers, p.byWorker[i].trailers...)
	}
	return trailers
}

func (p *programPasses) release() (bytes int) {
	for i := range p.byWorker {
		bytes += p.byWorker[i].Bytes()
		p.byWorker[i].Pass = traced.Pass{}
	}
	clear(p.runners)
	return bytes
}

// alone returns the result of an exchange in which only one microbatch takes part.
func alone(step *traced.Step, microbatch int, values []float64, gathered []byte) traced.Received {
	parts := make([][]byte, step.Microbatches())
	parts[microbatch] = gathered
	return func(int) ([]float64, [][]byte) { return values, parts }
}

// programError returns the error with which a computation ends, given that of a function of the program.
func programError(ctx context.Context, err error) error {
	if errors.Is(err, traced.ErrStopped) {
		return context.Cause(ctx)
	}
	return task.InvalidSample(err)
}
