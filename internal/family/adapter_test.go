package family

import (
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// adaptedRun returns a tiny model as if it had been trained with LoRA: all trainable tensors are random.
func adaptedRun(t *testing.T, dir string, lora nn.Lora) *Run {
	t.Helper()
	m, err := Open(dir, Options{})
	must(t, err)
	snap, err := m.Snapshot(filepath.Join(dir, weightsFile))
	must(t, err)
	maths, err := job.Restore(snap.Job)
	must(t, err)
	maths.Lora, lora.Trainable = &lora, append(lora.Trainable, m.HeadLayers...)
	net, err := build(nn.Spec{Layers: m.Layers, Lora: &lora}, shortInput(m.Preprocessing))
	must(t, err)
	model, random := tensorsOf(net, make([]float32, net.NumParams())), rand.New(rand.NewPCG(1, 2))
	for i, x := range model {
		published, _ := checkpoint.Find(snap.Model, x.Name)
		copy(x.Data, published.Widened().Data)
		for j := 0; j < len(x.Data) && net.Tensors()[i].Use != nn.Frozen; j++ {
			x.Data[j] = random.Float32() - 0.5
		}
	}
	return &Run{Origin: m.Origin, Job: maths, Preprocessing: m.Preprocessing, Weights: model}
}

// merge returns a directory with an adapter merged into a tiny model.
func merge(t *testing.T, adapter, base string) (string, error) {
	t.Helper()
	a, err := OpenAdapter(adapter)
	if err != nil {
		return "", err
	}
	dir, base := t.TempDir(), filepath.Join("testdata", base)
	return dir, a.Merge(dir, filepath.Join(adapter, "adapter_model.safetensors"), base, filepath.Join(base, weightsFile))
}

func TestAMergedAdapterComputesTheOutputsOfPEFT(t *testing.T) {
	t.Parallel()
	for name, base := range map[string]string{"peft-scales": "llama", "peft-tokens": "llama", "peft-embeddings": "gpt2", "peft-classifier": "bert"} {
		dir, err := merge(t, filepath.Join("testdata", name), base)
		must(t, err)
		checkOutputs(t, dir, readJSON[[]recorded](t, filepath.Join("testdata", name, "want.json"))...)
	}
}

func TestAnAdapterThatCannotBeMergedIsRejectedByName(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ base, settings, want string }{
		{"llama", `{"peft_type": "IA3"}`, `adapter_config.json: peft_type: "IA3" is not supported`},
		{"llama", `{"use_dora": true}`, "use_dora: true is not supported"},
		{"llama", `{"a_new_variant": {"a": 1}}`, "a_new_variant"},
		{"llama", `{"init_lora_weights": "pissa"}`, "init_lora_weights"},
		{"llama", `{"task_type": "QUESTION_ANS"}`, "task_type"},
		{"llama", `{"base_model_name_or_path": null}`, "base_model_name_or_path: missing"},
		{"llama", `{"trainable_token_indices": [3, 24]}`, "does not fit trainable_token_indices [3 24]"},
		{"llama", `{"alpha_pattern": {"q_proj": 1, "self_attn.q_proj": 2}}`, "alpha_pattern has several values"},
		{"qwen3", `{}`, "(is llama the base of this adapter?)"},
		{"gpt2", `{}`, "these tensors have no place in llama: model.embed_tokens"},
	} {
		if _, err := merge(t, changed(t, "peft-scales", AdapterFile, c.settings), c.base); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s on %s: got %v, want %q", c.settings, c.base, err, c.want)
		}
	}
}

func TestAnAdapterTurnsThePublishedModelIntoTheExportedOne(t *testing.T) {
	t.Parallel()
	all, ids := []string{"query", "key", "value", "attention_output", "feedforward_*"}, []int{7, 2}
	for name, lora := range map[string]nn.Lora{
		"llama": {Layers: all, TrainableTokenIndices: ids}, "qwen2": {TrainableTokenIndices: ids}, "qwen3": {Layers: all},
		"gpt2": {Layers: []string{"query", "value", "feedforward_output_dense"}, TrainableTokenIndices: ids},
		"bert": {}, "roberta": {}, "vit": {}, "timm": {Layers: []string{"*_1_conv"}},
	} {
		lora.Rank, lora.Alpha = 2, 3
		r, whole, dir := adaptedRun(t, filepath.Join("testdata", name), lora), t.TempDir(), t.TempDir()
		r.Name = name
		_, err := r.Export(whole)
		must(t, err)
		_, err = r.ExportAdapter(dir)
		must(t, err)
		merged, err := merge(t, dir, name)
		must(t, err)
		got := readTensors(t, merged)
		for _, want := range readTensors(t, whole) {
			x, _ := checkpoint.Find(got, want.Name)
			if !slices.EqualFunc(x.Data, want.Data, func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-6 }) {
				t.Errorf("%s: %s:\n got %v\nwant %v", name, want.Name, x.Data, want.Data)
			}
		}
		if m, err := Open(merged, Options{}); err != nil || r.Labels != nil && !slices.Equal(m.Labels, r.Labels) {
			t.Errorf("%s: the labels are lost, or the error is %v", name, err)
		}
	}
}

func TestAnAdapterOfAVisionTransformerTargetsTheRenamedModules(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := adaptedRun(t, "testdata/vit", nn.Lora{Rank: 2, Layers: []string{"query"}}).ExportAdapter(dir)
	must(t, err)
	want := []string{"vit.layers.0.attention.q_proj", "vit.layers.1.attention.q_proj"}
	if got := readJSON[peftConfig](t, filepath.Join(dir, "adapter_config.json")).Targets; !slices.Equal(got, want) {
		t.Errorf("target_modules is %v, want %v", got, want)
	}
}

func TestAnAdapterHoldsANewHead(t *testing.T) {
	t.Parallel()
	r, dir := adaptedRun(t, "testdata/dinov2", nn.Lora{Rank: 2}), t.TempDir()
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
	r := adaptedRun(t, "testdata/llama", nn.Lora{Rank: 2, Trainable: []string{"output_norm"}})
	if _, err := r.ExportAdapter(t.TempDir()); err == nil || !strings.HasPrefix(err.Error(), "output_norm was trained in full") {
		t.Errorf("with a trained normalization: got %v", err)
	}
	r.Job.Lora = nil
	if _, err := r.ExportAdapter(t.TempDir()); err == nil || !strings.HasPrefix(err.Error(), "the run has no adapters") {
		t.Errorf("without lora: got %v", err)
	}
}

func TestABaseWithoutAnOwnerIsFoundUnderItsPresentName(t *testing.T) {
	t.Parallel()
	for base, want := range map[string]string{"gpt2": "openai-community/gpt2", "bert-base-uncased": "google-bert/bert-base-uncased", "gpt2-mine": "gpt2-mine"} {
		a, err := OpenAdapter(changed(t, "peft-scales", AdapterFile, `{"base_model_name_or_path": "`+base+`"}`))
		if must(t, err); a.Base != want {
			t.Errorf("got %s, want %s", a.Base, want)
		}
	}
}
