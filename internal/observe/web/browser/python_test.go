//go:build unix

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// These tests store what the Python package would. Its own tests check that it does.

const headerFigures = "#overview .figures > div > *"

func (p page) openEpochs() {
	p.t.Helper()
	p.do(chromedp.Click(chromedp.CSS(".epochs summary")), chromedp.WaitVisible(chromedp.CSS(".epochs tbody tr")))
}

// call returns the entries for a call of train with two steps, and for the evaluation after it.
func call(number int) (all []object) {
	for step := 2*number - 1; step <= 2*number; step++ {
		values := object{"d_loss": 1 / float64(step), "g_loss": step}
		all = append(all, object{"t": "step", "step": step, "at": step, "samples": 8, "values": values})
	}
	epoch := func(values object) object {
		return object{"t": "epoch", "epoch": number, "step": 2 * number, "at": 2 * number, "values": values}
	}
	return append(all, epoch(object{"d_loss": 0.5, "g_loss": 2}), epoch(object{"val_correct per sample": 0.25 * float64(number)}))
}

func TestAClusterIsOneRunWithTheNamesOfItsScript(t *testing.T) {
	const logbook = "runs/cluster-1/logbook.jsonl"
	w := workbench{t, t.TempDir()}
	var metrics []object
	for _, name := range []string{"d_loss", "g_loss", "correct per sample"} {
		metrics = append(metrics, object{"scalar": name, "name": name, "key": name})
	}
	w.store("runs/fit-1", storedRun{"alder", []float64{1}, 1, []float64{1}, 6251})
	w.appendLines(logbook, w.beginning(), object{"t": "legend", "legend": object{
		"metrics":  metrics,
		"layers":   []object{{"name": "first", "kind": "Linear", "parameters": 88}, {"name": "second", "kind": "ReLU"}},
		"settings": object{"optimizer": "adamw"},
		"terms":    object{"validation": "evaluation"},
	}}, object{"t": "run", "run": "fit-1"}, call(1)[0])
	p := w.view("runs")
	p.wantTexts(".state", "Training  ·  epoch 1, step 1")
	p.wantTexts("#controls :checked + span", "step") // the length of the epoch is unknown
	p.wantTexts("#connection-text", "live")

	w.appendLines(logbook, append(call(1)[1:], object{"t": "state", "state": "waiting"})...)
	p.awaitState("Waiting for the script")
	w.appendLines(logbook, call(2)...)
	w.store("runs/cluster-1/journals-1", storedRun{"birch", []float64{1}, 1, []float64{1}, 6251})
	w.appendLines(logbook, object{"t": "kept", "run": "fit-1", "kept": "journals-1"}, object{"t": "state", "state": "finished", "step": 4})
	p.awaitState("Finished")
	p.openEpochs()
	p.wantTexts("#overview .titles > *", "runs|Finished  ·  2 epochs, 4 steps")
	p.wantTexts("#connection-text", "ended")
	p.wantTexts("#figure h3", "d loss|g loss|correct per sample|throughput")
	p.wantTexts(".epochs thead th", "epoch|step|time|training d loss|training g loss|evaluation correct per sample")
	p.wantTexts(".layers :is(th, td)", "Layer|Parameters|Linearfirst|88|ReLUsecond|–")
	p.wantTexts(".settings :is(dt, dd)", "optimizer|adamw")
	p.wantTexts(".nodes b", "birch")
	p.findOnAxis("epoch 2.0")
	p.wantTexts("#figure .step b", "0.2500|4.000")
	p.complaints()
}

func TestAScriptThatWasKilledOrHasFailedSaysSo(t *testing.T) {
	w := workbench{t, t.TempDir()}
	elsewhere := object{"t": "begin", "time": 1, "pid": 1, "host": "another machine"}
	w.appendLines("killed/cluster-1/logbook.jsonl", append([]object{elsewhere}, call(1)...)...)
	w.appendLines("failed/cluster-1/logbook.jsonl", w.beginning(), object{"t": "state", "state": "stopped", "error": "KeyError: 3"})
	p := w.view("killed", "failed")
	p.wantTexts("#comparison tbody td:nth-child(2)", "Unreachable|Failed")
	p.wantTexts(".warnings li", "failed: KeyError: 3")
	p.complaints()
}

