package diagnose_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// table returns a CSV file with n rows.
func table(header string, n int, row func(i int) string) string {
	lines := []string{header}
	for i := range n {
		lines = append(lines, row(i))
	}
	return strings.Join(lines, "\n") + "\n"
}

// taskOf builds a job whose data is the file data.csv.
func taskOf(t *testing.T, csv, text string) *step.Task {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "data.csv"), []byte(csv), 0o644); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(text, "optimizer:") {
		text += "\noptimizer: {adam: 0.02}"
	}
	j, err := job.Parse("job.yaml", []byte(strings.ReplaceAll(text, "data.csv", filepath.Join(dir, "data.csv"))))
	if err != nil {
		t.Fatal(err)
	}
	train, test, err := task.OpenData(t.Context(), j, dataset.Env{CacheDir: dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dataset.Close(train, test) })
	built, err := step.NewTask(j, train, test)
	if err != nil {
		t.Fatal(err)
	}
	return built
}

// onTrain returns a model with the given parameters, followed by zeros, and its training set.
func onTrain(built *step.Task, params ...float32) diagnose.Subject {
	all := make([]float32, built.Model.NumParams())
	copy(all, params)
	return diagnose.Subject{Task: &built.Task, Params: all, Data: built.Train, Split: "train"}
}

func memory(t *testing.T, info dataset.Info, x, y []float32) dataset.Dataset {
	t.Helper()
	d, err := dataset.NewMemory(info, nil, x, y)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func wantTexts(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("got %q, want texts that contain %q", got, want)
	}
}

func textsOf(notes []dataset.Note) (all []string) {
	for _, n := range notes {
		all = append(all, map[bool]string{true: "warning: "}[n.Warning]+n.Text)
	}
	return all
}

var (
	// rare has 20 rows. The class is b for x from 15.
	rare = table("x,y", 20, func(i int) string { return fmt.Sprintf("%d,%c", i, "ab"[i/15]) })
	// line has y = 10 x and z = 3 - x for x from 0 to 19.
	line = table("x,y,z", 20, func(i int) string { return fmt.Sprintf("%d,%d,%d", i, 10*i, 3-i) })
)

const (
	raw     = "data: {csv: {path: data.csv, target: y, normalize: none}}\n"
	sigmoid = "model: [{dense: {units: 1, activation: sigmoid}}]\nloss: binary_crossentropy\n"
	softmax = "model: [{dense: {units: 2, activation: softmax}}]\n"
	linear  = "model: [{dense: {units: 1}}]\nloss: mean_squared_error\n"
)

// The baselines are those of scikit-learn's DummyClassifier and DummyRegressor.
func TestComparisonsHaveTheRightValues(t *testing.T) {
	const frequent, rmse = "most frequent class", "root_mean_squared_error"
	std := math.Sqrt(399.0 / 12) // of 0 to 19
	type want struct {
		metric, rule    string
		model, baseline float64
		beats           bool
	}
	for _, c := range []struct {
		name, csv, job string
		params         []float32
		want           []want
	}{
		{"sigmoid", rare, raw + sigmoid, []float32{1, -12.5}, []want{{"accuracy", frequent, 0.9, 0.75, true}}},
		{"class ids", rare, raw + softmax + "loss: sparse_categorical_crossentropy", []float32{0, 1, 0, -7.5}, []want{
			{"accuracy", frequent, 0.65, 0.75, false},
			{"log_loss", "class frequencies", 1.3051470, 0.5623351, false}, {"auc", "class frequencies", 1, 0.5, true},
		}},
		{"one-hot", rare, raw + softmax + "loss: categorical_crossentropy", []float32{0, 1, 0, -14.5}, []want{{"accuracy", frequent, 1, 0.75, true}}},
		{"class weights", rare, raw + sigmoid + "class_weight: balanced", []float32{1, -8.5}, []want{{"balanced_accuracy", frequent, 0.8, 0.5, true}}},
		{"number", line, "data: {csv: {path: data.csv, target: y, ignore: [z]}}\n" + linear, []float32{0.5}, []want{{rmse, "mean", 5 * std, 10 * std, true}}},
		{"numbers", line, "data: {csv: {path: data.csv, targets: [y, z]}}\nmodel: [{dense: {units: 2}}]\nloss: huber", []float32{1, 0},
			[]want{{rmse, "mean", std / 2, 5.5 * std, true}}},
		{"outputs", line, `data: {csv: {path: data.csv, targets: [y, z]}}
model: [{dense: {units: 1, name: z}}, {dense: {units: 1, name: y}}]
outputs: [{layer: y, loss: huber}, {layer: z, loss: huber}]`, []float32{-1},
			[]want{{"y_" + rmse, "mean", 10 * std, 10 * std, false}, {"z_" + rmse, "mean", 0, std, true}}},
		{"sample weights", table("x,y,w", 20, func(i int) string { return fmt.Sprintf("%d,%d,%d", i, 10*(i%2), 1+8*(i%2)) }),
			"data: {csv: {path: data.csv, target: y, sample_weight: w, normalize_target: none}}\n" + linear, []float32{0, 10},
			[]want{{"weighted_" + rmse, "mean", math.Sqrt(10), 3, false}}},
		{"time order", line, "data: {csv: {path: data.csv, target: y, numeric: [z], split_by_time: x}}\n" + linear, []float32{-0.5},
			[]want{{rmse, "last value", 5 * std, 10, false}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := diagnose.Assess(t.Context(), onTrain(taskOf(t, c.csv, c.job), c.params...))
			if slices.ContainsFunc(a.Comparisons, func(c report.Comparison) bool { return c.Metric == "log_loss" }) {
				t.Errorf("the released list has a new kind of entry: %+v", a.Comparisons)
			}
			all := slices.Concat(a.Comparisons, a.Probabilities)
			if !slices.EqualFunc(all, c.want, func(got report.Comparison, w want) bool {
				return got.Metric == w.metric && got.Rule == w.rule && got.Beats == w.beats && got.Samples == 20 &&
					math.Abs(float64(got.Model)-w.model) < 1e-4 && math.Abs(float64(got.Baseline)-w.baseline) < 1e-4
			}) {
				t.Errorf("got %+v, want %+v", a, c.want)
			}
			if warned := len(a.Warnings) > 0; warned == c.want[0].beats {
				t.Errorf("warnings: %q", a.Warnings)
			}
		})
	}
}

