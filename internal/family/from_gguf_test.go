package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// bench/pretrained/gguf_bases.py compares files of llama-quantize with llama.cpp, transformers and PEFT.

// unpacked returns the directory of a GGUF file, with that file in the place of the weights.
func unpacked(t *testing.T, f gguf.File) (dir string, err error) {
	t.Helper()
	path, dir := filepath.Join(t.TempDir(), "a.gguf"), t.TempDir()
	must(t, files.Write(path, f))
	if err := UnpackGGUF(dir, path, hub.Modelfile{}, 0); err != nil {
		return "", err
	}
	return dir, os.Rename(path, filepath.Join(dir, weightsFile))
}

func ggufOf(t testing.TB, dir string) gguf.File {
	t.Helper()
	f, err := openGGUF(t, dir).file()
	must(t, err)
	return f
}

func TestAGGUFFileGivesTheOutputsOfTransformers(t *testing.T) {
	t.Parallel()
	for _, model := range []string{"llama", "qwen2", "qwen3-yarn", "gemma3", "gpt2", "granite", "granite-hybrid", "qwen3_5"} {
		t.Run(model, func(t *testing.T) {
			published := filepath.Join("testdata", model)
			dir, err := unpacked(t, ggufOf(t, published))
			must(t, err)
			checkOutputs(t, dir, readJSON[[]recorded](t, filepath.Join(published, "want.json"))...)
		})
	}
}

// widened returns a file like f whose rows can be quantized: each size of the model is multiplied by factor, and the weights are random.
func widened(f gguf.File, factor int) gguf.File {
	for key, v := range f.Metadata {
		if strings.HasSuffix(key, "_length") && !strings.HasSuffix(key, "context_length") || strings.HasSuffix(key, "dimension_count") {
			f.Metadata[key] = factor * v.(int)
		} else if strings.HasSuffix(key, "state_size") || strings.HasSuffix(key, "inner_size") {
			f.Metadata[key] = factor * v.(int)
		}
	}
	f.Tensors = slices.DeleteFunc(f.Tensors, func(x gguf.Tensor) bool { return x.Name == divisorsName })
	for i, x := range f.Tensors {
		shape, random := slices.Clone(x.Shape), rand.New(rand.NewPCG(1, uint64(i)))
		for axis := range shape {
			// Some axes count tokens, positions, heads or the taps of a convolution.
			counts := axis == 0 && slices.Contains([]string{"ssm_a", "bias", "ssm_alpha", "ssm_beta"}, lastName(x.Name)) && strings.Contains(x.Name, "ssm_")
			if counts || axis == 1 && lastName(x.Name) == "ssm_conv1d" {
				continue
			}
			if axis == len(shape)-1 || strings.HasPrefix(x.Name, "blk.") {
				shape[axis] *= factor
			}
		}
		data := make([]float32, ndarray.Size(shape))
		for j := range data {
			data[j] = float32(random.IntN(127) - 63)
			if lastName(x.Name) == "ssm_a" {
				data[j] = -float32(j + 1)
			} else if j%32 == 0 { // so that every type is exact
				data[j] = 127
			}
		}
		f.Tensors[i].Shape, f.Tensors[i].Data = shape, func() ([]float32, error) { return data, nil }
	}
	return f
}

