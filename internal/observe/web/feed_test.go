package web

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// play is a Source with a run that advances by a random amount at each read.
type play struct {
	mu    sync.Mutex
	rand  *rand.Rand
	now   observe.Update
	reads int
	still bool // the run stands still
}

func newPlay(seed uint64) *play {
	return &play{rand: rand.New(rand.NewPCG(seed, 0)), now: observe.Update{Runs: []observe.Run{{ID: "a", Name: "first"}}, Pages: []string{"http://127.0.0.1:1"}}}
}

func (p *play) Read(context.Context) observe.Update {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reads++
	if p.still {
		return p.now
	}
	r := p.now.Runs[0]
	step := uint64(0)
	if r.Progress != nil {
		step = r.Progress.Step
	}
	steps := observe.Steps{}
	if r.Steps != nil {
		steps = *r.Steps
	}
	for range p.rand.IntN(4) {
		step++
		steps.Step = append(steps.Step[:len(steps.Step):len(steps.Step)], step)
		steps.At = append(steps.At[:len(steps.At):len(steps.At)], float64(step))
		steps.Loss = append(steps.Loss[:len(steps.Loss):len(steps.Loss)], train.Number(1/float64(step)))
		steps.Rate = append(steps.Rate[:len(steps.Rate):len(steps.Rate)], 10)
		steps.World = append(steps.World[:len(steps.World):len(steps.World)], 3)
	}
	if len(steps.Step) > 0 {
		r.Steps = &steps
	}
	if p.rand.IntN(3) == 0 {
		n := len(r.Epochs) + 1
		r.Epochs = append(slices.Clip(r.Epochs), observe.Epoch{Number: n, Step: step, At: float64(n), Values: map[string]train.Number{"loss": 1}})
		r.Samples = &observe.Predictions{Epoch: n, Samples: []observe.Prediction{{Label: fmt.Sprint(n)}}}
	}
	if p.rand.IntN(3) == 0 {
		event := observe.Event{ID: fmt.Sprint(len(r.Events)), At: float64(step), Kind: "lost"}
		r.Events = slices.Insert(slices.Clone(r.Events), p.rand.IntN(len(r.Events)+1), event)
	}
	r.State, r.Waiting = "training", ""
	if p.rand.IntN(2) == 0 {
		r.State, r.Waiting = "waiting", "another node"
	}
	r.Progress = &observe.Progress{Step: step}
	r.Nodes = []observe.Node{{Name: "x", Speed: float64(p.rand.IntN(3))}}
	p.now.Runs = []observe.Run{r}
	return p.now
}

func (p *play) Knows(page string) bool { return page == "http://127.0.0.1:1" }

func (p *play) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reads
}

// view is what a reader of the stream knows: fields of runs by name, as docs and observe.Run say how to merge them.
type view map[string]map[string]any

// merge adds a line.
func (v view) merge(t *testing.T, b []byte) {
	t.Helper()
	var l struct{ Runs []map[string]any }
	if err := json.Unmarshal(b, &l); err != nil {
		t.Fatalf("%v in %s", err, b)
	}
	for _, r := range l.Runs {
		run := v[r["id"].(string)]
		if run == nil {
			run = map[string]any{}
			v[r["id"].(string)] = run
		}
		for name, value := range r {
			run[name] = mergeField(name, run[name], value)
		}
	}
}

// mergeField returns the new value of a field. Lists that grow are maps by what tells their elements apart.
func mergeField(name string, old, value any) any {
	key := map[string]string{"epochs": "epoch", "events": "id"}[name]
	all := map[string]any{}
	if old, ok := old.(map[string]any); ok {
		all = maps.Clone(old)
	}
	switch {
	case name == "predictions":
		all[fmt.Sprint(value.(map[string]any)["epoch"])] = value
	case name == "steps":
		columns := value.(map[string]any)
		for i, step := range columns["step"].([]any) {
			all[fmt.Sprint(step)] = []any{columns["at"].([]any)[i], columns["loss"].([]any)[i]}
		}
	case key != "":
		for _, e := range value.([]any) {
			all[fmt.Sprint(e.(map[string]any)[key])] = e
		}
	default:
		return value
	}
	return all
}