func TestKnownMetricsAreNotComputedAgain(t *testing.T) {
	s := onTrain(taskOf(t, rare, raw+sigmoid))
	s.Params, s.Known = nil, []report.Value{{Name: "loss", Value: 3}, {Name: "binary_accuracy", Value: 0.86}}
	a := diagnose.Assess(t.Context(), s)
	wantTexts(t, a.Warnings)
	wantTexts(t, []string{fmt.Sprint(a.Comparisons)},
		"[accuracy 0.86 on 20 train samples, baseline 0.75 (most frequent class)]")
}

func TestASmallGainBarelyBeatsTheBaseline(t *testing.T) {
	s := onTrain(taskOf(t, line, "data: {csv: {path: data.csv, target: y, ignore: [z]}}\n"+linear))
	s.Params, s.Known = nil, []report.Value{{Name: "root_mean_squared_error", Value: 56}}
	wantTexts(t, diagnose.Assess(t.Context(), s).Warnings,
		"the model barely beats the baseline: root_mean_squared_error 56 on 20 train samples, baseline 57.6628 (mean)")
}

func TestMaskedTimestepsAreNotCompared(t *testing.T) {
	j, err := job.Parse("job.yaml", []byte(`data: mnist
model: [{embedding: {input_dim: 3, output_dim: 2, mask_zero: true}}, {activation: softmax}]
loss: sparse_categorical_crossentropy
optimizer: adam`))
	if err != nil {
		t.Fatal(err)
	}
	d := memory(t, dataset.Info{Input: []int{4}, Target: 4, Classes: 2, Sequence: true}, []float32{1, 0, 0, 0, 1, 1, 2, 0}, []float32{1, 0, 0, 0, 1, 1, 0, 0})
	built, err := step.NewTask(j, d, nil)
	if err != nil {
		t.Fatal(err)
	}
	a := diagnose.Assess(t.Context(), onTrain(built, 0, 1, 0, 1, 1, 0))
	if len(a.Comparisons) != 1 || a.Comparisons[0].Model != 1 || a.Comparisons[0].Baseline != 0.75 {
		t.Errorf("got %+v, want the accuracies 1 and 0.75", a)
	}
}

