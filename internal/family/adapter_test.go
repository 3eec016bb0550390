package family

import (
	"cmp"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// adaptedRun returns a tiny model as if it had been trained with LoRA: all trainable tensors are random.
func adaptedRun(t *testing.T, name string, lora nn.Lora) *Run {
	t.Helper()
	m, err := Open(filepath.Join("testdata", name), Options{})
	must(t, err)
	snap, err := m.Snapshot(filepath.Join("testdata", name, weightsFile))
	must(t, err)
	maths, err := job.Restore(snap.Job)
	must(t, err)
	maths.Lora, lora.Trainable = &lora, append(lora.Trainable, m.HeadLayers...)
	net, err := build(nn.Spec{Layers: m.Layers, Lora: &lora}, shortInput(m.Preprocessing))
	must(t, err)
	model, random := tensorsOf(net, make([]float32, net.NumParams())), rand.New(rand.NewPCG(1, 2))
	for i, x := range model {
		published, _ := checkpoint.Find(snap.Model, x.Name)
		copy(x.Data, published.Data)
		for j := 0; j < len(x.Data) && net.Tensors()[i].Use != nn.Frozen; j++ {
			x.Data[j] = random.Float32() - 0.5
		}
	}
	return &Run{m.Origin, maths, m.Preprocessing, model}
}

// mergeAsPEFT applies an adapter to the published tensors as PEFT's merge_and_unload does.
func mergeAsPEFT(t *testing.T, c peftConfig, adapter, published []checkpoint.Tensor) {
	t.Helper()
	used := 0
	for _, w := range published {
		module := w.Name[:strings.LastIndexByte(w.Name, '.')]
		if saved, ok := checkpoint.Find(adapter, "base_model.model."+w.Name); ok && slices.Contains(c.Saved, module) {
			copy(w.Data, saved.Data)
			used++
		}
		if !slices.Contains(c.Targets, module) || w.Name != module+".weight" {
			continue
		}
		a, _ := checkpoint.Find(adapter, "base_model.model."+module+".lora_A.weight")
		b, _ := checkpoint.Find(adapter, "base_model.model."+module+".lora_B.weight")
		rank, out := cmp.Or(c.Ranks[module], c.Rank), b.Shape[0]
		in, scale := len(w.Data)/out, float32(cmp.Or(c.Alphas[module], c.Alpha))/float32(rank)
		if used += 2; a.Shape[0] != rank || b.Shape[1] != rank || len(a.Shape) != len(w.Shape) || len(b.Shape) != len(w.Shape) {
			t.Fatalf("%s of shape %v has adapters of shapes %v and %v, want rank %d", w.Name, w.Shape, a.Shape, b.Shape, rank)
		}
		for at := range w.Data {
			o, i := at/in, at%in
			if c.InputsAsRows {
				o, i = at%out, at/out
			}
			for k := range rank {
				w.Data[at] += scale * b.Data[o*rank+k] * a.Data[k*in+i]
			}
		}
	}
	if used != len(adapter) {
		t.Errorf("%d of the adapter's %d tensors are used", used, len(adapter))
	}
}

func TestAnAdapterTurnsThePublishedModelIntoTheExportedOne(t *testing.T) {
	t.Parallel()
	for name, layers := range map[string][]string{
		"llama": {"query", "key", "value", "attention_output", "feedforward_*"},
		"qwen3": {"query", "key", "value", "attention_output", "feedforward_*"},
		"gpt2":  {"query", "value", "feedforward_output_dense"},
		"bert":  {"query", "value"},
	} {
		r, whole, dir := adaptedRun(t, name, nn.Lora{Rank: 2, Alpha: 3, Layers: layers}), t.TempDir(), t.TempDir()
		_, err := r.Export(whole)
		must(t, err)
		_, err = r.ExportAdapter(dir)
		must(t, err)
		must(t, os.Rename(filepath.Join(dir, "adapter_model.safetensors"), filepath.Join(dir, weightsFile)))
		c, got := readJSON[peftConfig](t, filepath.Join(dir, "adapter_config.json")), readTensors(t, filepath.Join("testdata", name))
		mergeAsPEFT(t, c, readTensors(t, dir), got)
		for _, want := range readTensors(t, whole) {
			x, _ := checkpoint.Find(got, want.Name)
			if !slices.EqualFunc(x.Data, want.Data, func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-6 }) {
				t.Errorf("%s: %s:\n got %v\nwant %v", name, want.Name, x.Data, want.Data)
			}
		}
	}
}

func TestAnAdapterOfAVisionTransformerTargetsTheRenamedModules(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := adaptedRun(t, "vit", nn.Lora{Rank: 2, Layers: []string{"query"}}).ExportAdapter(dir)
	must(t, err)
	want := []string{"vit.layers.0.attention.q_proj", "vit.layers.1.attention.q_proj"}
	if got := readJSON[peftConfig](t, filepath.Join(dir, "adapter_config.json")).Targets; !slices.Equal(got, want) {
		t.Errorf("target_modules is %v, want %v", got, want)
	}
}

func TestAnAdapterHoldsANewHead(t *testing.T) {
	t.Parallel()
	r, dir := adaptedRun(t, "dinov2", nn.Lora{Rank: 2}), t.TempDir()
	for i, row := range r.Tensors {
		if row.Head {
			r.Tensors[i].Shape = nil // as if the published file lacked it
		}
	}
	_, err := r.ExportAdapter(dir)
	must(t, err)
	if got := readJSON[peftConfig](t, filepath.Join(dir, "adapter_config.json")).Saved; !slices.Equal(got, []string{"classifier"}) {
		t.Errorf("modules_to_save is %v, want the classifier", got)
	}
	r.Job.Lora.Trainable = nil
	if _, err := r.ExportAdapter(t.TempDir()); err == nil || !strings.HasPrefix(err.Error(), OutputLayer+" is neither in the published model") {
		t.Errorf("with a new head that was not trained: got %v", err)
	}
}

func TestWhatAnAdapterCannotHoldIsRejected(t *testing.T) {
	t.Parallel()
	r := adaptedRun(t, "llama", nn.Lora{Rank: 2, Trainable: []string{"output_norm"}})
	if _, err := r.ExportAdapter(t.TempDir()); err == nil || !strings.HasPrefix(err.Error(), "output_norm was trained in full") {
		t.Errorf("with a trained normalization: got %v", err)
	}
	r.Job.Lora = nil
	if _, err := r.ExportAdapter(t.TempDir()); err == nil || !strings.HasPrefix(err.Error(), "the run has no adapters") {
		t.Errorf("without lora: got %v", err)
	}
}
