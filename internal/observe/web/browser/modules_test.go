package browser

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// evaluate imports a module of the page that has no imports, and returns the result of a JavaScript function of it.
func evaluate(t *testing.T, module, function string) string {
	t.Helper()
	text, err := os.ReadFile("../page/" + module)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := Start(t.Context())
	defer stop()
	call := fmt.Sprintf(`import(URL.createObjectURL(new Blob([%q], { type: 'text/javascript' }))).then(%s).then(JSON.stringify)`, text, function)
	got, err := chromedp.Run(ctx, chromedp.Evaluate[string](call, chromedp.EvalAwaitPromise))
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// What a second node sends is added to what the first one sent, as observe.Run says: neither twice nor out of order.
func TestUpdatesOfTwoNodesAreMerged(t *testing.T) {
	got := evaluate(t, "data.js", `({ Store }) => {
		const steps = (...all) => ({ step: all, at: all, loss: all.map((s) => (s === 4 ? 'NaN' : s / 10)), samples_per_second: all, world: all });
		const store = new Store();
		store.take({ runs: [{ id: 'a', name: 'first', steps: steps(1, 2, 4), epochs: [{ epoch: 1, values: { loss: 3 } }], events: [{ id: 'x', at: 1 }] }] });
		store.take({ runs: [{ id: 'a', steps: steps(5) }] });
		store.take({ runs: [{ id: 'a', steps: steps(2, 3, 5, 6), epochs: [{ epoch: 2, values: {} }, { epoch: 1, values: { loss: 2 } }], events: [{ id: 'x', at: 1 }, { id: 'y', at: 0 }] }] });
		const run = store.runs.get('a');
		return [run.name, run.steps.step, run.steps.loss, run.epochs.map((e) => [e.epoch, e.values.loss]), run.events.map((e) => e.id)];
	}`)
	if want := `["first",[1,2,3,4,5,6],[0.1,0.2,0.3,null,0.5,0.6],[[1,2],[2,null]],["y","x"]]`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A node may be lost in the step that ends an epoch, which gives the arrow keys the same position twice.
func TestTheNextStopOnAnAxisIsAlwaysGreater(t *testing.T) {
	got := evaluate(t, "reduce.js", `({ ascending, nearest }) => {
		const stops = ascending([1, 2, 10, 2]);
		return [1, 2].map((x) => stops[nearest(stops, x) + 1]);
	}`)
	if want := `[2,10]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAMetricThatIsNaNIsUndefined(t *testing.T) {
	got := evaluate(t, "format.js", `({ metric }) => [metric('val_precision', NaN), metric('val_loss', NaN), metric('recall', 0.5)]`)
	if want := `["undefined","NaN","0.5000"]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAColumnHasTheDigitsThatAnyOfItsNumbersNeeds(t *testing.T) {
	got := evaluate(t, "format.js", `({ columnFormat }) =>
		[[0, 0.5, 1], [-12.5, 1500, null, NaN], [0.001, 0.00002], [0]].map((c) => c.map(columnFormat(c)).join(' '))`)
	if want := `["0.0000 0.5000 1.0000","−12.50 1500.00 – NaN","1.00e−3 2.00e−5","0.0000"]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The page leads with the epoch whose weights are saved.
func TestTheModelEpochIsTheOneThatIsSaved(t *testing.T) {
	got := evaluate(t, "data.js", `({ Store }) => {
		const epochs = [0.5, 0.3, 0.29, 0.4].map((val_loss, i) => ({ epoch: i + 1, values: { val_loss } }));
		const restore = { 'early_stopping.restore_best': true, 'early_stopping.monitor': 'val_loss', 'early_stopping.mode': 'auto' };
		const store = new Store();
		store.take({ runs: [
			{},
			{ result: { best_epoch: 2 } },
			{ settings: restore },
			{ settings: { ...restore, 'early_stopping.min_delta': 0.05 } },
			{ settings: { ...restore, 'early_stopping.mode': 'max' } },
			{ settings: { ...restore, 'early_stopping.restore_best': false } },
		].map((run, id) => ({ id, epochs, legend: { metrics: [{ name: 'loss', better: 'lower' }] }, ...run })) });
		return [...store.runs.values()].map((r) => r.modelEpoch().epoch);
	}`)
	if want := `[4,2,3,2,1,4]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSettingsOfTheJobFileComeFirst(t *testing.T) {
	got := evaluate(t, "data.js", `({ Store }) => {
		const settings = { clip_norm: 0, epochs: 3, optimizer: 'sgd', 'optimizer.momentum': 0.9, seed: 2 };
		const given = ['seed', 'data', 'optimizer', 'optimizer.sgd', 'optimizer.sgd.momentum'];
		const store = new Store();
		store.take({ runs: [{ id: 'a', settings, given }, { id: 'b', settings }] });
		return [...store.runs.values()].map((r) => r.settingGroups());
	}`)
	const want = `[[["From the job file",["seed","optimizer","optimizer.momentum"]],["Defaults",["clip_norm","epochs"]]],` +
		`[["",["epochs","optimizer","clip_norm","optimizer.momentum","seed"]]]]`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestRepeatedBlocksAreFolded(t *testing.T) {
	got := evaluate(t, "data.js", `({ folded }) => folded([...'eababababcddn'].map((kind) => ({ kind }))).map((g) => g.times + g.block.map((l) => l.kind).join(''))`)
	if want := `["1e","4ab","1c","1d","1d","1n"]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// However many points a curve has, its extremes are drawn, and no more points than the screen has pixels.
func TestACurveKeepsItsExtremes(t *testing.T) {
	got := evaluate(t, "reduce.js", `({ byPixel }) => {
		const xs = Array.from({ length: 100000 }, (_, i) => i), ys = xs.map((x) => (x === 31415 ? 9 : x === 27182 ? -9 : x === 5 ? NaN : Math.sin(x)));
		const points = byPixel(xs, 1, ys, { lo: 0, hi: 100000, start: 0, factor: 0.005 });
		return [points.x.length, Math.max(...points.high), Math.min(...points.low), points.mean.every((m, i) => points.low[i] <= m && m <= points.high[i])];
	}`)
	if want := `[500,9,-9,true]`; strings.TrimSpace(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