func TestCausesAreFoundBeforeTraining(t *testing.T) {
	texts := table("text,x,y", 20, func(i int) string { return fmt.Sprintf("dear sir word%d,%d,%c", i%4, i, "ab"[i%2]) })
	textJob := func(data, embedding, pool string) string {
		return "data: {" + data + "}\nloss: binary_crossentropy\nmodel: [{embedding: {input_dim: 9, output_dim: 2" + embedding + "}}, " + pool +
			", {dense: {units: 1, activation: sigmoid}}]"
	}
	text := func(options string) string {
		return "text_csv: {path: data.csv, text: text, label: y, " + options + "}"
	}
	const average, norm = "global_average_pooling1d", "model: [batch_normalization, {dense: {units: 1, activation: sigmoid}}]\nloss: binary_crossentropy\n"
	regression := func(activation string) string {
		return "numerics: 13\ndata: {csv: {path: data.csv, target: y}}\nloss: huber\n" +
			"model: [{dense: {units: 1, activation: " + activation + "}}]"
	}
	for _, c := range []struct{ name, csv, job, want string }{
		{"truncated", texts, textJob(text("maxlen: 2, truncating: post"), "", average), "100 % of the training samples have the same input"},
		{"padding", texts, textJob(text("maxlen: 30"), "", average), "90 % of the tokens are padding, which layer global_average_pooling1d averages"},
		{"padding in 2D", texts, textJob(text("maxlen: 30"), ", mask_zero: true", "{reshape: {target_shape: [30, 1, 2]}}, global_average_pooling2d"), "90 % of the tokens"},
		{"padding in a table", texts, textJob("csv: {path: data.csv, target: y, texts: [text], text_options: {maxlen: 12, split: \" \", padding: pre, truncating: pre}}", ", inputs: text", average), "75 % of the tokens"},
		{"masked", texts, textJob(text("maxlen: 30"), ", mask_zero: true", average), ""},
		{"little padding", texts, textJob(text("maxlen: 6"), "", average), ""},
		{"microbatch", rare, raw + norm + "batch: {global: 4, microbatch: 1}", "does not work with a microbatch size of 1"},
		{"larger microbatch", rare, raw + norm + "batch: {global: 4, microbatch: 4}", ""},
		{"relu", line, regression("relu"), "relu can't reach 50 % of the targets"},
		{"tanh", line, regression("tanh"), "tanh can't reach 40 % of the targets"},
		{"linear", line, regression("linear"), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			built := taskOf(t, c.csv, c.job)
			before := textsOf(diagnose.Causes(t.Context(), &built.Task))
			after := diagnose.Assess(t.Context(), onTrain(built)).Warnings
			if c.want == "" {
				wantTexts(t, before)
				wantTexts(t, after, "does not beat the baseline")
				return
			}
			wantTexts(t, before, c.want)
			wantTexts(t, after, "does not beat the baseline", c.want)
		})
	}
}

func TestLaggingStatisticsAreReportedBeforeAndAfterTraining(t *testing.T) {
	csv := table("x,y", 64, func(i int) string { return fmt.Sprintf("%d,%c", 1000+i, "ab"[i/32]) })
	for momentum, want := range map[float64][]string{
		0.99: {"40 steps are too few for the moving statistics", "accuracy 0.5 on 64 train samples, but 1 in training mode"},
		0.5:  nil,
	} {
		built := taskOf(t, csv, raw+fmt.Sprintf("model: [{batch_normalization: {momentum: %g}}, {dense: {units: 1, activation: sigmoid}}]\n", momentum)+
			"loss: binary_crossentropy\nbatch: {global: 64, microbatch: 64}\nepochs: 40")
		notes, err := built.Describe(nil, false)
		if err != nil {
			t.Fatal(err)
		}
		s, mean := onTrain(built), float32(1031.5*(1-math.Pow(momentum, 40)))
		for _, w := range built.Model.Tensors() {
			s.Params[w.Off] = map[string]float32{"gamma": 1, "moving_mean": mean, "moving_variance": 1, "kernel": 1}[path.Base(w.Name)]
		}
		all := append(textsOf(notes), diagnose.Assess(t.Context(), s).Warnings...)
		wantTexts(t, slices.DeleteFunc(all, func(s string) bool { return !strings.Contains(s, "moving statistics") }), want...)
	}
}

func TestSamplesInTwoSplitsAreCounted(t *testing.T) {
	split := func(x ...float32) dataset.Dataset { // the label is the last digit, and the input the rest
		y := make([]float32, len(x))
		for i, v := range x {
			x[i], y[i] = float32(int(v)/10), float32(int(v)%10)
		}
		return memory(t, dataset.Info{Input: []int{1}, Target: 1}, x, y)
	}
	many := make([]float32, 200)
	many[0] = 33
	train, validation, test := split(11, 66, 22, 44, 33), split(11, 11, 25, 33), split(many...)
	wantTexts(t, textsOf(diagnose.Overlap(t.Context(), train, validation, test, diagnose.Thorough)),
		"warning: 3 of 4 validation samples and 1 of 200 test samples also occur in the training set")
	if notes := diagnose.Overlap(t.Context(), train, nil, test, diagnose.Quick); len(notes) != 1 || notes[0].Warning {
		t.Errorf("got %+v, want no warning for 0.5 %%", notes)
	}
	wantTexts(t, textsOf(diagnose.Overlap(t.Context(), train, validation, nil, 280)), "warning: at least 2 of 4 validation samples")
}