func TestAFitIsRankedByTheEpochThatItHasRestored(t *testing.T) {
	w := workbench{t, t.TempDir()}
	w.storeFit("restored", legendWith("mse", `"set": "same"`), 1, 0.1, 0.5, 0.9)
	w.storeFit("steady", legendWith("mse", `"set": "same"`), 3, 0.4, 0.3, 0.2)
	p := w.view("restored", "steady")
	p.wantTexts(headerFigures, "validation loss|0.1000|best run: restored, epoch 1")
	p.wantTexts("#comparison tbody td:nth-child(2)", "Finished|Finished")
	p.complaints()
}

func TestAFitOfSeveralRunsHasOneCurve(t *testing.T) {
	w := workbench{t, t.TempDir()}
	w.store("fit/fit-1", storedRun{"alone", []float64{9, 8, 7}, 2, []float64{8}, 3}) // the nodes were a step ahead
	w.store("fit/fit-2", storedRun{"alone", []float64{6, 5, 4, 3}, 2, []float64{5, 3}, 2})
	w.write("fit/fit-1/legend.json", legendWith("mse", `"initial_epoch": 0`))
	w.write("fit/fit-2/legend.json", legendWith("mse", `"initial_epoch": 1`))
	w.appendLines("fit/fit-1/logbook.jsonl", w.beginning(),
		object{"t": "run", "run": "fit-1", "curves": true},
		object{"t": "run", "run": "fit-2", "curves": true, "step": 2},
		object{"t": "epoch", "epoch": 3, "step": 5, "values": object{"loss": 4, "val_loss": 3.5}}, // a callback has cut it
		object{"t": "state", "state": "finished", "step": 5, "epoch": 3})
	p := w.view("fit")
	p.openEpochs()
	p.wantTexts("#overview .titles > *", "fit|Finished  ·  3 epochs, 5 steps")
	p.wantTexts(".epochs tbody :is(th, td:nth-child(2), td:last-child)", "3|5|3.500|2|4|5.000|1|2|8.000")
	p.complaints()

	// Earlier releases have no logbook, so each run is shown by itself.
	if err := os.Remove(filepath.Join(w.dir, "fit/fit-1/logbook.jsonl")); err != nil {
		t.Fatal(err)
	}
	w.view("fit").wantTexts("#runs .name", "fit/fit-1|fit/fit-2")
}

func TestARunHasACurveInItsFirstEpoch(t *testing.T) {
	w := workbench{t, t.TempDir()}
	w.store("run", storedRun{"alone", []float64{3, 2, 1}, 100, nil, 5})
	p := w.view("run")
	p.wantTexts("#figure h3", "loss|throughput")
	p.wantTexts("#figure .step b", "1.000")
	p.complaints()
}

func TestATracedFitHasTheLossOfEachStepAndTheRateOfItsSchedule(t *testing.T) {
	w := workbench{t, t.TempDir()}
	w.store("fit-1", storedRun{"alone", []float64{4, 3, 2}, 100, nil, 5}) // the means of 4, 2 and 0
	w.write("fit-1/legend.json", legendWith("mse", `"running_mean": "samples"`))
	w.view("fit-1").wantTexts("#overview .figures div:first-child > *", "training loss|0.0000|last step")

	w.storeFit("scheduled", legendWith("mse", `"running_mean": "samples"`), 2, 1, 1)
	p := w.view("scheduled")
	p.openEpochs()
	p.wantTexts(".epochs thead th:last-child", "validation loss") // no rate is known
	w.appendLines("scheduled/fit-1/logbook.jsonl", object{"t": "epoch", "epoch": 2, "step": 4, "learning_rate": 0.125})
	await[bool](p, `document.querySelector('.epochs thead th:last-child').textContent === 'learning rate'`)
	p.wantTexts(".epochs tbody td:last-child", "0.1250|–")
	p.complaints()
}

