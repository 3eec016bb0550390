package family

import (
	"bytes"
	"cmp"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/nn"
)

// quantizedRun returns a run with random adapters, and its base: a file in Q8_0 whose steps are all 1.
func quantizedRun(t *testing.T, model string, lora nn.Lora) (_ *Run, base string) {
	t.Helper()
	f := widened(ggufOf(t, changed(t, model, ConfigFile, `{"attention_bias": null}`)), 32) // whole blocks for each head
	f.Type = gguf.Q8
	dir, err := unpacked(t, f)
	must(t, err)
	base = filepath.Join(dir, weightsFile)
	m, err := Open(dir, Options{})
	must(t, err)
	snap, err := m.Snapshot(base)
	must(t, err)
	r := adaptedRun(t, dir, lora)
	for i, x := range r.Weights {
		if held, ok := checkpoint.Find(snap.Model, x.Name); ok && slices.Equal(held.Widened().Data, x.Data) {
			r.Weights[i] = held
		}
	}
	return r, base
}

// exportGGUF writes a run in a dtype, and returns the path of the file.
func exportGGUF(t *testing.T, r *Run, dtype string) (path string, notes []string) {
	t.Helper()
	r.DType, path = r.GGUFDType(dtype), filepath.Join(t.TempDir(), "a.gguf")
	g, err := r.GGUF()
	must(t, err)
	_, notes, err = g.Write(t.Context(), path)
	must(t, err)
	return path, notes
}

func storedTensors(t *testing.T, path string) map[string]floats.Values {
	t.Helper()
	r, err := gguf.Open(path)
	must(t, err)
	all := map[string]floats.Values{}
	for _, e := range r.Tensors {
		all[e.Name] = floats.Make(e.Type, e.Type.Len(e.Size()))
		must(t, all[e.Name].Read(e.Part(0, 1)))
	}
	must(t, r.Close())
	return all
}

func TestAnExportKeepsTheBlocksOfItsBaseAndTheUpdate(t *testing.T) {
	t.Parallel()
	for _, model := range []string{"llama", "gpt2", "qwen3_5"} { // reordered rows, fused and transposed kernels, reordered columns
		t.Run(model, func(t *testing.T) {
			t.Parallel()
			r, basePath := quantizedRun(t, model, nn.Lora{Rank: 2, Alpha: 3, Layers: []string{"query", "value", "attention_output", "feedforward_*"}})
			ownPath, notes := exportGGUF(t, r, PublishedDType)
			mergedPath, _ := exportGGUF(t, r, "float32")
			if strings.Contains(strings.Join(notes, ""), "Q8_0") {
				t.Errorf("got the notes %q", notes)
			}
			own, merged := storedTensors(t, ownPath), storedTensors(t, mergedPath)
			var kept, wanted float64
			for name, base := range storedTensors(t, basePath) {
				if own[name].Type() != base.Type() {
					t.Fatalf("%s is %s, want %s", name, own[name].Type(), base.Type())
				} else if !base.Quantized() {
					continue
				}
				got := own[name].As(floats.F32).Float32
				for i, x := range base.As(floats.F32).Float32 {
					moved, update := float64(got[i]-x), float64(merged[name].Float32[i]-x)
					if math.Abs(moved-update) >= 1.001 || moved*update < 0 || update == 0 && moved != 0 {
						t.Fatalf("%s[%d] moves by %v, want about %v", name, i, moved, update)
					}
					kept, wanted = kept+moved*update, wanted+update*update
				}
			}
			if want := 1 - 0.5/32; !(math.Abs(kept/wanted-want) < 0.01) { // one weight of each block is at an end of the grid
				t.Errorf("%v of the update is kept, want %v", kept/wanted, want)
			}
		})
	}
}

