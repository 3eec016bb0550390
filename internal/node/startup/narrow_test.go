package startup

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/exchange/weights"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// convertModel rewrites the published weights in a dtype.
func (w *workspace) convertModel(dtype string) {
	path := w.at("model/model.safetensors")
	f, err := weights.Open(path)
	w.must(err)
	s := safetensors.Stream{DType: dtype}
	for _, t := range f.Tensors() {
		x, err := f.Read(t)
		s.Tensors = append(s.Tensors, safetensors.Lazy{Name: t.Name, Shape: t.Shape, Data: func() ([]float32, error) { return x, err }})
	}
	w.must(f.Close())
	w.must(files.Write(path, s))
}

// exported returns the merged weights of a checkpoint, and its adapter.
func (w *workspace) exported(snap *checkpoint.Snapshot) (content []byte) {
	run, err := family.Restore(snap)
	w.must(err)
	_, err = run.ExportWeights(w.at("merged.safetensors"))
	w.must(err)
	_, err = run.ExportAdapter(w.at("adapter"))
	w.must(err)
	for _, name := range []string{"merged.safetensors", "adapter/adapter_model.safetensors"} {
		b, err := os.ReadFile(w.at(name))
		w.must(err)
		content = append(content, b...)
	}
	return content
}

func TestA16BitBaseChangesNoBit(t *testing.T) {
	const chats = "data: {chats: {path: chats.jsonl, sequence_length: 16}}"
	for _, c := range []struct{ model, dtype, data, lora string }{
		{"llama", "bfloat16", chats, "lora: {rank: 2, trainable_token_indices: [3]}"},
		{"gpt2", "float16", chats, "lora: 2"},
		{"bert", "bfloat16", labeled("known"), "lora: 2"},
	} {
		t.Run(c.model, func(t *testing.T) {
			w, lines := newFineTuning(t, c.model), []string{c.data, c.lora, pretrained, classLoss, "checkpoint: {shared_base: true}"}
			w.write("chats.jsonl", []byte(strings.Repeat(`{"prompt": "the", "completion": " soup"}`+"\n", 3)))
			w.convertModel(c.dtype)
			task := w.task(nil, lines...)
			got, err := step.Fit(t.Context(), task, 1, nil)
			w.must(err)

			w.convertModel("float32")
			start := w.task(nil, lines...).ForkStart().Widened()
			wide := w.task(start, lines...)
			want, err := step.Fit(t.Context(), wide, 1, nil)
			w.must(err)
			if got.State != want.State || task.HeldBytes() > wide.HeldBytes()*3/4 {
				t.Errorf("the state is %x with %d frozen bytes, but in float32 %x with %d", got.State, task.HeldBytes(), want.State, wide.HeldBytes())
			}

			saveIn(t, w.at("run"), task.ForkStart())
			saveIn(t, w.at("run"), got.Snapshot())
			existing, err := w.loader.FindRun(t.Context(), w.job(lines...), w.at("run"))
			w.must(err)
			from, err := w.loader.InitialState(existing, "")
			w.must(err)
			last, err := w.loader.InitialState(Existing{}, w.at("run"))
			w.must(err)
			if resumed := w.task(from, lines...); resumed.Trajectory != wide.Trajectory || resumed.HeldBytes() != task.HeldBytes() {
				t.Errorf("the resumed run differs, or has %d frozen bytes", resumed.HeldBytes())
			}
			if !bytes.Equal(w.exported(last), w.exported(want.Snapshot())) {
				t.Error("the exports differ")
			}
			if c.data != chats && !slices.Equal(w.outputs(last, false), w.outputs(want.Snapshot(), false)) {
				t.Error("the predictions differ")
			}
		})
	}
}
