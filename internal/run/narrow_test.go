package run

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/nn"
)

// convertModel rewrites the published weights in a dtype.
func (w *workspace) convertModel(dtype string) {
	path := w.At("model/model.safetensors")
	f, err := weights.Open(path)
	w.Must(err)
	s := safetensors.Stream{DType: dtype}
	for _, t := range f.Tensors() {
		x, err := f.Read(t)
		s.Tensors = append(s.Tensors, safetensors.Lazy{Name: t.Name, Shape: t.Shape, Data: func() ([]float32, error) { return x, err }})
	}
	w.Must(f.Close())
	w.Must(files.Write(path, s))
}

// exported returns the merged weights of a checkpoint, and its adapter.
func (w *workspace) exported(snap *checkpoint.Snapshot) (content []byte) {
	run, err := family.Restore(snap)
	w.Must(err)
	_, err = run.ExportWeights(w.At("merged.safetensors"))
	w.Must(err)
	_, err = run.ExportAdapter(w.At("adapter"))
	w.Must(err)
	for _, name := range []string{"merged.safetensors", "adapter/adapter_model.safetensors"} {
		b, err := os.ReadFile(w.At(name))
		w.Must(err)
		content = append(content, b...)
	}
	return content
}

func TestTheEstimateKnowsTheDTypeBeforeTheWeightsAreLoaded(t *testing.T) {
	w := newFineTuning(t, "bert")
	for _, c := range []struct {
		dtype string
		bytes int64
	}{{"float32", 4}, {"bfloat16", 2}} {
		w.convertModel(c.dtype)
		task, err := w.loader.TaskWithoutWeights(t.Context(),
			w.Job(labeled("known"), "lora: 2", pretrained, classLoss), nil)
		w.Must(err)
		closeData(task)
		var want int64
		for _, x := range task.Trained.HeldTensors() {
			want += c.bytes * int64(x.Len)
		}
		if got := task.HeldBytes(); got != want || want == 0 {
			t.Errorf("%s: %d frozen bytes, want %d", c.dtype, got, want)
		}
	}
}

func TestInferenceSharesThePublishedWeightsIn16Bits(t *testing.T) {
	w := newFineTuning(t, "bert")
	w.convertModel("bfloat16")
	m, err := family.Open(w.At("model"), family.Options{})
	w.Must(err)
	snap, err := m.Snapshot(w.At("model/model.safetensors"))
	w.Must(err)
	for dtype, s := range map[string]*checkpoint.Snapshot{"BF16": snap, "F32": snap.Widened()} {
		p, err := inference.NewPredictor(s, []int{4})
		w.Must(err)
		got, want := floats.Values(p.Model.HeldValues(0)), s.Model[0].Values()
		if p.Model.NumParams() > 0 || string(got.Type()) != dtype || &got.Bytes()[0] != &want.Bytes()[0] {
			t.Errorf("%s: the model has %d parameters of its own, and embeddings in %s", dtype, p.Model.NumParams(), got.Type())
		}
	}
	if _, err := family.Build([]nn.LayerSpec{nn.NewDense(1<<16, "linear")}, []int{1 << 16}); err != nil {
		t.Errorf("2^32 parameters: %v", err)
	}
}

func TestASharedBaseRunIsAWeightsFileWithItsPrintedDigest(t *testing.T) {
	w := newFineTuning(t, "bert")
	task := w.task(nil, labeled("known"), "lora: 2", pretrained, classLoss, "checkpoint: {shared_base: true}")
	start := task.ForkStart()
	saveIn(t, w.At("run"), start)
	if err := os.Symlink(w.At("run/"+checkpoint.Name(start.Trajectory, 0)), w.At("link")); err != nil {
		t.Skip(err)
	}
	task.Job.Pretrained, task.Job.Weights.SHA256 = nil, fmt.Sprintf("%x", checkpoint.ModelDigest(start))
	for _, from := range []string{"run", "link"} {
		path, err := WeightsFile(w.At(from))
		w.Must(err)
		_, _, err = task.ReadWeights(path)
		w.Must(err)
	}
	bases, _ := filepath.Glob(w.At("run/base-*"))
	w.Must(os.RemoveAll(bases[0]))
	if _, err := WeightsFile(w.At("run")); err == nil || !strings.Contains(err.Error(), "frozen.safetensors") {
		t.Errorf("without its base: %v", err)
	}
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
			w.Write("chats.jsonl", []byte(strings.Repeat(`{"prompt": "the", "completion": " soup"}`+"\n", 3)))
			w.convertModel(c.dtype)
			task := w.task(nil, lines...)
			got, err := step.Fit(t.Context(), task, 1, nil)
			w.Must(err)

			w.convertModel("float32")
			start := w.task(nil, lines...).ForkStart().Widened()
			start.Job = task.Job.Canonical() // which differs in the digest of the published file
			wide := w.task(start, lines...)
			want, err := step.Fit(t.Context(), wide, 1, nil)
			w.Must(err)
			if got.State != want.State || task.HeldBytes() > wide.HeldBytes()*3/4 {
				t.Errorf("the state is %x with %d frozen bytes, but in float32 %x with %d", got.State, task.HeldBytes(), want.State, wide.HeldBytes())
			}

			saveIn(t, w.At("run"), task.ForkStart())
			saveIn(t, w.At("run"), got.Snapshot())
			origin, err := w.loader.FindOrigin(t.Context(), w.Job(lines...), w.At("run"), "")
			w.Must(err)
			last, err := w.loader.InitialState(Existing{}, w.At("run"))
			w.Must(err)
			if resumed := w.task(origin.From, lines...); resumed.Trajectory != wide.Trajectory || resumed.HeldBytes() != task.HeldBytes() {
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
