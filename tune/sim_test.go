package tune

import (
	"container/heap"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// The simulator plays searches in virtual time: many workers that are killed, join late and lose messages, on a network that is
// cut in two for a while. Whatever happens, each worker ends with the list of trials that one worker alone finds.

const simSearch = `
data: {synthetic: {samples: 100, features: 4, classes: 2, seed: 1}}
model:
  - dense: {units: {min: 4, max: 64}, activation: relu}
  - dense: {units: 2, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {adam: {learning_rate: {min: 0.0001, max: 0.1, log: true}}}
validation: {split: 0.5}
epochs: 9
tune: {objective: val_accuracy, trials: %d, method: %s, stop: %s, lag: %d, seed: %d}
`

// simCurve is the training of a trial: a function of its values.
func simCurve(s *Search, v Values) (curve []float64) {
	x := 0.0
	for i, p := range s.Params {
		x += v[p.Name] / p.Max * float64(i+1)
	}
	for e := range s.Epochs {
		curve = append(curve, x*float64(e+1)/float64(s.Epochs)-x*x/4)
	}
	return curve
}

// simTrain returns the result of a trial at its end, or where the stopping rule has to be asked.
func simTrain(s *Search, known *Facts, w Work) Result {
	curve := simCurve(s, w.Values)
	if w.Trial%17 == 5 {
		return Failure(w.Trial, w.Values, "it fails")
	}
	if w.Trial%4 == 2 { // it diverges, possibly after others were compared with it
		curve = append(curve[:1+w.Trial%5], math.NaN())
	}
	for _, e := range s.Pauses(w.Trial) {
		if e >= len(curve) {
			break
		}
		paused := s.Outcome(w.Trial, w.Values, curve[:e], Paused, "")
		if r, ok := known.Get(w.Trial); ok && r.Epochs > e {
			continue // it has been asked
		}
		if d, _ := s.Keep(w.Trial, e, known.With(paused)); d != Go {
			return paused
		}
	}
	return s.Outcome(w.Trial, w.Values, curve, Finished, fmt.Sprint(curve))
}

// alone returns the list of trials of one worker without faults.
func alone(t *testing.T, s *Search) []Result {
	var f Facts
	for range 20 * s.Trials {
		w := s.Next(&f, nil)
		r := w.Result
		switch w.Verb {
		case Rest:
			return f.List()
		case Train:
			r = simTrain(s, &f, w)
		case Await, Join:
			t.Fatalf("a worker alone has nothing to do after %d trials", len(f.List()))
		}
		if _, err := f.Add(r); err != nil {
			t.Fatal(err)
		}
	}
	t.Fatal("a worker alone does not end")
	return nil
}

// simulation is a cluster of workers.
type simulation struct {
	search  *Search
	random  *rand.Rand
	now     time.Duration
	queue   simQueue
	workers []*simWorker
	calm    time.Duration // from when on there are no faults
	twice   int           // trials that two workers trained at the same time
	yielded int           // of these: one of the two gave up
}

// simWorker is a machine with its disk, and the process on it.
type simWorker struct {
	id      int
	life    int // number of the process; 0: none yet
	alive   bool
	side    int // of the cut network
	disk    []Result
	board   *Board
	run     *Run // trial that it trains
	started time.Duration
	runs    int // so far
	rests   bool
}

type simEvent struct {
	at time.Duration
	n  int
	do func()
}

type simQueue []simEvent

func (q simQueue) Len() int { return len(q) }
func (q simQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].n < q[j].n
}
func (q simQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *simQueue) Push(e any)   { *q = append(*q, e.(simEvent)) }
func (q *simQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

var simEvents int

func (s *simulation) after(d time.Duration, do func()) {
	simEvents++
	heap.Push(&s.queue, simEvent{s.now + d, simEvents, do})
}

func (s *simulation) upTo(d time.Duration) time.Duration {
	return time.Duration(s.random.Int64N(int64(d)))
}

// start begins a process on a machine: it reads the results on the disk.
func (s *simulation) start(w *simWorker) {
	w.life++
	w.alive, w.run, w.rests = true, nil, false
	w.board = NewBoard(fmt.Sprintf("%d#%d", w.id, w.life))
	for _, r := range w.disk {
		_, _ = w.board.Add(r)
	}
	s.during(w, 0, func() { s.tell(w, w.board.List()); s.work(w) })
	s.repeat(w)
}

// during calls do later, unless the process has ended by then.
func (s *simulation) during(w *simWorker, d time.Duration, do func()) {
	life := w.life
	s.after(d, func() {
		if w.alive && w.life == life {
			do()
		}
	})
}

// repeat sends a message from time to time.
func (s *simulation) repeat(w *simWorker) {
	s.during(w, 5*time.Second, func() { s.tell(w, nil); s.repeat(w) })
}

func (s *simulation) kill(w *simWorker) {
	w.alive = false
	name := w.board.self
	for _, other := range s.workers {
		if other != w && other.alive {
			s.during(other, 3*time.Second, func() { other.board.Gone(name); s.work(other) })
		}
	}
}

// work gives a free worker its next piece of work.
func (s *simulation) work(w *simWorker) {
	for w.run == nil {
		switch next := s.search.Next(&w.board.Facts, w.board.Others()); next.Verb {
		case Add:
			s.learn(w, next.Result)
		case Train:
			w.run, w.started = &Run{Trial: next.Trial, Values: next.Values, Nodes: 1, Width: 1}, s.now
			w.runs++
			number := w.runs
			for _, other := range s.workers {
				if other != w && other.alive && other.run != nil && other.run.Trial == next.Trial {
					s.twice++
				}
			}
			s.tell(w, nil)
			s.during(w, s.upTo(20*time.Second), func() {
				if w.run == nil || w.runs != number {
					return // it has yielded
				}
				w.run = nil
				s.learn(w, simTrain(s.search, &w.board.Facts, next))
				s.work(w)
			})
		default:
			w.rests = next.Verb == Rest
			return
		}
	}
}

func (s *simulation) learn(w *simWorker, r Result) {
	if news, _ := w.board.Add(r); news {
		w.disk = w.board.List()
		s.tell(w, []Result{r})
	}
}

// tell sends a message to all others: late, lost, or twice.
func (s *simulation) tell(w *simWorker, results []Result) {
	for _, other := range s.workers {
		if other != w {
			s.send(w, other, results)
		}
	}
}

func (s *simulation) send(w, to *simWorker, results []Result) {
	var runs []Run
	if w.run != nil {
		w.run.Age = s.now - w.started
		runs = []Run{*w.run}
	}
	m := w.board.Say(runs, results)
	copies := 1
	if s.now < s.calm {
		copies = []int{0, 1, 1, 1, 2}[s.random.IntN(5)]
	}
	for range copies {
		s.after(time.Millisecond+s.upTo(300*time.Millisecond), func() {
			if !to.alive || w.side != to.side && s.now < s.calm {
				return
			}
			news, behind, _ := to.board.Hear(m)
			if len(news) > 0 {
				to.disk = to.board.List()
			}
			if behind && w.alive {
				s.send(to, w, to.board.List())
			}
			if to.run != nil {
				if to.run.Age = s.now - to.started; to.board.Yields(*to.run) {
					to.run = nil
					s.yielded++
					s.tell(to, nil)
				}
			}
			s.work(to)
		})
	}
}

// play runs the search until all workers rest.
func (s *simulation) play(t *testing.T, workers int) {
	s.calm = 2*time.Minute + s.upTo(3*time.Minute)
	for i := range workers {
		w := &simWorker{id: i}
		s.workers = append(s.workers, w)
		late := time.Duration(0)
		if s.random.IntN(3) == 0 {
			late = s.upTo(s.calm)
		}
		s.after(late, func() { s.start(w) })
	}
	for range s.random.IntN(3 * workers) {
		w := s.workers[s.random.IntN(workers)]
		s.after(s.upTo(s.calm), func() {
			if w.alive {
				s.kill(w)
				s.after(s.upTo(20*time.Second), func() { s.start(w) })
			}
		})
	}
	s.after(s.upTo(s.calm), func() {
		for _, w := range s.workers {
			w.side = s.random.IntN(2)
		}
	})
	for len(s.queue) > 0 {
		e := heap.Pop(&s.queue).(simEvent)
		s.now = e.at
		e.do()
		if s.now > s.calm && !slices.ContainsFunc(s.workers, func(w *simWorker) bool { return !w.alive || !w.rests }) {
			return
		}
		if s.now > 24*time.Hour {
			for _, w := range s.workers {
				t.Logf("worker %d: alive %v, rests %v, %d results, trains %+v, others %+v", w.id, w.alive, w.rests, len(w.board.List()), w.run, w.board.Others())
			}
			t.Fatal("the search does not end")
		}
	}
}

func TestEveryNumberOfWorkersAndEveryFailureGivesTheSameTrials(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	twice, yielded := 0, 0
	for range longtest.Or(10, 100) {
		text := fmt.Sprintf(simSearch, 5+random.IntN(25), methodNames()[random.IntN(len(methodNames()))], stopNames()[random.IntN(len(stopNames()))],
			1+random.IntN(6), random.IntN(1000))
		search, err := Parse("search.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		want := alone(t, search)
		s := &simulation{search: search, random: random}
		s.play(t, 1+random.IntN(8))
		for _, w := range s.workers {
			if got := w.board.List(); Digest(got) != Digest(want) {
				t.Fatalf("%s\nworker %d has\n%+v\nalone:\n%+v", text, w.id, got, want)
			}
		}
		twice += s.twice
		yielded += s.yielded
	}
	t.Logf("%d trials were trained by two workers at the same time, of which one gave up %d times", twice, yielded)
}
