package run

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/interop/onnx"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/internal/testutil/testdir"
)

// workspace is a directory with data files, and a loader that records its remarks.
type workspace struct {
	testdir.Dir
	loader  Loader
	remarks string
}

func newWorkspace(t *testing.T, files map[string]string) *workspace {
	t.Parallel()
	w := &workspace{Dir: testdir.New(t, files)}
	env := dataset.Env{Dir: w.Path, CacheDir: w.At("cache")}
	w.loader = Loader{Env: env, Notify: func(text string) { w.remarks += text + "\n" }}
	return w
}

// task builds a task. For a run that starts from weights, it checks that the initial state alone gives the same run, as on a resuming
// or joining node with an empty cache.
func (w *workspace) task(from *checkpoint.Snapshot, lines ...string) *step.Task {
	w.Helper()
	w.remarks = ""
	t, err := w.loader.Task(w.Context(), w.Job(lines...), from)
	w.Must(err)
	w.Cleanup(func() { closeData(t) })
	if start := t.ForkStart(); start != nil {
		other := Loader{Env: dataset.Env{Dir: w.Path, CacheDir: w.TempDir()}, Notify: func(text string) {
			if strings.HasPrefix(text, "warning") {
				w.Errorf("on resuming: %s", text)
			}
		}}
		resumed, err := other.TaskWithoutWeights(w.Context(), t.Job, start)
		w.Must(err)
		defer closeData(resumed)
		if resumed.Trajectory != t.Trajectory {
			w.Errorf("the resumed run differs: %q", t.Identity().Differences("start", "resume", resumed.Identity()))
		}
	}
	return t
}

// trained returns a checkpoint of a job, and saves it in the run directory "first".
func (w *workspace) trained(lines ...string) *checkpoint.Snapshot {
	snap := laterState(w.task(nil, lines...))
	saveIn(w.T, w.At("first/checkpoints"), snap)
	return snap
}

func (w *workspace) wantError(want string, from *checkpoint.Snapshot, lines ...string) {
	w.Helper()
	if _, err := w.loader.Task(w.Context(), w.Job(lines...), from); err == nil || !strings.Contains(err.Error(), want) {
		w.Errorf("got the error %v, want %q", err, want)
	}
}

// wantRemark checks the remarks on the last task. An empty want means none.
func (w *workspace) wantRemark(want string) {
	w.Helper()
	if !strings.Contains(w.remarks, want) || want == "" && w.remarks != "" {
		w.Errorf("got the remarks %q, want %q", w.remarks, want)
	}
}

// wantSamples checks the training samples, each written as x and y, in any order.
func (w *workspace) wantSamples(t *step.Task, want ...string) {
	w.Helper()
	var got []string
	x, y := make([]float32, t.Train.Info().InputLen()), make([]float32, t.Train.Info().Target)
	for i := range t.Train.Len() {
		_, err := t.Train.Read(i, x, y)
		w.Must(err)
		got = append(got, fmt.Sprint(x, y))
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		w.Errorf("got the samples %q, want %q", got, want)
	}
}

// The first texts give the IDs bad 1, good 2, fine 3; the others alone would give fine 1, good 2.
var reviews = map[string]string{
	"a/bad/1.txt": "bad bad", "a/good/1.txt": "good good", "a/so-so/1.txt": "fine",
	"b/good/1.txt": "fine good", "b/so-so/1.txt": "fine new",
	"c/x/1.txt": "fine", "c/y/1.txt": "good", "c/z/1.txt": "bad",
	"b.csv": "text,label\nfine good,good\nfine new,so-so\n",
}

func textModel(classes int) string {
	return fmt.Sprintf("model: [embedding: {input_dim: 4, output_dim: 2}, global_average_pooling1d, dense: {units: %d, activation: softmax}]\n"+
		"loss: sparse_categorical_crossentropy", classes)
}

func texts(fields string) string { return "data: {text_folder: {path: " + fields + "}}" }

func TestVocabularyAndClassesComeWithEveryFormOfTheWeights(t *testing.T) {
	w := newWorkspace(t, reviews)
	first := w.trained(texts("a"), textModel(3))
	var exported bytes.Buffer
	_, err := onnx.WriteWeights(&exported, first, onnx.Options{})
	w.Must(err)
	w.Write("w.safetensors", exported.Bytes())
	model, err := onnx.Export(first, onnx.Options{})
	w.Must(err)
	encoded, err := model.Encode()
	w.Must(err)
	w.Write("w.onnx", encoded)
	file, err := WeightsFile(w.At("first"))
	w.Must(err)

	want := []string{"[3 2] [1]", "[0 3] [2]"}
	w.wantSamples(w.task(first, texts("b"), textModel(3)), want...)
	w.wantRemark("the classes keep their IDs")
	w.wantSamples(w.task(first, "data: {text_csv: {path: b.csv}}", textModel(3)), want...)
	for _, from := range []string{"$/first", filepath.Dir(file), file, "$/w.safetensors", "$/w.onnx"} {
		w.wantSamples(w.task(nil, texts("b, lower: false"), textModel(3), "weights: "+from), want...)
		w.wantRemark("no effect: lower: false now, true before")
	}
	w.wantSamples(w.task(first, texts("b, maxlen: 3"), textModel(3)), "[0 3 2] [1]", "[0 0 3] [2]")
}

