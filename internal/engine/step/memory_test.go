package step

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/shard"
)

// engineBytes returns the memory that an engine holds.
func engineBytes(e *Engine) int64 {
	n := int64(8*len(e.grad.Memory()) + 4*len(e.mean))
	for _, w := range e.workers {
		if w.ws == nil {
			continue
		}
		n += int64(w.ws.Bytes()) + int64(4*len(w.grads)) + w.current.bytes() + w.prefetch.buffer.bytes()
		if v := w.virtual; v != nil {
			n += int64(4 * (len(v.result) + len(v.gradient) + len(v.second)))
			n += e.task.virtualRowBytes() // they grow on demand
		}
	}
	return n
}

func TestMemoryOfATrainedTask(t *testing.T) {
	task := simTask(t)
	f := solo(t, task, 3)
	must(f.fit(t.Context(), nil))(t)
	m := task.Memory()
	if got, want := engineBytes(f.pool.engine), m.Sum+3*m.Worker; got != want {
		t.Errorf("the engine holds %d bytes, want %d", got, want)
	}
	held := func(s *State) (n int64) {
		for _, v := range append(s.slots[:len(s.slots):len(s.slots)], s.params, s.best) {
			n += int64(4 * len(v))
		}
		return n
	}
	if got := held(f.state); got != m.State {
		t.Errorf("the state holds %d bytes, want %d", got, m.State)
	}
	if got := int64(4 * len(task.start.params)); got != m.Start {
		t.Errorf("the start holds %d bytes, want %d", got, m.Start)
	}
	if got := m.Total(2) - m.Total(1); got != m.Worker {
		t.Errorf("a second thread takes %d bytes, want %d", got, m.Worker)
	}
}

func TestMemoryOfEngines(t *testing.T) {
	for _, f := range testJobs() {
		task := testTask(t, f)
		p := NewPool(NewEngine(task, 2))
		p.Close()
		need := task.Memory()
		workers := need.Total(2) - need.Total(0)
		if task.Exchanges() == 0 && workers != 2*need.Worker {
			t.Errorf("%s: two threads take %d bytes, and a worker %d", f.Name, workers, need.Worker)
		}
		hasSums := task.Job.Sync != nil
		if got, want := engineBytes(p.engine), need.Sum+workers; got != want && !hasSums {
			t.Errorf("%s: the engine holds %d bytes, Memory returns %d", f.Name, got, want)
		}
		p.engine.Sums()
		if got, want := engineBytes(p.engine), need.Sum+need.Mean+workers; got != want {
			t.Errorf("%s: with Sums the engine holds %d bytes, Memory returns %d", f.Name, got, want)
		}
	}
}

// The networks of bench/training, and a transformer.
const (
	bigMLP = `data: {synthetic: {samples: 130, test_samples: 1, features: 784, classes: 10}}
model: [{dense: {units: 1024, activation: relu}}, {dense: {units: 1024, activation: relu}}, {dense: {units: 10, activation: softmax}}]
batch: {global: 128, microbatch: 64}
`
	bigCNN = `data: {synthetic: {samples: 40, test_samples: 1, features: 784, classes: 10}}
model:
  - reshape: {target_shape: [28, 28, 1]}
  - conv2d: {filters: 32, kernel_size: 3, activation: relu}
  - conv2d: {filters: 64, kernel_size: 3, activation: relu}
  - max_pooling2d
  - batch_normalization
  - flatten
  - dropout: {rate: 0.25}
  - dense: {units: 128, activation: relu}
  - dense: {units: 10, activation: softmax}
batch: {global: 32, microbatch: 32}
`
	bigTransformer = `data: {synthetic: {samples: 30, test_samples: 1, features: 64, classes: 2, vocabulary: 65}}
model:
  - token_and_position_embedding: {vocabulary_size: 65, sequence_length: 64, embedding_dim: 128}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - global_average_pooling1d
  - dense: {units: 2, activation: softmax}
batch: {global: 12, microbatch: 12}
`
	bigLSTM = `data: {synthetic: {samples: 20, test_samples: 1, features: 200, classes: 2, vocabulary: 10000}}
model:
  - embedding: {input_dim: 10000, output_dim: 128, mask_zero: true}
  - lstm: {units: 128, dropout: 0.2, recurrent_dropout: 0.1}
  - dense: {units: 2, activation: softmax}
batch: {global: 16, microbatch: 16}
`
)

