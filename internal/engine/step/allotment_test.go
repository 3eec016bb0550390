package step

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/team"
)

// shortChats returns a task with LoRA and int8 whose steps have four microbatches, each one chat of 30 to 40 tokens.
func shortChats(t *testing.T) *Task {
	var lines string
	for i := range 32 {
		lines += fmt.Sprintf(`{"prompt": "%c%c%s", "completion": "ab"}`+"\n", 'a'+i%8, 'a'+i/8, strings.Repeat("c", 16+i%10))
	}
	block := "  - transformer_decoder: {intermediate_dim: 256, num_heads: 2, gated: true, activation: swish, normalize_first: true}\n"
	task := textTask(t, `
data: {chats: {path: %s, tokenizer: %s, sequence_length: 128}}
model:
  - embedding: {input_dim: 35, output_dim: 64}
`+strings.Repeat(block, 16)+`  - dense: {units: 35, activation: softmax}
loss: sparse_categorical_crossentropy
lora: {rank: 2}
precision: int8
validation: 0.25
batch: {global: 4, microbatch: 1}`, writeTemp(t, "chats.jsonl", lines), must(filepath.Abs("../../data/chat/testdata/model"))(t))
	task.surveyed = task.surveyLengths()
	return task
}

func TestShortChatsStayFusedInLittleMemory(t *testing.T) {
	t.Parallel()
	task := shortChats(t)
	m, cache := task.Memory(), int64(task.Trained.QuantizedBytes())
	usual, long := task.microbatchTokens()
	t.Logf("microbatches of %d to %d tokens; %+v takes %d bytes, the int8 weights %d", usual, long, task.fusion(), m.Worker, cache)
	for _, c := range []struct {
		name           string
		room           int64
		workers, fused int
		caches         bool
	}{
		{"ample", 2*m.Worker + 2*cache, 2, 4, true},
		{"no room for all int8 weights", 2*m.Worker + cache, 1, 4, true},
		{"half of a pass", m.Worker / 2, 1, 4, false},
		{"the least", task.leastWorkerBytes(), 1, 0, false},
	} {
		a := task.trainer.allot(task, 2, 1, func() int64 { return programBytes + m.Copy + m.Sum + m.Mean + c.room })
		least, _ := task.workspaceBytes(a.fusion)
		worker := task.gradientBytes(a.fusion) + task.sampleBytes(a.fusion) + max(least, int64(a.workspace))
		if a.workers != c.workers || a.fusion.microbatches != c.fused || a.fusion.tokens < c.fused*usual || a.quantized > 0 != c.caches {
			t.Errorf("%s: got %+v, want %+v", c.name, a, c)
		}
		if used := int64(a.workers)*worker + int64(a.quantized); used > c.room {
			t.Errorf("%s: %+v uses %d of %d bytes", c.name, a, used, c.room)
		}
	}
}

func TestAnEvaluationFitsWhereTrainingDoesAndKeepsItsBits(t *testing.T) {
	t.Parallel()
	task := shortChats(t)
	params := task.Start().params
	loss := func(a allotment) []float64 {
		p := newPool(newEngine(task, 4, a), team.Config{Threads: 4})
		defer p.Close()
		return must(p.evaluate(t.Context(), params, task.startExponents(Evaluate), nil))(t).Scalars
	}
	want := loss(allotment{workers: 1, workspace: math.MaxInt})
	for _, c := range []struct {
		room           int64
		workers, fused int
		fits           bool
	}{
		{task.Memory().Worker * 4, 4, 8, true}, {task.Memory().Worker / 2, 1, 8, true},
		{task.leastWorkerBytes(), 1, 0, true}, {0, 1, 0, false},
	} {
		a, needed := task.allotEvaluation(4, func(int64) int64 { return programBytes + c.room })
		used := int64(a.workers) * (task.sampleBytes(a.fusion) + int64(a.workspace))
		if a.workers != c.workers || a.fusion.microbatches != c.fused || needed == 0 != c.fits || used > c.room {
			t.Errorf("%+v: got %+v, which uses %d bytes and needs %d", c, a, used, needed)
		}
		if got := loss(a); !slices.Equal(got, want) {
			t.Errorf("%+v: the loss is %v, want %v", c, got, want)
		}
	}
}

func TestTheAnnouncedMemoryIsThatOfTheAllotment(t *testing.T) {
	t.Parallel()
	task := shortChats(t)
	m, cache := task.Memory(), int64(task.Trained.QuantizedBytes())
	announced := func(room int64) int64 {
		return task.planMemory(2, 1, programBytes+m.State+m.Copy+m.Sum+m.Mean+room).Resident(1)
	}
	if got, want := announced(1<<40), task.Resident(2, 1); got != want {
		t.Errorf("with ample memory: got %d bytes, want %d", got, want)
	}
	if got, want := announced(0), task.LeastResident(1); got != want {
		t.Errorf("without spare memory: got %d bytes, want %d", got, want)
	}
	// With this room, there is one worker, and half of the quantized weights are cached.
	if got, want := announced(m.Worker+cache), task.resident(1, m.Worker+cache/2); got != want {
		t.Errorf("with room for one worker: got %d bytes, want %d", got, want)
	}
}