func TestANewHeadTakesTheClassesOfTheData(t *testing.T) {
	w := newWorkspace(t, reviews)
	first := w.trained(texts("a"), textModel(3))
	for _, rule := range []string{"skip_mismatch: true", "layers: [embedding]"} {
		w.wantSamples(w.task(nil, texts("b"), textModel(2), "weights: {from: $/first, "+rule+"}"), "[3 2] [0]", "[0 3] [1]")
		w.wantRemark("")
	}
	w.wantSamples(w.task(first, texts("c"), textModel(3)), "[0 3] [0]", "[0 2] [1]", "[0 1] [2]")
	w.wantRemark("lose their meaning: dense\n")
}

func TestRefitAndOlderNumericsFitTheData(t *testing.T) {
	w := newWorkspace(t, reviews)
	first := w.trained(texts("a"), textModel(3))
	own := []string{"[1] [0]", "[2] [1]", "[3] [2]"}
	w.wantSamples(w.task(first, texts("c"), textModel(3), "weights: {refit: true}"), own...)
	w.wantRemark("lose their meaning: embedding\n")
	w.wantSamples(w.task(first, texts("c"), textModel(3), "numerics: 3"), own...)
	w.wantRemark("")
	w.wantError("set weights.from, or use --fork", nil, texts("c"), textModel(3), "weights: {refit: true}")
}

func TestAForkOnTheSameDataSharesItsCache(t *testing.T) {
	w := newWorkspace(t, reviews)
	w.task(w.trained(texts("a"), textModel(3)), texts("a"), textModel(3))
	w.wantRemark("")
	if cached, err := os.ReadDir(w.At("cache/decoded")); err != nil || len(cached) != 1 {
		t.Errorf("the cache has %v, %v; want one dataset", cached, err)
	}
}

func TestPackedDataMustHaveThePreprocessingOfTheWeights(t *testing.T) {
	w := newWorkspace(t, reviews)
	first := w.trained(texts("a"), textModel(3))
	j, env := w.Job(texts("b"), textModel(3), "weights: $/first"), w.loader.Env
	w.Must(dataset.Pack(t.Context(), j.Data.(dataset.Spec), env, w.At("own")))
	w.wantError("already preprocessed", first, "data: {packed: {path: own}}", textModel(3))
	var err error
	env.Fitted, err = w.loader.Inherited(t.Context(), j)
	w.Must(err)
	w.Must(dataset.Pack(t.Context(), j.Data.(dataset.Spec), env, w.At("kept")))
	w.wantSamples(w.task(first, "data: {packed: {path: kept}}", textModel(3)), "[3 2] [1]", "[0 3] [2]")
}

func TestColumnsKeepTheirOrderAndScales(t *testing.T) {
	w := newWorkspace(t, map[string]string{
		"a.csv": "area,town,price\n10,Ayr,100\n30,Ely,300\n10,Ely,100\n30,Ayr,300\n",
		"b.csv": "town,price,area\nEly,500,40\nEly,700,20\n",
		"c.csv": "size,price\n1,2\n3,4\n",
	})
	const model = "model: [dense: {units: 2}, dense: {name: top, units: 1}]\nloss: mean_squared_error"
	first := w.trained("data: {csv: {path: a.csv, target: price}}", model)
	w.wantSamples(w.task(first, "data: {csv: {path: b.csv, target: price, normalize: none}}", model), "[2 0 1] [3]", "[0 0 1] [5]")
	w.wantRemark("no effect: normalize: none now, standard before")
	w.wantSamples(w.task(nil, "data: {csv: {path: b.csv, target: price}}", model, "weights: {from: $/first, layers: [dense]}"), "[2 0 1] [-1]", "[0 0 1] [1]")
	w.wantError("refit: true", first, "data: {csv: {path: c.csv, target: price}}", model)

	unscaled := laterState(w.task(nil, "data: {csv: {path: a.csv, target: price, target_type: number}}", model, "numerics: 2"))
	w.wantSamples(w.task(unscaled, "data: {csv: {path: b.csv, target: price}}", model), "[2 0 1] [-1]", "[0 0 1] [1]")
	w.wantRemark("lose their meaning: top\n")
}

func TestACorpusKeepsItsCharacters(t *testing.T) {
	w := newWorkspace(t, map[string]string{"a.txt": "abcabc", "b.txt": "cbc"})
	const model = "model: [embedding: {input_dim: 3, output_dim: 2}, dense: {units: 3, activation: softmax}]\nloss: sparse_categorical_crossentropy"
	first := w.trained("data: {corpus: {path: a.txt, sequence_length: 3}}", model)
	fork := w.task(first, "data: {corpus: {path: b.txt, sequence_length: 2}}", model)
	w.wantSamples(fork, "[2 1] [1 2]")
	w.wantError("a different tokenizer", first, "data: {corpus: {path: b.txt, sequence_length: 2, tokenizer: bytes}}", model)
}