func TestBlocksAreHeldAsTheyAreAndMeanTheSameWeights(t *testing.T) {
	t.Parallel()
	for _, model := range []string{"llama", "qwen3", "gemma3", "gpt2", "granite", "mistral", "qwen3_5"} {
		f := widened(ggufOf(t, changed(t, model, ConfigFile, `{"attention_bias": null}`)), 16)
		load := func(stored *gguf.Type) (*Model, []checkpoint.Tensor) {
			f.Type = stored
			dir, err := unpacked(t, f)
			must(t, err)
			m, err := Open(dir, Options{})
			must(t, err)
			snap, err := m.Snapshot(filepath.Join(dir, weightsFile))
			must(t, err)
			return m, snap.Model
		}
		_, want := load(gguf.F32)
		_, half := load(gguf.F16)
		m, got := load(gguf.Q8)
		for i, x := range got {
			if !slices.Equal(x.Widened().Data, want[i].Data) || !slices.Equal(half[i].Widened().Data, want[i].Data) {
				t.Errorf("%s: %s differs", model, x.Name)
			}
			// Blocks can't hold a convolution, or heads that change places within them.
			wide := model == "qwen3_5" && (strings.Contains(x.Name, "convolution") || strings.Contains(x.Name, "attention_output"))
			if strings.HasSuffix(x.Name, "/kernel") && !wide && !x.Values().Quantized() {
				t.Errorf("%s: %s is %s", model, x.Name, x.Values().Type())
			}
		}
		for _, row := range m.Tensors {
			a, errA := row.published(got)
			b, errB := row.published(want)
			if err := cmp.Or(errA, errB); err != nil || !slices.Equal(a.Data, b.Data) {
				t.Errorf("%s: %s is exported differently (%v)", model, row.Name, err)
			}
		}
		if m.GGUFDType("") != "q8_0" || m.GGUFDType("float16") != "float16" {
			t.Errorf("%s: the default dtype for %s is %s", model, m.GGUFType, m.GGUFDType(""))
		}
	}
}

func TestWhatAGGUFFileCannotRunIsNamed(t *testing.T) {
	t.Parallel()
	constant := func(name string, x float32, n int) gguf.Tensor {
		return gguf.Tensor{Name: name, Shape: []int{n}, Data: func() ([]float32, error) { return slices.Repeat([]float32{x}, n), nil }}
	}
	for _, c := range []struct {
		want     string // empty if the file is accepted
		metadata gguf.Metadata
		tensor   gguf.Tensor // is added or replaced; without Data, removed
	}{
		{want: `architecture "mamba"`, metadata: gguf.Metadata{"general.architecture": "mamba"}},
		{want: "LoRA adapter", metadata: gguf.Metadata{"general.type": "adapter"}},
		{want: "llama.expert_count: 8", metadata: gguf.Metadata{"llama.expert_count": 8}},
		{want: `"longrope" is not supported`, metadata: gguf.Metadata{"llama.rope.scaling.type": "longrope"}},
		{want: "yarn_beta_fast: 8", metadata: gguf.Metadata{"llama.rope.scaling.type": "yarn", "llama.rope.scaling.yarn_beta_fast": 8.0}},
		{metadata: gguf.Metadata{"llama.rope.scaling.finetuned": true, "llama.tensor_data_layout": "pth"}, tensor: constant("mm.0.weight", 1, 8)},
		{want: "llama.rope.dimension_count: 4", metadata: gguf.Metadata{"llama.rope.dimension_count": 4}},
		{want: "llama.attention.clamp_kqv: this setting", metadata: gguf.Metadata{"llama.attention.clamp_kqv": 8.0}},
		{want: "embedding model built on a decoder", metadata: gguf.Metadata{"llama.pooling_type": 3}},
		{want: "head_count: got 0", metadata: gguf.Metadata{"llama.attention.head_count": 0}},
		{want: "can't consist of", metadata: gguf.Metadata{"llama.block_count": 1 << 30}},
		{want: "not supported in the architecture llama: blk.0.x.weight", tensor: constant("blk.0.x.weight", 1, 8)},
		{want: "missing: output_norm.weight", tensor: gguf.Tensor{Name: "output_norm.weight"}},
		{want: "another scaling", tensor: gguf.Tensor{Name: divisorsName, Shape: []int{4}, Data: func() ([]float32, error) { return []float32{4, 3, 2, 1}, nil }}},
		{want: "not finite", tensor: constant("output_norm.weight", float32(math.Inf(1)), 8)},
		{metadata: gguf.Metadata{"llama.vision.block_count": 1, "llama.attention.head_count_kv": []int32{1, 1}}, tensor: constant("v.patch_embd.weight", 1, 8)},
	} {
		f := ggufOf(t, filepath.Join("testdata", "llama"))
		maps.Copy(f.Metadata, c.metadata)
		f.Tensors = slices.DeleteFunc(f.Tensors, func(x gguf.Tensor) bool { return x.Name == c.tensor.Name })
		if c.tensor.Data != nil {
			f.Tensors = append(f.Tensors, c.tensor)
		}
		dir, err := unpacked(t, f)
		if err == nil {
			m, errOpen := Open(dir, Options{})
			must(t, errOpen)
			_, err = m.Snapshot(filepath.Join(dir, weightsFile))
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		} else if err == nil {
			if doubts, err := GGUFDoubts(filepath.Join(dir, weightsFile), hub.Modelfile{}); len(doubts) != 2 {
				t.Errorf("got %q (%v), want warnings of the vision part and of the missing template", doubts, err)
			}
		}
	}
}

