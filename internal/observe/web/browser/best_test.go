package browser

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const headerNotes = "#overview .figures .note"

func TestTheRunSaysWhichDirectionIsBetter(t *testing.T) {
	w := newWorkbench(t)
	w.train("slow", slowRun)
	w.train("fast", fastRun)
	w.train("unvalidated", "loss: mse\n")
	p := w.view("slow", "fast")
	p.wantTexts("#overview .figures dt", "validation "+mape+"|validation loss")
	p.wantTexts(headerNotes, "best run: fast, epoch 3|best run: fast, epoch 3")

	const among = "best run: fast, epoch 3 (2 of 3 runs are comparable)"
	w.view("unvalidated", "slow", "fast").wantTexts(headerNotes, among+"|"+among)

	// A client's legend, whose name for the metric suggests nothing.
	for better, want := range map[string]string{"higher": "best run: slow, epoch 3|", "": ""} {
		metric := `{"scalar": "mean_absolute_percentage_error", "name": "error", "better": "` + better + `"}`
		for _, run := range []string{"slow", "fast"} {
			w.write(run+"/legend.json", `{"set": "same", "metrics": [`+metric+`]}`)
		}
		w.view("slow", "fast").wantTexts(headerNotes, want+"best run: fast, epoch 3")
	}
	p.complaints()
}

func TestATieHasNoBestRun(t *testing.T) {
	w := newWorkbench(t)
	w.train("one", fastRun)
	w.train("twin", fastRun)
	w.view("one", "twin").wantTexts(headerNotes, "tie of 2 runs|tie of 2 runs")
}

// Such runs have no legend, and the earliest ones no description at all.
func TestRunsOfEarlierReleasesAreShownButNotRanked(t *testing.T) {
	w := newWorkbench(t)
	w.train("slow", slowRun)
	w.train("fast", fastRun)
	w.write("slow/about.json", `{"settings": {"loss": "mean_squared_error"}}`)
	if err := os.Remove(filepath.Join(w.dir, "fast", "about.json")); err != nil {
		t.Fatal(err)
	}
	p := w.view("slow", "fast")
	p.wantTexts(headerNotes, "")
	if got := p.texts("#runs .value"); strings.Count(got, ".") != 4 {
		t.Errorf("the values of the runs are %q", got)
	}
	p.complaints()
}

func TestTheHeaderNamesTheSetOfEachValue(t *testing.T) {
	w := newWorkbench(t)
	w.train("run", "loss: mse\n")
	w.view("run").wantTexts("#overview .figures div:nth-child(-n + 2) dt", "training "+mape+"|training loss")
}

// The page of a node that still trains has the legend too.
func TestALiveRunHasTheEpochsOfItsClient(t *testing.T) {
	w := newWorkbench(t)
	w.write("legend.json", `{"initial_epoch": 5000000}`)
	p := open(t, launch(t, w.dir, job))
	await[bool](p, `/epoch 5\d{6} of 5\d{6},/.test(document.querySelector('#overview .state')?.textContent)`)
}