// The process allocates what Memory returns, buffers of the kernels included, within 10 %.
func TestMemoryIsWhatTheProcessAllocates(t *testing.T) {
	if testing.Short() {
		t.Skip("an emulator takes a minute")
	}
	for name, text := range map[string]string{"mlp": bigMLP, "cnn": bigCNN, "lstm": bigLSTM, "transformer": bigTransformer} {
		task := testTask(t, testjobs.File{Name: name, Text: []byte(text + "loss: sparse_categorical_crossentropy\n")})
		s := task.Start()
		a := NextAttempt(task, s)
		before := heap()
		e := NewEngine(task, 1)
		must(e.Compute(context.Background(), a, shard.Range{Hi: Microbatches(task, a)}, s.params, nil))(t)
		got := float64(heap() - before)
		runtime.KeepAlive([]any{e, s})
		need := task.Memory()
		want := float64(need.Sum + need.Worker)
		t.Logf("%s: %d parameters: Memory returns %.2f MB, allocated are %.2f MB (%+.1f %%)", name, task.Model.NumParams(), want/1e6, got/1e6, 100*(got/want-1))
		if math.Abs(got-want) > 0.1*want {
			t.Errorf("%s: %.0f bytes are allocated, Memory returns %.0f", name, got, want)
		}
	}
}

// heap returns the number of reachable bytes.
func heap() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestAnEngineGivesUpWorkersBeforeItRecomputesAndKeepsItsBits(t *testing.T) {
	text := strings.Replace(bigTransformer, "global: 12, microbatch: 12", "global: 24, microbatch: 6", 1)
	task := testTask(t, testjobs.File{Name: "transformer", Text: []byte(text + "loss: sparse_categorical_crossentropy\n")})
	m, s := task.Memory(), task.Start()
	attempt, beside := NextAttempt(task, s), programBytes+m.Copy+m.Sum+m.Mean
	if a := task.trainer.allot(task, 8, 1, func() int64 { return beside + 8*m.Worker }); a.workers != 4 || a.note != "" {
		t.Errorf("for the 4 microbatches that Resident counts: %+v", a)
	}
	var want []float64
	for _, c := range []struct {
		room    int64
		workers int
		note    string
	}{
		{4 * m.Worker, 4, ""},
		{3*m.Worker - 1, 2, "computing 2 at a time on 4 threads"},
		{m.Worker - 1, 1, "computing one at a time, and recomputing the activations that don't fit"},
		{task.leastWorkerBytes(), 1, "computing one at a time, and recomputing the activations that don't fit"},
	} {
		p := NewPool(newEngine(task, 4, task.trainer.allot(task, 4, 1, func() int64 { return beside + c.room })))
		got := must(p.computeAndWait(t.Context(), attempt, shard.Range{Hi: 4}, s.params))(t).Grad.Memory()
		p.Close()
		if want == nil {
			want = got
		}
		_, note, _ := strings.Cut(p.engine.MemoryNote(), ": ")
		if used := engineBytes(p.engine) - m.Sum; len(p.engine.workers) != c.workers || used > c.room || note != c.note || !slices.Equal(got, want) {
			t.Errorf("%d bytes: %d workers use %d, with the note %q; same sum: %t", c.room, len(p.engine.workers), used, note, slices.Equal(got, want))
		}
	}
}

func TestOneLongChatDoesNotMultiplyTheMemoryOfAMicrobatch(t *testing.T) {
	t.Parallel()
	lines := fmt.Sprintf(`{"prompt": %q, "completion": "a"}`+"\n", strings.Repeat("a", 230))
	for i := range 31 {
		lines += fmt.Sprintf(`{"prompt": "%c%c", "completion": "a"}`+"\n", 'a'+i%8, 'a'+i/8)
	}
	task := taskOfChats(t, lines, 256, "batch: {global: 8, microbatch: 8}")
	least, bound := task.workspaceBytes(fusion{})
	task.surveyed = task.surveyLengths()
	_, planned := task.workspaceBytes(fusion{})
	allotted := task.trainer.allot(task, 1024, 1, func() int64 { return 1 << 40 }).workspace
	if 3*task.plannedLength() > task.longest() || planned >= bound || planned < least || int64(allotted) != planned {
		t.Errorf("length %d of %d: %d bytes are planned, between %d and %d, and %d allotted", task.surveyed.longest, task.longest(), planned, least, bound, allotted)
	}
}
