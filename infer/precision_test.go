package infer_test

import (
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/dlnode/dlnode/infer"
)

// Near 1.7e9, neighboring float32 numbers are 128 apart, which is more than the range of the target and the feature.
func TestATargetFarFromZeroIsPredictedInFloat64(t *testing.T) {
	const epoch = 1_700_000_000
	rows := "sent,arrived,fee\n"
	for i := range 48 {
		rows += fmt.Sprintf("%d,%d,%d\n", epoch+i%12, epoch+3*(i%12), i%12)
	}
	write("times.csv", rows)
	input := filepath.Join(folderOf(t, map[string]string{"new.csv": fmt.Sprintf("sent\n%d\n", epoch+7)}), "new.csv")

	const single = `
model: [{dense: {units: 1}}]
loss: mean_squared_error`
	for name, text := range map[string]string{
		"one-time": "data: {csv: {path: times.csv, target: arrived, ignore: [fee]}}" + single,
		"log-time": "data: {csv: {path: times.csv, target: arrived, ignore: [fee], normalize_target: log}}" + single,
		"two-targets": `
data: {csv: {path: times.csv, targets: [fee, arrived]}}
model: [{dense: {units: 2}}]
loss: mean_squared_error`,
		"two-outputs": `
data: {csv: {path: times.csv, targets: [fee, arrived]}}
model: [{dense: {units: 1, name: fee}}, {dense: {units: 1, name: arrived, inputs: input}}]
outputs: [{layer: fee, loss: mean_squared_error}, {layer: arrived, loss: mean_squared_error}]`,
	} {
		trainRun(name, text)
		_, columns := scoresOf(t, name, input, infer.FileOptions{})
		got := must(strconv.ParseFloat(columns["predicted_arrived"][0], 64))
		if want := float64(epoch + 21); math.Abs(got-want) > 0.5 {
			t.Errorf("%s: Parquet has the prediction %f, want %f", name, got, want)
		}
		p := must(must(infer.Load("runs/"+name)).Predict(t.Context(), infer.Row{"sent": epoch + 7}))
		cells := p.AppendCells(nil)
		if last := cells[len(cells)-1]; !last.IsFloat64 || last.Number64 != got || last.Number != float32(got) {
			t.Errorf("%s: the cell of the row is %+v, want %f", name, last, got)
		}
	}

	for name, text := range map[string]string{
		"older-time": "numerics: 12\ndata: {csv: {path: times.csv, target: arrived, ignore: [fee]}}" + single,
		"small-fee":  "data: {csv: {path: times.csv, target: fee, ignore: [arrived]}}" + single,
	} {
		trainRun(name, text)
		p := must(must(infer.Load("runs/"+name)).Predict(t.Context(), infer.Row{"sent": epoch + 7}))
		if p.Values64 != nil {
			t.Errorf("%s: got %v in float64, want only float32", name, p.Values64)
		}
	}
}
