package run

import (
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/family"
)

const (
	classLoss  = "loss: sparse_categorical_crossentropy"
	pretrained = "pretrained: $/model"
)

// newFineTuning returns a workspace with a table, and a tiny published model in the directory "model".
func newFineTuning(t *testing.T, model string) *workspace {
	w := newWorkspace(t, map[string]string{"t.csv": "text,pair,known,other,stars,tags\ngood film,fine,pos,x,40,a\nbad soup,the film,neg,y,10,a;b\nthe cafe,bad,neg,x,25,b\n"})
	w.Must(os.CopyFS(w.At("model"), os.DirFS("../family/testdata/"+model)))
	return w
}

func labeled(column string) string { return "data: {text_csv: {path: t.csv, label: " + column + "}}" }

// outputs returns the outputs of a checkpoint for a text, or for a pair with the text "fine", in the units of the targets.
func (w *workspace) outputs(snap *checkpoint.Snapshot, pair bool) []float32 {
	w.Helper()
	pre, err := dataset.DecodePreprocessing(snap.Data)
	w.Must(err)
	if pair && pre.Preprocess.Table == nil {
		pre, err = pre.OfColumns([]string{"text", "pair"}, 0)
		w.Must(err)
	}
	x := make([]float32, pre.InputLen())
	text := "the good soup was " + strings.Repeat("bad ", 9)
	if pair {
		row := map[string]string{"text": text, "pair": "fine"}
		w.Must(pre.Preprocess.Table.Encode(func(name string) string { return row[name] }, x))
	} else {
		pre.Text(text, x)
	}
	p, err := inference.NewPredictor(snap, pre.Input)
	w.Must(err)
	y, err := p.Predict(w.Context(), x)
	w.Must(err)
	pre.Restore(y)
	return y
}

// published returns the model in a directory as a checkpoint.
func (w *workspace) published(dir string) (*family.Model, *checkpoint.Snapshot) {
	w.Helper()
	m, err := family.Open(w.At(dir), family.Options{})
	w.Must(err)
	snap, err := m.Snapshot(w.At(dir + "/model.safetensors"))
	w.Must(err)
	return m, snap
}

func (w *workspace) wantClose(got, want []float32) {
	w.Helper()
	if !slices.EqualFunc(got, want, func(a, b float32) bool { return math.Abs(float64(a-b)) <= 2e-5*max(1, math.Abs(float64(b))) }) {
		w.Errorf("got the outputs %v, want %v", got, want)
	}
}

func (w *workspace) wantNote(t *step.Task, want string) {
	w.Helper()
	notes, err := t.Notes()
	w.Must(err)
	if !slices.ContainsFunc(notes, func(n dataset.Note) bool { return strings.Contains(n.Text, want) }) {
		w.Errorf("got the notes %v, want %q", notes, want)
	}
}

func TestAPublishedHeadIsKeptIfItHasTheClassesOfTheData(t *testing.T) {
	w := newFineTuning(t, "bert")
	_, published := w.published("model")
	kept := w.task(nil, labeled("known"), pretrained, classLoss)
	w.wantNote(kept, "the published head is kept (3 labels: pos, neutral, neg)")
	w.wantClose(w.outputs(kept.ForkStart(), false), w.outputs(published, false))

	replaced := w.task(nil, labeled("other"), pretrained, classLoss)
	w.wantNote(replaced, "the published output layer (3 labels: pos, neutral, neg) is dropped, and a new one is trained (2 labels: x, y)")
	w.wantNote(replaced, "randomly initialized: classifier")

	w.wantNote(w.task(nil, labeled("other"), "pretrained: {from: $/model, head: embedding}", classLoss), "does not use them: classifier.bias, classifier.weight")
}

func TestAPublishedHeadIsKeptForIDsAndForLabelsInAnotherCase(t *testing.T) {
	w := newFineTuning(t, "bert")
	_, published := w.published("model")
	w.Write("t.csv", []byte("text,ids,upper\ngood film,0,POS\nbad soup,2,NEG\nthe cafe,1,NEG\n"))
	for _, column := range []string{"ids", "upper"} {
		w.wantClose(w.outputs(w.task(nil, labeled(column), pretrained, classLoss).ForkStart(), false), w.outputs(published, false))
		w.wantNote(w.task(nil, labeled(column), pretrained, classLoss, "numerics: 4"), "is dropped")
	}
}

func TestAPublishedScoreKeepsItsUnits(t *testing.T) {
	w := newFineTuning(t, "bert-score")
	_, published := w.published("model")
	start := w.task(nil, "data: {csv: {path: t.csv, texts: [text, pair], target: stars}}", pretrained, "loss: mse").ForkStart()
	w.wantClose(w.outputs(start, true), w.outputs(published, true))
}