func TestAGGUFAdapterAddsWhatMergingAdds(t *testing.T) {
	t.Parallel()
	for _, model := range []string{"llama", "gpt2", "granite-hybrid", "qwen3_5"} {
		dir := filepath.Join("testdata", model)
		run := adaptedRun(t, dir, nn.Lora{Rank: 2, Alpha: 3, Layers: []string{"query", "value", "attention_output", "feedforward_*"}})
		adapter, errAdapter := run.GGUFAdapter()
		g, err := run.GGUF()
		must(t, cmp.Or(errAdapter, err))
		merged, err := g.file()
		must(t, err)
		data := func(f gguf.File, name string) []float32 {
			i := slices.IndexFunc(f.Tensors, func(x gguf.Tensor) bool { return x.Name == name })
			if i < 0 {
				return nil
			}
			x, err := f.Tensors[i].Data()
			must(t, err)
			return x
		}
		base := ggufOf(t, dir)
		for _, w := range base.Tensors {
			a, b, in := data(adapter, w.Name+".lora_a"), data(adapter, w.Name+".lora_b"), w.Shape[len(w.Shape)-1]
			rank, want := len(a)/in, data(merged, w.Name)
			for i, x := range data(base, w.Name) {
				for k := range rank {
					x += float32(adapter.Metadata["adapter.lora.alpha"].(float64)) / float32(rank) * b[i/in*rank+k] * a[k*in+i%in]
				}
				if math.Abs(float64(x-want[i])) > 1e-5 {
					t.Fatalf("%s: %s[%d] is %v with the adapter, and %v when merged", model, w.Name, i, x, want[i])
				}
			}
		}
	}
}

func TestAJobKnowsTheSizeOfItsQuantizedBaseWithoutTheFile(t *testing.T) {
	t.Parallel()
	for origin, want := range map[string]float64{`{"gguf_type": "Q4_K"}`: 4.5 / 8, `{"gguf_type": "F16"}`: 0, `{}`: 0} {
		if got := QuantizedWeightBytes(&job.Maths{Pretrained: &job.Pretrained{Origin: origin}}); got != want {
			t.Errorf("%s: got %v bytes, want %v", origin, got, want)
		}
	}
}

func FuzzGGUFFile(f *testing.F) {
	for _, name := range []string{"llama-quantized/model.gguf", "ollama/qwen3_5.gguf"} {
		b, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	for _, model := range []string{"qwen3-yarn", "qwen3_5"} {
		file := ggufOf(f, filepath.Join("testdata", model))
		file.Metadata["qwen35.attention.recurrent_layers"] = []bool{true, false}
		var b bytes.Buffer
		_, err := file.WriteTo(&b)
		must(f, err)
		f.Add(b.Bytes())
	}
	fuzz.Run(f, func(t *testing.T, b []byte) {
		path := filepath.Join(t.TempDir(), "a.gguf")
		must(t, os.WriteFile(path, b, 0o600))
		file, err := openGGUFFile(path, 0)
		if err != nil {
			return
		}
		if tokenizer, err := gguf.ReadTokenizer(file.Metadata); err == nil && !json.Valid(tokenizer.JSON) {
			t.Errorf("the tokenizer is %s", tokenizer.JSON)
		}
		for _, x := range file.Tensors() {
			if data, err := file.Read(x); err == nil && len(data) > 3*len(b) {
				t.Errorf("%s has %d weights in %d bytes", x.Name, len(data), len(b))
			}
		}
		must(t, file.Close())
	})
}