func TestFitsWithOtherConstantsOrInputsAreNotRanked(t *testing.T) {
	w := workbench{t, t.TempDir()}
	w.storeFit("first", legendWith("scaled #1a2b3c", `"set": "one"`), 1, 0.1)
	w.storeFit("constant", legendWith("scaled #4d5e6f", `"set": "one"`), 1, 0.2)
	w.storeFit("inputs", legendWith("scaled #1a2b3c", `"set": "other"`), 1, 0.3)
	p := w.view("first", "constant", "inputs")
	p.wantTexts(headerFigures, "")
	p.wantText("The runs are not ranked by validation loss")
	p.complaints()
}

// cutOrCovered lists the texts within some elements that are cut off, or lie outside the screen or below a title.
const cutOrCovered = `[...document.querySelectorAll(%q)].filter((e) => {
	const box = e.getBoundingClientRect();
	const head = e.closest('.panel')?.querySelector('.panel-head').getBoundingClientRect();
	return e.scrollWidth > e.clientWidth + 1 || box.right > document.documentElement.clientWidth || box.top < head?.bottom;
}).map((e) => e.textContent).join('|')`

func TestAComparisonShowsHowTheModelsDifferAlsoOnAPhone(t *testing.T) {
	w := workbench{t, t.TempDir()}
	names := []string{"a-small-model-with-eight-units", "a-larger-model-with-sixteen-units"}
	for i, units := range []int{8, 16} {
		const layers = `"set": "same", "layers": [{"name": "hidden", "kind": "dense", "shape": [%d], "parameters": %d},
			{"name": "output", "kind": "dense", "shape": [1], "parameters": %d}]`
		legend := legendWith("mse", fmt.Sprintf(layers, units, 7*units, units+1))
		long := `"key": "` + strings.Repeat("long_", 5) + `key"` // so that the title of the panel wraps
		w.storeFit(names[i], strings.Replace(legend, `"key": "loss"`, long, 1), 2, 0.5, 1/float64(units))
	}
	p := w.view(names...)
	p.wantTexts("#comparison thead th:nth-last-child(-n + 2)", "parameters|layer 1")
	p.wantTexts("#comparison tbody td:nth-last-child(-n + 2)", "65|dense → 8, 56 parameters|129|dense → 16, 112 parameters")
	p.do(Screen(380, false), chromedp.Focus(chromedp.CSS("#figure .axis")), chromedp.KeyEvent(kb.End))
	await[bool](p, `document.querySelectorAll('.tip li').length === 2`)
	const labels = ".tip li > :is(span, b), #comparison tbody :is(th, td), .layers :is(th, td), .runs .name, .figures dt"
	if got := p.afterFrame(fmt.Sprintf(cutOrCovered, labels)); got != "" {
		t.Errorf("these are cut or covered: %s", got)
	}
	p.complaints()
}

func TestAFinishedRunListsAllItsNodes(t *testing.T) {
	dir := dirWithJob(t, strings.Replace(job, "epochs: 1000", "epochs: 1", 1))
	command(t, dir, "launch", "-n", "2", "--no-standby", "--min-nodes", "2", "--dir", "two", "job.yaml")
	w := workbench{t, dir}
	p := w.view("two")
	p.wantTexts("#nodes:not([hidden]) .who", "node-1|node-2")
	p.wantTexts("#connection-text", "ended")
	p.complaints()

	alone := open(t, startIn(t, dirWithJob(t, endless), "train", "--dir", "one", "job.yaml").link)
	await[bool](alone, `document.querySelectorAll('#nodes:not([hidden]) .who').length === 1`)
	alone.complaints()
}