func TestRowsOfBlocksAreMergedLikeWholeTensors(t *testing.T) {
	t.Parallel()
	for _, model := range []string{"llama", "qwen2", "gpt2", "qwen3_5"} { // the head of Qwen 2 is not tied
		r, _ := quantizedRun(t, model, nn.Lora{Rank: 3, Alpha: 2, Layers: []string{"key", "value", "attention_output"}, TrainableTokenIndices: []int{5, 2}})
		g, err := r.GGUF()
		must(t, err)
		f, err := g.file()
		must(t, err)
		for _, x := range f.Tensors {
			if x.Rows == nil {
				continue
			}
			want, errWhole := x.Data()
			got, err := x.Rows(1, x.Shape[0])
			if err := cmp.Or(errWhole, err); err != nil || !slices.Equal(got.Float32, want[x.Shape[1]:]) {
				t.Errorf("%s: %s differs (%v)", model, x.Name, err)
			}
		}
		if f.Tensors[0].Rows == nil {
			t.Errorf("%s: the embeddings are decoded as a whole", model)
		}
	}
}

func TestMovedRowsDoNotDependOnTheChunks(t *testing.T) {
	t.Parallel()
	r, _ := quantizedRun(t, "llama", nn.Lora{Rank: 2})
	r.DType = PublishedDType
	g, err := r.GGUF()
	must(t, err)
	f, err := g.file()
	must(t, err)
	query := f.Tensors[slices.IndexFunc(f.Tensors, func(x gguf.Tensor) bool { return x.Name == "blk.0.attn_q.weight" })]
	whole, errWhole := query.Rows(0, query.Shape[0])
	rest, err := query.Rows(7, query.Shape[0])
	if err := cmp.Or(errWhole, err); err != nil || !bytes.HasSuffix(whole.Blocks.Data, rest.Blocks.Data) || !rest.Quantized() {
		t.Errorf("the rows differ, or are not quantized (%v)", err)
	}
}

func TestWhatHasLeftTheGridIsQuantizedAgain(t *testing.T) {
	t.Parallel()
	for name, lora := range map[string]nn.Lora{
		"blk.0.attn_v.weight": {Rank: 2, Alpha: 40, Layers: []string{"value"}},
		"output.weight":       {Rank: 2, Trainable: []string{"lm_head"}},
		"token_embd.weight":   {Rank: 2, TrainableTokenIndices: []int{1}},
	} {
		r, _ := quantizedRun(t, "qwen2", lora)
		own, notes := exportGGUF(t, r, PublishedDType)
		q8, _ := exportGGUF(t, r, "q8_0")
		if !storedTensors(t, own)[name].Equal(storedTensors(t, q8)[name]) {
			t.Errorf("%s differs from that in Q8_0", name)
		}
		if len(notes) == 0 || !strings.Contains(notes[0], name) || strings.Contains(notes[0], "attn_q") {
			t.Errorf("got the notes %q, want one that names %s", notes, name)
		}
	}
}

func TestAnAdapterThatIsNotFiniteIsNotExported(t *testing.T) {
	t.Parallel()
	r, _ := quantizedRun(t, "llama", nn.Lora{Rank: 1})
	up := r.Weights[slices.IndexFunc(r.Weights, func(x checkpoint.Tensor) bool { return strings.HasSuffix(x.Name, "query/lora_kernel_b") })]
	r.DType = PublishedDType
	for at, want := range []string{"out of the range of Q8_0", "not finite"} { // only the first row is among those of fitsGrid
		clear(up.Data)
		up.Data[at] = float32(math.NaN())
		g, err := r.GGUF()
		must(t, err)
		f, err := g.file()
		must(t, err)
		if _, err := f.WriteTo(io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAQuantizedFileIsExportedWithItsOwnBlocks(t *testing.T) {
	t.Parallel()
	base, dir, out := filepath.Join("testdata", "llama-quantized", "model.gguf"), t.TempDir(), filepath.Join(t.TempDir(), "a.gguf")
	must(t, UnpackGGUF(dir, base, hub.Modelfile{}, 0))
	m, err := Open(dir, Options{})
	must(t, err)
	g, err := m.GGUF()
	must(t, err)
	must(t, g.UseWeights(base, PublishedDType))
	types, _, err := g.Write(t.Context(), out)
	if err != nil || !slices.Equal(types, []string{"Q4_0"}) {
		t.Fatalf("got the types %q and the error %v", types, err)
	}
	got := storedTensors(t, out)
	for name, want := range storedTensors(t, base) {
		if !got[name].Equal(want) {
			t.Errorf("%s has changed", name)
		}
	}
}
