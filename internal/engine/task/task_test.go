package task

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

func TestBalancedClassesHaveTheWeightsOfScikitLearn(t *testing.T) {
	for _, c := range []struct {
		classes []float32
		want    []float64 // compute_class_weight("balanced", ...)
	}{
		{[]float32{0, 1, 1, 1, 2, 2}, []float64{2, 2. / 3, 1}},
		{[]float32{0, 1, 1, 1, 0, 1}, []float64{1.5, 0.75, 0}}, // no sample of the last class
	} {
		data, err := dataset.NewMemory(dataset.Info{Name: "letters", Input: []int{1}, Target: 1, Classes: 3}, nil, make([]float32, len(c.classes)), c.classes)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := balancedWeights(data); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("classes %v: weights %v, %v; want %v", c.classes, got, err, c.want)
		}
	}
}

// A folder may have its own validation set, so package job can't know whether there is one.
func TestAMonitorNeedsValidationSamples(t *testing.T) {
	task := classTask(t, []string{"a", "b"}, []float32{0, 1, 0, 1, 0, 1, 0, 1})
	j := *task.Job
	j.EarlyStopping = &job.EarlyStopping{Monitor: "val_loss", Mode: "auto"}
	if _, err := New(&j, task.AllData, nil); err != nil {
		t.Errorf("with validation samples: %v", err)
	}
	j.Validation = nil
	if _, err := New(&j, task.AllData, nil); err == nil || !strings.Contains(err.Error(), "early_stopping.monitor: val_loss requires a validation set") {
		t.Errorf("without: %v", err)
	}
}

func TestAVocabularyLargerThanTheEmbeddingIsRejected(t *testing.T) {
	words := text.NewCounter(text.Default())
	words.Add("three different words")
	tokens, err := words.Tokenizer()
	if err != nil {
		t.Fatal(err)
	}
	info := dataset.Info{Name: "texts", Input: []int{3}, Target: 1, Classes: 2, Preprocess: &dataset.Preprocess{Text: tokens}}
	data, err := dataset.NewMemory(info, nil, make([]float32, 12), []float32{0, 1, 0, 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		rows, numerics int
		want           string
	}{{4, 0, ""}, {3, 0, "token ids go up to 3 (set input_dim: 4"}, {3, numerics.V2, ""}} {
		j := job.Default()
		j.Loss, j.Numerics = "sparse_categorical_crossentropy", c.numerics
		j.Model = []job.Section{nn.NewEmbedding(c.rows, 1), &nn.Flatten{}, nn.NewDense(2, "softmax")}
		if _, err := New(j, data, nil); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("input_dim %d, numerics %d: got %v, want %q", c.rows, c.numerics, err, c.want)
		}
	}
}

func TestATableOfIDsLargerThanTheEmbeddingIsRejected(t *testing.T) {
	table := &dataset.Columns{IDs: []tabular.IDColumn{{Name: "user"}}, IDBins: 8}
	info := dataset.Info{Name: "csv", Input: []int{1}, Target: 1, Classes: 2}
	info.Preprocess = &dataset.Preprocess{Table: table}
	data, err := dataset.NewMemory(info, nil, make([]float32, 4), []float32{0, 1, 0, 1})
	if err != nil {
		t.Fatal(err)
	}
	for rows, want := range map[int]string{8: "<nil>", 7: "hashed to 8 rows (set input_dim: 8"} {
		j := job.Default()
		j.Loss = "sparse_categorical_crossentropy"
		j.Model = []job.Section{nn.NewEmbedding(rows, 1), &nn.Flatten{}, nn.NewDense(2, "softmax")}
		if _, err := New(j, data, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("input_dim %d: got %v, want %q", rows, err, want)
		}
	}
}

func TestNewNamesTheLineOfTheJob(t *testing.T) {
	for text, want := range map[string]string{
		"metrics: [accuracy, f1_score]": "j.yaml:8: metrics[1]: metric f1_score: ",
		"class_weight: [1, 2, 3]":       "j.yaml:8: class_weight: cannot be combined with the sample weights of dataset synthetic (use one or the other, as in Keras)",
	} {
		j, err := job.Parse("j.yaml", []byte(fmt.Sprintf(`
data: {synthetic: {samples: 40, features: 4, classes: 3}}
model:
  - dense: {units: 3, activation: softmax}
optimizer: adam
batch: {global: 8, microbatch: 4}
loss: sparse_categorical_crossentropy
%s
`, text)))
		if err != nil {
			t.Fatal(err)
		}
		train, _, err := j.Data.(*dataset.Synthetic).Generate()
		if err != nil {
			t.Fatal(err)
		}
		if train, err = train.Weigh(make([]float32, train.Len())); err != nil {
			t.Fatal(err)
		}
		if _, err = New(j, train, nil); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v,\nwant %s", err, want)
		}
	}
}

// An embedding must not mask a real token as padding.
func TestPaddingOfAnEmbeddingIsThatOfTheTexts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"texts/a/1.txt": "one two", "texts/b/1.txt": "two three", "corpus.txt": strings.Repeat("one, two\n", 9),
		"vocab.txt": "[UNK]\n[CLS]\n[SEP]\n[PAD]\n[MASK]\none\ntwo\nthree\n",
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	const texts, corpus = "text_folder: {path: texts, maxlen: 4, tokenizer: vocab.txt}", "corpus: {path: corpus.txt, sequence_length: 4}"
	for _, c := range []struct{ data, mask, want string }{
		{texts, "mask_zero: true, padding_id: 3", ""},
		{texts, "mask_zero: true", "masks id 0 as padding, but texts are padded with id 3 (set padding_id: 3)"},
		{"text_folder: {path: texts, maxlen: 4}", "mask_zero: true", ""},
		{"text_folder: {path: texts, maxlen: 4}", "mask_zero: true, padding_id: 1", "(set padding_id: 0)"},
		{corpus, "mask_zero: false", ""},
		{corpus, "mask_zero: true", `would mask the token "\n" as padding`},
		{"corpus: {path: corpus.txt, sequence_length: 4, tokenizer: vocab.txt}", "mask_zero: true, padding_id: 3", ""},
	} {
		end := "[global_average_pooling1d: {}, dense: {units: 2, activation: softmax}]"
		if strings.HasPrefix(c.data, "corpus") {
			end = "[dense: {units: 20, activation: softmax}]"
		}
		j, err := job.Parse("j.yaml", []byte(fmt.Sprintf(`
data: {%s}
model: [embedding: {input_dim: 20, output_dim: 2, %s}, %s
loss: sparse_categorical_crossentropy
`, c.data, c.mask, end[1:])))
		if err != nil {
			t.Fatal(err)
		}
		train, test, err := OpenData(t.Context(), j, dataset.Env{Dir: dir, CacheDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		_, err = New(j, train, test)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %s: got %v, want %q", c.data, c.mask, err, c.want)
		}
		if err := dataset.Close(train, test); err != nil {
			t.Error(err)
		}
	}
}

func TestOpenDataNamesTheLineOfTheJob(t *testing.T) {
	j, err := job.Parse("job.yaml", []byte("name: x\ndata: {idx: {train_images: no-such, train_labels: file}}\n"+
		"model: [flatten, {dense: {units: 10, activation: softmax}}]\nloss: sparse_categorical_crossentropy\noptimizer: adam\n"))
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = OpenData(t.Context(), j, dataset.Env{})
	if e := (*job.Error)(nil); !errors.As(err, &e) || e.Line != 2 || e.Field != "data" {
		t.Errorf("got %v", err)
	}
}