func TestEqualSamplesOfAClickLogAreNoDuplicates(t *testing.T) {
	const seed, trained, heldOut = 1, 3000, 800
	t.Log("seed", seed)
	for _, c := range []struct {
		name    string
		inputs  int     // the number of possible inputs
		rate    float64 // of the positive class, in the mean
		copies  int     // held-out samples that repeat a training sample
		warning bool
	}{
		{"few inputs, rare clicks", 27, 0.02, 0, false},
		{"few inputs, balanced classes", 27, 0.5, 0, false},
		{"many inputs, rare clicks", 200_000, 0.02, 0, false},
		{"copies, rare clicks", 200_000, 0.02, 200, true},
		{"copies, balanced classes", 200_000, 0.5, 100, true},
	} {
		random := rand.New(rand.NewPCG(seed, 0))
		x, y := make([]float32, trained+heldOut), make([]float32, trained+heldOut)
		for i := range x {
			input := random.IntN(c.inputs)
			x[i] = float32(input)
			if random.Float64() < c.rate*float64(1+input%3)/2 { // the input is informative
				y[i] = 1
			}
		}
		copy(x[trained:], x[:c.copies])
		copy(y[trained:], y[:c.copies])
		info := dataset.Info{Input: []int{1}, Target: 1}
		train, test := memory(t, info, x[:trained], y[:trained]), memory(t, info, x[trained:], y[trained:])
		notes := diagnose.Overlap(t.Context(), train, nil, test, diagnose.Thorough)
		if warning := len(notes) > 0 && notes[0].Warning; warning != c.warning {
			t.Errorf("%s: got the notes %+v", c.name, notes)
		}
	}
}

// huge is a dataset of a billion samples that counts its reads.
type huge struct {
	dataset.Dataset
	reads atomic.Int64
}

func (h *huge) Len() int { return 1e9 }

func (h *huge) Read(i int, x, y []float32) (uint64, error) {
	h.reads.Add(1)
	return h.Dataset.Read(i%h.Dataset.Len(), x, y)
}

func TestAHugeSplitIsSampled(t *testing.T) {
	s := onTrain(taskOf(t, rare, raw+sigmoid), 1, -12.5)
	d := &huge{Dataset: s.Data}
	s.Data, s.Split = d, "test"
	c := diagnose.Assess(t.Context(), s).Comparisons[0]
	if d.reads.Load() != 100_000 || c.Samples != 100_000 || math.Abs(float64(c.Model)-0.9) > 0.01 || math.Abs(float64(c.Baseline)-0.75) > 0.01 {
		t.Errorf("got %v after %d reads", c, d.reads.Load())
	}
}

func TestAFailureIsOnlyAWarning(t *testing.T) {
	s := onTrain(taskOf(t, rare, raw+sigmoid))
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	wantTexts(t, diagnose.Assess(canceled, s).Warnings, "context canceled")
	s.Params = nil
	wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, "could not be compared with a baseline: panic")
}

func TestATieDoesNotBeatTheBaseline(t *testing.T) {
	s := onTrain(taskOf(t, rare, raw+sigmoid+"class_weight: balanced"))
	s.Known = []report.Value{{Name: "balanced_accuracy", Value: 0.5 + 1e-8}}
	wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, "does not beat the baseline")
}