// watch returns a feed in a bubble of synctest, which ends with the test.
func watch(t *testing.T, s Source) *feed {
	f := newFeed(s, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); f.run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return f
}

func TestChangesMakeTheSameAsOneFreshLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := uint64(time.Now().UnixNano())
		t.Log("seed", seed)
		p := newPlay(seed)
		f := watch(t, p)
		early, known := f.open(), view{}
		defer early.close()
		for range 100 {
			b, err := early.next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			known.merge(t, b)
		}
		late, fresh := f.open(), view{}
		defer late.close()
		b, err := late.next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		fresh.merge(t, b)
		for _, r := range []view{known, fresh} { // a new reader gets those of the newest epoch only
			delete(r["a"], "predictions")
		}
		if diff := cmp.Diff(fresh, known); diff != "" {
			t.Errorf("the reader of all changes differs from a new one (-new +old):\n%s", diff)
		}
	})
}

func TestNothingIsReadWhileNobodyWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlay(1)
		f := watch(t, p)
		time.Sleep(time.Hour)
		if n := p.count(); n != 0 {
			t.Errorf("the source was read %d times", n)
		}
		r := f.open()
		for range 3 {
			if _, err := r.next(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		r.close()
		time.Sleep(time.Second)
		before := p.count()
		time.Sleep(time.Hour)
		if n := p.count() - before; n != 0 {
			t.Errorf("the source was read %d times after the last reader had gone", n)
		}
		again := f.open()
		defer again.close()
		b, err := again.next(t.Context())
		if err != nil || !strings.Contains(string(b), `"name":"first"`) {
			t.Errorf("the first line after a pause is %s, %v", b, err)
		}
	})
}

func TestALineComesAlsoWhenNothingHappens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlay(1)
		p.still = true
		r := watch(t, p).open()
		defer r.close()
		for i := range 4 {
			started := time.Now()
			b, err := r.next(t.Context())
			if err != nil || i > 0 && string(b) != "{}\n" {
				t.Fatalf("line %d: %s, %v", i, b, err)
			}
			if took := time.Since(started); took > heartbeat+interval {
				t.Errorf("line %d came after %v", i, took)
			}
		}
	})
}

func TestAllReadersGetTheSameBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := watch(t, newPlay(1))
		a, b := f.open(), f.open()
		defer a.close()
		defer b.close()
		for range 5 {
			x, err1 := a.next(t.Context())
			y, err2 := b.next(t.Context())
			if err1 != nil || err2 != nil || &x[0] != &y[0] {
				t.Fatalf("a line was encoded twice, or failed: %v, %v", err1, err2)
			}
		}
	})
}

func TestAReaderThatIsLateGetsEverythingAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := watch(t, newPlay(1))
		slow, fast := f.open(), f.open()
		defer slow.close()
		defer fast.close()
		first, err := slow.next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for range 10 * keptLines {
			if _, err := fast.next(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		f.mu.Lock()
		if len(f.lines) > keptLines {
			t.Errorf("%d lines are kept", len(f.lines))
		}
		f.mu.Unlock()
		next, err := slow.next(t.Context())
		if err != nil || !bytes.Contains(next, []byte(`"name":"first"`)) || reflect.DeepEqual(first, next) {
			t.Errorf("after a long time a reader gets %s, %v", next, err)
		}
	})
}

func TestTheLastChangesComeBeforeTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlay(1)
		f := newFeed(p, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		go f.run(ctx)
		r := f.open()
		defer r.close()
		known := view{}
		b, err := r.next(t.Context())
		cancel()
		for ; err == nil; b, err = r.next(t.Context()) {
			known.merge(t, b)
		}
		if err != io.EOF {
			t.Fatal(err)
		}
		want, _ := json.Marshal(p.now.Runs[0].Progress.Step)
		if got := fmt.Sprint(known["a"]["progress"].(map[string]any)["step"]); got != string(want) {
			t.Errorf("the last step is %s, want %s", got, want)
		}
	})
}