func TestImageClassesKeepTheirIDs(t *testing.T) {
	w := newWorkspace(t, nil)
	for name, gray := range map[string]byte{"a/ant": 1, "a/bee": 2, "a/cat": 3, "b/bee": 0, "b/cat": 255} {
		var file bytes.Buffer
		w.Must(png.Encode(&file, &image.Gray{Pix: []byte{gray}, Stride: 1, Rect: image.Rect(0, 0, 1, 1)}))
		w.Write(name+"/1.png", file.Bytes())
	}
	const model = "model: [global_average_pooling2d, dense: {units: 3, activation: softmax}]\nloss: sparse_categorical_crossentropy"
	first := w.trained("data: {image_folder: {path: a, size: [1, 1], color: gray}}", model)
	w.wantSamples(w.task(first, "data: {image_folder: {path: b, size: [1, 2], color: gray}}", model), "[0 0] [1]", "[1 1] [2]")
}

func TestEachOutputKeepsItsClassesOrItsScale(t *testing.T) {
	w := newWorkspace(t, map[string]string{
		"a.csv": "x,kind,price,rent\n10,flat,100,1\n30,house,300,3\n10,villa,100,1\n30,flat,300,3\n",
		"b.csv": "x,kind,price,rent\n40,house,500,9\n20,villa,700,5\n",
	})
	const model = `model: [dense: {name: shared, units: 2}, dense: {name: rent, units: 1, inputs: [shared]},
  dense: {name: kind, units: 3, activation: softmax, inputs: [shared]}, dense: {name: price, units: 1, inputs: [shared]}]
outputs: [{layer: rent, loss: mean_squared_error}, {layer: kind, loss: categorical_crossentropy}, {layer: price, loss: mean_squared_error}]`
	first := w.trained("data: {csv: {path: a.csv, targets: [kind, price, rent]}}", model)
	for _, targets := range []string{"kind, price, rent", "rent, price, kind"} {
		w.wantSamples(w.task(first, "data: {csv: {path: b.csv, targets: ["+targets+"]}}", model), "[2] [7 0 1 0 3]", "[0] [3 0 0 1 5]")
	}
}

func TestANewCategoryNeedsANewFirstLayer(t *testing.T) {
	w := newWorkspace(t, map[string]string{"a.csv": "town,y\nAyr,0\nEly,2\n", "b.csv": "town,y\nAyr,0\nEly,0\nUlm,2\nUlm,2\n"})
	const model, data = "model: [dense: {units: 2}, dense: {units: 1}]\nloss: mean_squared_error", "data: {csv: {path: b.csv, target: y}}"
	first := w.trained("data: {csv: {path: a.csv, target: y}}", model)
	w.wantError("{from: RUN, refit: true, skip_mismatch: true}", first, data, model, "weights: {refit: true}")
	w.wantSamples(w.task(nil, data, model, "weights: {from: $/first, refit: true, skip_mismatch: true}"), "[1 0 0] [-1]", "[0 1 0] [-1]", "[0 0 1] [1]", "[0 0 1] [1]")
}

func TestAForkThatWouldIgnoreAFieldWarnsAndIsNotOffered(t *testing.T) {
	w := newWorkspace(t, map[string]string{"t.csv": "a,b,y\n1.5,7,10.5\n2.5,3,200\n4,5,31\n8,2,4\n"})
	with := func(field string) string {
		return "data: {csv: {path: $/t.csv, target: y, " + field + "}}\nmodel: [{dense: 1}]\nloss: mse\noptimizer: sgd\nbatch: 2"
	}
	first := w.trained(with(""))
	for field, want := range map[string]string{"normalize_target: log": "no effect: normalize_target", "ignore: [b]": "b is new", "on_broken: skip": ""} {
		w.task(first, with(field))
		w.wantRemark(want)
		c := w.loader.Changes(t.Context(), w.Job(with(field)), w.At("first/checkpoints"), nil)
		if c.Forks != (want == "") {
			t.Errorf("%s: a fork is offered: %v", field, c.Forks)
		}
	}
}

func TestAnOlderModelKeepsItsUnits(t *testing.T) {
	w := newWorkspace(t, nil)
	file, err := parquetfile.Visits(2, 5)
	w.Must(err)
	w.Write("a.parquet", file)
	const text = "data: {csv: {path: a.parquet, target: y, normalize: none, normalize_target: none}}\n" +
		"model: [dense: {units: 1}]\nloss: mean_squared_error"
	first := w.trained(text, "numerics: 10")
	microseconds, seconds := []string{"[2e+06] [2]", "[5e+06] [5]"}, []string{"[2] [2]", "[5] [5]"}
	second := w.task(first, text)
	w.wantSamples(second, microseconds...)
	w.wantSamples(w.task(laterState(second), text), microseconds...)
	w.wantSamples(w.task(nil, text, "weights: $/first"), microseconds...)
	w.wantRemark("")
	w.wantSamples(w.task(first, text, "weights: {refit: true}"), seconds...)
	w.wantSamples(w.task(first, text, "numerics: 11"), seconds...)
}
