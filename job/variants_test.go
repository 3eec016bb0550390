package job

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/dlnode/dlnode/dataset"
)

// plain is a job in full, by which the other forms are judged.
const plain = `name: forms
data: {synthetic: {samples: 100, features: 8, classes: 3}}
model:
  - dense: {units: 10, activation: relu, kernel_initializer: he_normal}
  - activation: {kind: tanh}
  - dropout: {rate: 0.2}
  - dense: {units: 3, activation: softmax}
loss: mean_squared_error
metrics: [mean_absolute_error]
optimizer: {adam: {learning_rate: 0.002}}
batch: {global: 64}
epochs: 10
validation: {split: 0.2}
early_stopping: {monitor: val_mean_absolute_error, patience: 3, restore_best: true}
`

// canonicalOf returns what the run fingerprint is made of.
func canonicalOf(t *testing.T, text []byte) []byte {
	t.Helper()
	j, err := Parse("job.yaml", text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return j.Canonical()
}

func TestAJobHasOneFingerprintInAllItsForms(t *testing.T) {
	want := canonicalOf(t, []byte(plain))
	forms := map[string]string{}
	// A pair of each line is the line of the full form and another one.
	for name, change := range map[string][2]string{
		"number of epochs with a zero":  {"epochs: 10", "epochs: 010"},
		"number in quotes":              {"epochs: 10", `epochs: "10"`},
		"alias of a number":             {"units: 10", "units: &n 10"},
		"batch as a number":             {"batch: {global: 64}", "batch: 64"},
		"batch size of Keras":           {"batch: {global: 64}", "batch_size: 64"},
		"validation as a number":        {"validation: {split: 0.2}", "validation: 0.2"},
		"validation split of Keras":     {"validation: {split: 0.2}", "validation_split: 0.2"},
		"dropout as a number":           {"dropout: {rate: 0.2}", "dropout: 0.2"},
		"dropout of Keras":              {"dropout: {rate: 0.2}", "Dropout: 0.2"},
		"activation as a layer":         {"activation: {kind: tanh}", "tanh"},
		"activation as a value":         {"activation: {kind: tanh}", "activation: tanh"},
		"activation of Keras":           {"activation: relu", "activation: ReLU"},
		"initializer of Keras":          {"he_normal", "HeNormal"},
		"mse":                           {"mean_squared_error", "mse"},
		"loss of Keras":                 {"mean_squared_error", "MeanSquaredError"},
		"mae":                           {"[mean_absolute_error]", "[mae]"},
		"one metric":                    {"[mean_absolute_error]", "mae"},
		"val_mae":                       {"val_mean_absolute_error", "val_mae"},
		"lr":                            {"learning_rate", "lr"},
		"adam with a rate":              {"adam: {learning_rate: 0.002}", "adam: 0.002"},
		"Adam":                          {"adam:", "Adam:"},
		"the kind as a field":           {"{adam: {learning_rate: 0.002}}", "{name: adam, learning_rate: 0.002}"},
		"Keras' configuration":          {"{adam: {learning_rate: 0.002}}", "{class_name: Adam, config: {learning_rate: 0.002}}"},
		"a layer with a type":           {"dropout: {rate: 0.2}", "{type: Dropout, rate: 0.2}"},
		"a rate in quotes":              {"learning_rate: 0.002", "learning_rate: '0.002'"},
		"rate beside the optimizer":     {"optimizer: {adam: {learning_rate: 0.002}}", "optimizer: adam\nlr: 0.002"},
		"rate without an optimizer":     {"optimizer: {adam: {learning_rate: 0.002}}", "learning_rate: 2e-3"},
		"restore_best_weights":          {"restore_best", "restore_best_weights"},
		"yes":                           {"restore_best: true", "restore_best: yes"},
		"a place for anchors":           {"name: forms", "x-common: &b {global: 64}\nname: forms"},
		"tab after a colon":             {"epochs: 10", "epochs:\t10\t# ten"},
		"tabs in a list":                {"[mean_absolute_error]", "[\n\tmean_absolute_error\n\t]"},
		"tabs that indent":              {"batch: {global: 64}", "batch:\n\tglobal: 64"},
		"a non-breaking space":          {"epochs: 10", "epochs:\u00a010"},
		"an empty line with a tab":      {"epochs: 10", "\t\nepochs: 10"},
		"trailing comma":                {"global: 64}", "global: 64,}"},
		"merge of a merge":              {"batch: {global: 64}", "x-a: &a {global: 64}\nx-b: &b {<<: *a}\nbatch: {<<: *b}"},
		"a merged name that is overset": {"{learning_rate: 0.002}", "{<<: {learning_rate: 1}, lr: 0.002}"},
	} {
		forms[name] = strings.Replace(plain, change[0], change[1], 1)
		if forms[name] == plain {
			t.Fatalf("%s: the form is the full one", name)
		}
	}
	forms["YAML 1.2"] = "# a job\n%YAML 1.2\n---\n" + plain
	forms["YAML 1.1"] = "%YAML 1.1\n---\n" + plain
	forms["end of the document"] = plain + "...\n"
	forms["a second, empty document"] = "---\n" + plain + "---\n"
	forms["in Markdown"] = "```yaml\n" + plain + "```\n"
	forms["in a chat"] = "Here is your job, with a model of 4 layers:\n\n```yaml job.yaml\n" + plain + "```\n\nStart it:\n```bash\ndlnode run job.yaml\n```\n"
	forms["without the first fence"] = plain + "```\n"
	forms["bullets"] = strings.NewReplacer("  - dense", "  • dense", "  - drop", "  –\u00a0drop", "  - act", "  * act").Replace(plain)
	forms["curly quotes"] = strings.NewReplacer("relu", "“relu”", "tanh", "‘tanh’", "[mean_absolute_error]", "[“mean_absolute_error”]", "name: forms", "name: „forms“").Replace(plain)
	forms["Windows"] = strings.ReplaceAll(plain, "\n", "\r\n")
	forms["old Mac"] = strings.ReplaceAll(plain, "\n", "\r")
	forms["byte order mark"] = "\ufeff" + plain
	forms["UTF-16"] = string(utf16Of(plain))
	forms["no line end"] = strings.TrimSpace(plain)
	for name, text := range forms {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := canonicalOf(t, []byte(text)); !bytes.Equal(got, want) {
				t.Errorf("%s\nis another job: %v", text, Diff(got, want))
			}
		})
	}
}