// The values are those of log_loss and roc_auc_score in scikit-learn 1.9.1.
func TestARareClassIsJudgedByItsProbabilities(t *testing.T) {
	const data = "data: {csv: {path: data.csv, target: y, normalize: none, %s}}\n"
	// The class is b for the x from 80 that are even, so 55 of the 900 pairs have the wrong order.
	csv := table("x,y,w", 100, func(i int) string {
		class := i / 80 * (1 - i%2)
		return fmt.Sprintf("%d,%c,%d", i, "ab"[class], 1+i%3*(1-class))
	})
	for _, c := range []struct {
		weights, prefix     string
		slope, bias         float32
		loss, baseline, auc float64
		warning, note       []string
	}{
		{"ignore: [w]", "", 0.02, -3.3, 0.2606639, 0.3250830, 845.0 / 900, nil,
			[]string{"--threshold 0.153"}}, // x = 79 has the probability 0.1519, and x = 80 has 0.1545
		{"sample_weight: w", "weighted_", 0.02, -3.9, 0.1712256, 0.2078073, 0.9421348, nil,
			[]string{"--threshold 0.09"}},
		{"ignore: [w]", "", 0.01, -5, 0.4224487, 0.3250830, 845.0 / 900,
			[]string{"class b has the rate 0.1 and the mean prediction 0.0114"}, []string{"--threshold 0.0147"}},
		{"ignore: [w]", "", 0, 0, math.Ln2, 0.3250830, 0.5, []string{"does not beat the baseline: accuracy"}, nil},
	} {
		for model, params := range map[string][]float32{
			sigmoid: {c.slope, c.bias}, softmax + "loss: categorical_crossentropy": {0, c.slope, 0, c.bias},
		} {
			a := diagnose.Assess(t.Context(), onTrain(taskOf(t, csv, fmt.Sprintf(data, c.weights)+model), params...))
			wantTexts(t, a.Warnings, c.warning...)
			wantTexts(t, a.Notes, c.note...)
			got := diagnose.Decisive(a)
			if len(got) != 2 || got[0].Metric != c.prefix+"log_loss" || got[1].Metric != c.prefix+"auc" {
				t.Fatalf("got %+v", a)
			}
			values := []report.Number{got[0].Model, got[0].Baseline, got[1].Model}
			isClose := func(a report.Number, b float64) bool { return math.Abs(float64(a)-b) < 1e-6 }
			if !slices.EqualFunc(values, []float64{c.loss, c.baseline, c.auc}, isClose) {
				t.Errorf("got %v, want %+v", got, c)
			}
		}
	}
}

func TestALogarithmicTargetHasTheGeometricMeanAsItsBaseline(t *testing.T) {
	csv := table("x,y", 20, func(i int) string { return fmt.Sprintf("%d,%d", i, 1+i%2*99) })
	a := diagnose.Assess(t.Context(), onTrain(taskOf(t, csv, "data: {csv: {path: data.csv, target: y, normalize_target: log}}\n"+linear)))
	wantTexts(t, a.Warnings, "baseline 63.957 (geometric mean)") // the errors of 10 are 9 and 90
}

func TestTheHistoryShowsLikelyCauses(t *testing.T) {
	s := onTrain(taskOf(t, rare, raw+sigmoid))
	epoch := func(train, validation report.Number) report.Epoch {
		return report.Epoch{Train: []report.Number{train}, Validation: []report.Number{validation}}
	}
	for want, last := range map[string]report.Epoch{"hardly changed in 2 epochs": epoch(0.999, 1), "the model overfits": epoch(0.5, 2)} {
		s.History = []report.Epoch{epoch(1, 1), last}
		wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, "does not beat the baseline", want)
	}
	s.History[1] = epoch(0.5, 0.6)
	wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, "does not beat the baseline")
}

func TestAssessingAChatModelKeepsNoActivations(t *testing.T) {
	const length, layers = 32, 24
	llama, _ := filepath.Abs("../../family/testdata/llama")
	chats := filepath.Join(t.TempDir(), "chats.jsonl")
	if err := os.WriteFile(chats, []byte(`{"prompt": "`+strings.Repeat(" the", 6)+`", "completion": " soup"}`), 0o644); err != nil {
		t.Fatal(err)
	}
	data := fmt.Sprintf("data: {chats: {path: '%s', sequence_length: %d}}\nloss: sparse_categorical_crossentropy\nbatch: 1\n", chats, length)
	tiny := taskOf(t, "", data+"pretrained: '"+llama+"'")
	j, err := job.Parse("job.yaml", fmt.Appendf(nil, "%smodel:\n- embedding: {input_dim: %d, output_dim: 64}\n%s- dense: {units: %[2]d, activation: softmax}", data,
		tiny.Train.Info().Classes, strings.Repeat("- transformer_decoder: {intermediate_dim: 256, num_heads: 2}\n", layers)))
	if err != nil {
		t.Fatal(err)
	}
	deep, err := step.NewTask(j, tiny.Train, nil)
	if err != nil {
		t.Fatal(err)
	}
	subject := onTrain(deep)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	a := diagnose.Assess(t.Context(), subject)
	runtime.ReadMemStats(&after)
	_, all := deep.Model.WorkspaceBytes(1, tiny.Train.Info().Longest)
	if used := int(after.TotalAlloc - before.TotalAlloc); len(a.Comparisons) != 1 || used > all/2 {
		t.Errorf("%v takes %d bytes, and the activations of all layers %d", a, used, all)
	}
}