func TestARunNeedsItsPublishedModelOnlyToStart(t *testing.T) {
	for name, lines := range map[string][]string{
		"kept head": {labeled("known"), pretrained, classLoss, "lora: 2"},
		"pairs":     {"data: {csv: {path: t.csv, texts: [text, pair], target: other}}", pretrained, classLoss, "trainable_from: pooler"},
		"chats":     {"data: {chats: {path: chats.jsonl, sequence_length: 16}}", pretrained, classLoss, "lora: 2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFineTuning(t, map[bool]string{true: "llama", false: "bert"}[name == "chats"])
			w.Write("chats.jsonl", []byte(strings.Repeat(`{"prompt": "the", "completion": " soup"}`+"\n", 3)))
			first := w.task(nil, lines...)
			saveIn(t, w.At("run"), first.ForkStart())
			w.Must(os.RemoveAll(w.At("model")))

			j := w.Job(lines...)
			origin, err := w.loader.FindOrigin(t.Context(), j, w.At("run"), "")
			w.Must(err)
			resumed, err := w.loader.Task(t.Context(), j, origin.From)
			w.Must(err)
			defer closeData(resumed)
			if resumed.Trajectory != first.Trajectory {
				t.Errorf("the resumed run differs: %q", first.Identity().Differences("start", "resume", resumed.Identity()))
			}
			w.wantError("other", origin.From, lines[0], "pretrained: $/other", classLoss)
		})
	}
}

func TestAnExportComputesWhatTheRunDoes(t *testing.T) {
	for name, c := range map[string]struct {
		model  string
		lines  []string
		labels []string
	}{
		"new head":    {"sentences", []string{"data: {text_csv: {path: t.csv, label: other, maxlen: 6}}", classLoss}, []string{"x", "y"}},
		"lora":        {"xlm-roberta", []string{labeled("other"), classLoss, "lora: {rank: 2, alpha: 3}"}, []string{"x", "y"}},
		"binary":      {"distilbert", []string{labeled("other"), "loss: binary_crossentropy"}, []string{"y"}},
		"multi-label": {"roberta", []string{"data: {text_csv: {path: t.csv, label: tags, multi_label: ;}}", "loss: binary_crossentropy"}, []string{"a", "b"}},
		"pairs":       {"bert", []string{"data: {csv: {path: t.csv, texts: [text, pair], target: stars}}", "loss: mse"}, []string{"stars"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFineTuning(t, c.model)
			trained := w.task(nil, append(c.lines, pretrained)...).ForkStart()
			for _, tensor := range trained.Model {
				for i := range tensor.Data {
					tensor.Data[i] += float32(i%7-3) / 20
				}
			}
			w.Must(os.RemoveAll(w.At("model")))
			run, err := family.Restore(trained)
			w.Must(err)
			_, err = run.Export(w.At("tuned"))
			w.Must(err)
			m, exported := w.published("tuned")
			w.wantClose(w.outputs(exported, name == "pairs"), w.outputs(trained, name == "pairs"))
			if !slices.Equal(m.Labels, c.labels) || m.Dropped != nil {
				t.Errorf("the export has the labels %q and the unused tensors %q, want %q and none", m.Labels, m.Dropped, c.labels)
			}
			if _, err := run.Export(w.Path); err == nil || !strings.Contains(err.Error(), "no part of this export") {
				t.Errorf("got the error %v for a directory with other files", err)
			}
		})
	}
}

func TestAJobThatDoesNotFitItsPublishedModelIsRejected(t *testing.T) {
	w := newFineTuning(t, "sentences")
	w.wantNote(w.task(nil, labeled("other"), pretrained, classLoss), "the pooling of sentence-transformers is dropped")
	w.wantError("the layer classifier is new", nil, labeled("other"), pretrained, classLoss, "lora: {rank: 2, trainable: [pooler]}")
	w.wantError("without preprocessing of its own", nil, "data: {text_csv: {path: t.csv, label: other, tokenizer: model}}", pretrained, classLoss)
	w.wantError("one text column or a pair of them, not 3", nil, "data: {csv: {path: t.csv, texts: [text, pair, known], target: other}}", pretrained, classLoss)
	config, err := os.ReadFile(w.At("model/config.json"))
	w.Must(err)
	for change, want := range map[string]string{
		`"num_hidden_layers": 3`: "requires are missing: bert.encoder.layer.2.attention.self.query.weight",
		`"intermediate_size": 8`: "intermediate.dense.weight has the shape [12 8], which does not fit",
	} {
		w.Write("model/config.json", []byte(strings.Replace(string(config), "}", ", "+change+"}", 1)))
		w.wantError(want, nil, labeled("other"), pretrained, classLoss)
	}
}

func TestADirectoryNamedLikeAHubModelIsMarkedAsLocalSinceNumerics5(t *testing.T) {
	w := newFineTuning(t, "bert")
	w.Must(os.CopyFS(w.At("owner/name"), os.DirFS(w.At("model"))))
	for version, want := range map[string]bool{"numerics: 4": false, "numerics: 5": true} {
		task := w.task(nil, labeled("known"), "pretrained: ./owner/name", classLoss, version)
		origin, err := family.OriginOf(&task.Job.Maths)
		w.Must(err)
		if origin.Local != want {
			t.Errorf("%s: local is %v, want %v", version, origin.Local, want)
		}
	}
}
