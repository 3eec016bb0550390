package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// regression is a job without an optimizer, a loss and a validation set. It reads the table of a workbench.
const regression = `
data: {csv: {path: table.csv, targets: [y]}}
model: [dense: 1]
metrics: [mape]
batch: 16
epochs: 3
`

// Endings of that job.
const (
	validatedRun = "loss: mse\nvalidation: {split: 0.25}\n"
	slowRun      = validatedRun + "optimizer: {sgd: {learning_rate: 0.001}}\n"
	fastRun      = validatedRun + "optimizer: {sgd: {learning_rate: 0.1}}\n"
)

// A workbench is a directory with a table, in which a test trains runs.
type workbench struct {
	t   *testing.T
	dir string
}

func newWorkbench(t *testing.T) workbench {
	w := workbench{t, t.TempDir()}
	table := "a,b,y\n"
	for i := range 200 {
		a, b := float64(i)/7, float64(i*37%101)/9
		table += fmt.Sprintf("%.3f,%.3f,%.3f\n", a, b, 10+a+2*b)
	}
	w.write("table.csv", table)
	return w
}

func (w workbench) write(path, text string) {
	w.t.Helper()
	if err := os.WriteFile(filepath.Join(w.dir, path), []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

// train trains the regression job with an ending, in a run directory with a name.
func (w workbench) train(name, ending string) {
	w.t.Helper()
	w.trainJob(name, regression+ending)
}

func (w workbench) trainJob(name, text string) {
	w.t.Helper()
	w.write(name+".yaml", text)
	cmd := exec.Command(filepath.Join(built, "dlnode"), "train", name+".yaml", "--dir", name, "--http", "off")
	cmd.Dir = w.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		w.t.Fatalf("training %s: %v\n%s", name, err, out)
	}
}

// view opens the page of some runs, and waits until it has drawn them.
func (w workbench) view(names ...string) page {
	w.t.Helper()
	args := []string{"view"}
	for _, name := range names {
		args = append(args, filepath.Join(w.dir, name))
	}
	p := open(w.t, address(w.t, program(w.t, "dlnode", args...)))
	await[bool](p, `document.querySelector('#figure .axis').hasAttribute('aria-valuetext')`)
	return p
}

// texts returns the texts of the elements with a selector, with a bar between two.
func (p page) texts(selector string) string {
	p.t.Helper()
	return p.afterFrame(fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent).join('|')`, selector))
}

func (p page) wantTexts(selector, want string) {
	p.t.Helper()
	if got := p.texts(selector); got != want {
		p.t.Errorf("%s has\n     %s\nwant %s", selector, got, want)
	}
}

const mape = "mean absolute percentage error"

func TestAColumnHasTheValuesOfOneSet(t *testing.T) {
	w := newWorkbench(t)
	w.train("validated", fastRun)
	w.train("unvalidated", "loss: mse\noptimizer: {sgd: {learning_rate: 0.1}}\n")
	p := w.view("validated", "unvalidated")
	p.wantTexts("#runs .columns span", "validation "+mape+"|validation loss")
	p.wantTexts("#runs li small", "epoch 3|epoch 3")
	p.wantTexts("#runs li:last-child .value", "–|–")
	p.wantTexts("#comparison thead th", "run|state|validation "+mape+"|validation loss|training "+mape+
		"|training loss|model from epoch|scored on|time|validation.split")
	p.wantTexts("#comparison tbody tr:last-child td:is(:nth-child(3), :nth-child(4))", "–|–")
	p.wantTexts("#comparison tbody tr:first-child td:nth-child(3)", p.texts("#runs li:first-child small + .value"))
	p.wantTexts(".epochs summary", "Metrics per epoch of validated")
	p.findOnAxis("epoch 1.0")
	p.wantTexts("#runs li small", "epoch 1|epoch 1")
	p.complaints()
}

func TestRunsThatMeasureOtherThingsAreNotRanked(t *testing.T) {
	w := newWorkbench(t)
	w.train("squared", fastRun)
	w.train("absolute", strings.Replace(fastRun, "mse", "mae", 1))
	w.train("half", strings.Replace(fastRun, "0.25", "0.5", 1))

	p := w.view("squared", "absolute")
	p.wantTexts("#comparison .note",
		"The runs are not ranked by validation loss, because the runs define it differently.")
	p.wantTexts("#comparison thead th:is(:nth-child(4), :nth-child(5))",
		"validation loss (mean_squared_error)|validation loss (mean_absolute_error)")

	// The scaling of the target changes only the unit of the loss.
	w.trainJob("scaled", strings.Replace(regression, "[y]", "[y], normalize_target: standard", 1)+fastRun)
	w.trainJob("unscaled", strings.Replace(regression, "[y]", "[y], normalize_target: none", 1)+slowRun)
	w.view("scaled", "unscaled").wantTexts("#comparison .note",
		"The runs are not ranked by validation loss, because the runs define it differently.")

	p = w.view("squared", "half")
	if got := p.texts("#comparison .note"); strings.Count(got, "scored on different samples") != 2 {
		t.Errorf("the notes on runs with different validation sets are %q", got)
	}
	p.complaints()
}

// The file legend.json is that of dlnode.keras.fit.
func TestAClientNamesTheMetricsAndNumbersTheEpochs(t *testing.T) {
	w := newWorkbench(t)
	w.train("first", fastRun)
	w.train("later", slowRun)
	const metrics = `"metrics": [{"scalar": "mean_absolute_percentage_error", "name": "error", "key": "%s"}]`
	w.write("first/legend.json", fmt.Sprintf(`{`+metrics+`}`, "one"))
	w.write("later/legend.json", fmt.Sprintf(`{`+metrics+`, "initial_epoch": 10}`, "other"))

	p := w.view("later", "first")
	p.wantTexts("#figure h3", "loss|error (other, one)|throughput")
	p.wantTexts("#runs li small", "epoch 13|epoch 3")
	p.do(chromedp.Click(chromedp.CSS(".epochs summary")), chromedp.WaitVisible(chromedp.CSS(".epochs tbody tr")))
	p.wantTexts(".epochs tbody th", "13|12|11")
	p.wantTexts(".epochs thead th",
		"epoch|step|time|training loss|training error|validation loss|validation error|learning rate")
	p.findOnAxis("epoch 11.0")
	if got := p.texts("#comparison .note"); !strings.Contains(got, "not known whether lower or higher is better") {
		t.Errorf("the notes on a metric without a direction are %q", got)
	}
	p.complaints()
}

func TestTheSettingsAreThoseOfTheJobWithTheirDigits(t *testing.T) {
	w := newWorkbench(t)
	w.trainJob("run", `
data: {csv: {path: table.csv, targets: [y], ids: [b], id_bins: 100}}
model: [embedding: {input_dim: 100, output_dim: 2, sparse: true, inputs: ids}, flatten, dense: 1]
metrics: [mape]
batch: 16
epochs: 3
loss: mse
validation_split: 0.25
optimizer: {adam: {lr: 0.000125, epsilon: 1.25e-7}}
sparse_optimizer: {adagrad: {learning_rate: 0.123456}}
on_nonfinite: skip
`)
	p := w.view("run")
	p.wantTexts("#settings > dl :is(dt, dd)", "metrics|mean_absolute_percentage_error|batch.global|16|epochs|3|"+
		"loss|mean_squared_error|validation.split|0.25|"+
		"optimizer|adam|optimizer.epsilon|1.25e−7|optimizer.learning_rate|0.000125|"+
		"sparse_optimizer|adagrad|sparse_optimizer.learning_rate|0.123456|on_nonfinite|skip")
	p.do(chromedp.Click(chromedp.CSS(".epochs summary")), chromedp.WaitVisible(chromedp.CSS(".epochs tbody tr")))
	p.wantTexts(".epochs tbody tr:first-child td:last-child", "0.000125")
	p.complaints()
}