// utf16Of returns a text as Windows' Notepad saves it under "Unicode".
func utf16Of(text string) []byte {
	out := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(text)) {
		out = append(out, byte(u), byte(u>>8))
	}
	return out
}

func TestDuplicateAndRecursiveFieldsAreErrors(t *testing.T) {
	for name, c := range map[string][2]string{
		"a field under two names":   {"epochs: 10", "batch_size: 3\nepochs: 10"},
		"two learning rates":        {"epochs: 10", "lr: 3\nepochs: 10"},
		"an alias that has no end":  {"model:", "x: &a {residual: {layers: [*a]}}\nmodel:\n  - *a"},
		"a job made of itself":      {"model:\n", "model: &m\n  - residual: {layers: *m}\n"},
		"a rate that is not wanted": {"optimizer: {adam: {learning_rate: 0.002}}", "optimizer: {adam: 0.002}\nlearning_rate: 0.1"},
	} {
		if j, err := Parse("job.yaml", []byte(strings.Replace(plain, c[0], c[1], 1))); err == nil {
			t.Errorf("%s: no error, but %s", name, j.Canonical())
		}
	}
}

func TestAPathInPlaceOfADataSetLeadsToInit(t *testing.T) {
	_, err := Parse("job.yaml", []byte("data: photos/cats\nmodel: [flatten]\nloss: mse\n"))
	if err == nil || !strings.Contains(err.Error(), "dlnode init photos/cats writes a job") {
		t.Errorf("got %v", err)
	}
}

func TestCurlyQuotesKeepTheText(t *testing.T) {
	j, err := Parse("job.yaml", []byte("# Kim’s “homes”\ndata: {csv: {path: “Kim's homes, new.csv”, target: 'the “price”', ignore: [“a, b”, ‘c’]}}\nmodel: [{dense: 1}]\nloss: mse\n"))
	if err != nil {
		t.Fatal(err)
	}
	table := j.Data.(*dataset.CSV)
	if table.Path != "Kim's homes, new.csv" || table.Target != "the “price”" || !slices.Equal(table.Ignore, []string{"a, b", "c"}) {
		t.Errorf("path %q, target %q, ignore %q", table.Path, table.Target, table.Ignore)
	}
}

func TestNamesNeedNoQuotes(t *testing.T) {
	const rest = "\nmodel: [flatten, {dense: {units: 4, activation: softmax}}]\nloss: sparse_categorical_crossentropy\n"
	for plain, quoted := range map[string]string{
		"text_folder: {path: 2024, classes: [01, 10, true, 1.50, 2024-05-01]}": "text_folder: {path: '2024', classes: ['01', '10', 'true', '1.50', '2024-05-01']}",
		"csv: {path: a.csv, header: false, target: 3, ignore: 007}":            "csv: {path: a.csv, header: false, target: '3', ignore: ['007']}",
	} {
		want := canonicalOf(t, []byte("data: {"+quoted+"}"+rest))
		if got := canonicalOf(t, []byte("data: {"+plain+"}"+rest)); !bytes.Equal(got, want) {
			t.Errorf("%s is another job: %v", plain, Diff(got, want))
		}
		j, err := Parse("job.yaml", []byte("data: {"+plain+"}"+rest))
		var shown bytes.Buffer
		if err = errors.Join(err, j.Show(&shown)); err != nil {
			t.Fatal(err)
		}
		if got := canonicalOf(t, shown.Bytes()); !bytes.Equal(got, want) {
			t.Errorf("%s is shown as another job: %v", plain, Diff(got, want))
		}
	}
}

func TestAliasesCannotStandForAHugeTree(t *testing.T) {
	doubling := "x-0: &a0 [a, a]\n"
	for i := range 40 {
		doubling += fmt.Sprintf("x-%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	long := "x-a: &a " + strings.Repeat("a", 1<<16) + "\nmetrics: [" + strings.Repeat("*a, ", 100) + "]\n"
	for _, text := range []string{doubling, long, "x-a: &a [*a]\n"} {
		_, err := Tree("job.yaml", []byte(text))
		if err == nil || !strings.Contains(err.Error(), "the aliases stand for more than the limit of 4 MiB") {
			t.Errorf("%.30q: %v", text, err)
		}
	}
}
