package samples

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// table has forty homes.
func table() string {
	var b strings.Builder
	b.WriteString("town,size,note,price,kind\n")
	for i := range 40 {
		fmt.Fprintf(&b, "%s,%d,%s,%d,%s\n", []string{"Ulm", "<b>Bonn</b>", "Jena"}[i%3], 40+i, []string{"", "x"}[i%2], 200000+1000*i, []string{"flat", "house"}[i%2])
	}
	return b.String()
}

// photo returns an image file with one bright column.
func photo(t *testing.T, at int) string {
	img := image.NewGray(image.Rect(0, 0, 12, 12))
	for y := range 12 {
		img.SetGray(at%12, y, color.Gray{uint8(200 + at)})
	}
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// write writes files and returns their directory.
func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// taskOf returns the task of a job file whose data are in a directory.
func taskOf(t *testing.T, dir, text string) *train.Task {
	t.Helper()
	j, err := job.Parse("job.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	data, test, err := train.OpenData(t.Context(), j, dataset.Env{Dir: dir, CacheDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := dataset.Close(data, test); err != nil {
			t.Error(err)
		}
	})
	task, err := train.NewTask(j, data, test)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

// record trains a task with a Recorder in a directory, and returns its results.
func record(t *testing.T, dir string, task *train.Task) Results {
	t.Helper()
	log := &testlog.Text{}
	r := New(dir, log.Logger())
	r.predictions.rest, r.matrices.rest = 0, 0
	if _, err := train.FitStates(t.Context(), task, 1, r.Watch(t.Context())); err != nil {
		t.Fatal(err)
	}
	r.Close()
	if log.String() != "" {
		t.Error(log)
	}
	return r.Results()
}

const settings = "batch: {global: 10, microbatch: 5}\nepochs: 2\n"

// The samples of each kind of data are shown as people know them.
func TestSamplesAreShownInReadableForm(t *testing.T) {
	t.Parallel()
	photos, texts := map[string]string{}, map[string]string{}
	for i := range 12 {
		photos[fmt.Sprintf("%s/%d.png", []string{"Füchse & <i>Hasen</i>", "7"}[i%2], i)] = photo(t, i)
		texts[fmt.Sprintf("%s/%d.txt", []string{"bad", "good"}[i%2], i)] = []string{"A <script>bad</script> film", "A good film"}[i%2]
	}
	homes := map[string]string{"homes.csv": table()}
	for name, c := range map[string]struct {
		files map[string]string
		job   string
		want  string // of the first sample
		part  string
	}{
		"images": {photos, `
data: {image_folder: {path: ., size: [12, 12], color: gray}}
model: [flatten, {dense: {units: 2, activation: softmax}}]
loss: sparse_categorical_crossentropy`, `image "" is 7: 2 classes`, observe.Training},
		"texts": {texts, `
data: {text_folder: {path: ., num_words: 20, maxlen: 6}}
model: [{embedding: {input_dim: 20, output_dim: 4}}, flatten, {dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy`, `"a script bad script film" is bad: 2 classes`, observe.Training},
		"texts to continue": {map[string]string{"text.txt": strings.Repeat("no, no;\n", 40)}, `
data: {corpus: {path: ., sequence_length: 6}}
model: [{embedding: {input_dim: 6, output_dim: 8}}, {dense: {units: 6, activation: softmax}}]
loss: sparse_categorical_crossentropy`, `"; no," is "n": 3 classes`, observe.Training},
		"classes of a table": {homes, `
numerics: 5
data: {csv: {path: homes.csv, target: kind, missing: median}}
model: [{dense: {units: 2, activation: softmax}}]
loss: categorical_crossentropy
validation: {split: 0.5}`, `"town: <b>Bonn</b>, size: 62, note: –, price: 222000" is flat: 2 classes`, observe.Validation},
		"numbers of a table": {homes, `
data: {csv: {path: homes.csv, target: price, ignore: [note], keep_order: true}}
model: [{dense: {units: 1}}]
loss: mean_squared_error`, `"town: <b>Bonn</b>, size: 41, kind: house" is 201000: 1 value`, observe.Training},
		"several outputs": {homes, `
data: {csv: {path: homes.csv, targets: [price, kind], ignore: [note], keep_order: true}}
model: [{dense: {units: 4, name: all}}, {dense: {units: 1, name: price}}, {dense: {units: 2, activation: softmax, name: kind, inputs: all}}]
outputs: [{layer: price, loss: mean_squared_error}, {layer: kind, loss: sparse_categorical_crossentropy}]`, `"town: <b>Bonn</b>, size: 41" is 201000: 1 value; kind house: 2 classes`, observe.Training},
		"numbers": {nil, `
data: {synthetic: {samples: 40, test_samples: 1, features: 12, classes: 3}}
model: [{dense: {units: 3, activation: softmax}}]
loss: sparse_categorical_crossentropy`, `8 numbers is 0: 3 classes`, observe.Training},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := record(t, t.TempDir(), taskOf(t, writeFiles(t, c.files), c.job+"\n"+settings))
			p := r.Samples
			if p == nil || p.Epoch != 2 || len(p.Earlier) != 1 || p.Part != c.part {
				t.Fatalf("got %+v, want epoch 2 and an earlier one of %s", p, c.part)
			}
			if got := describe(p.Samples[0]); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

// describe puts a prediction into words.
func describe(p observe.Prediction) string {
	text := fmt.Sprintf("%q", p.Text)
	if strings.HasSuffix(p.Text, ", …") {
		text = fmt.Sprintf("%d numbers", strings.Count(p.Text, ", "))
	}
	if strings.HasPrefix(p.Picture, "data:image/png;base64,") {
		text = "image " + text
	}
	text += " is " + predicted(p.Label, p.Output, p.Right)
	for _, o := range p.Others {
		text += "; " + o.Name + " " + predicted(o.Label, o.Output, o.Right)
	}
	return text
}

func predicted(label string, output []observe.Choice, right *bool) string {
	if right == nil {
		return fmt.Sprintf("%s: %d value", label, len(output))
	}
	if *right != (output[0].Class == label) {
		return "a contradiction"
	}
	return fmt.Sprintf("%s: %d classes", label, len(output))
}

// Nothing that a job can have is too much for a Recorder, which would take its node with it.
func TestEveryJobHasPredictions(t *testing.T) {
	t.Parallel()
	for _, f := range testjobs.Whole() {
		t.Run(f.Name, func(t *testing.T) {
			t.Parallel()
			task := taskOf(t, "", string(f.Text))
			if r := record(t, t.TempDir(), task); r.Samples == nil || len(r.Samples.Samples) == 0 {
				t.Errorf("got %+v", r)
			}
		})
	}
}
