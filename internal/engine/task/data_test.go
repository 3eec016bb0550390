package task

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
)

func TestARegressionLossDoesNotLearnClassIDsInPlaceOfNumbers(t *testing.T) {
	for names, want := range map[string]string{
		"0 1 2":  "",
		"no yes": "",
		"1 5":    `would predict 0 for the class "1"`,
		"a b c":  `would predict 0 for the class "a"`,
	} {
		classes := strings.Fields(names)
		info := dataset.Info{Name: "folder", Input: []int{1}, Target: 1, Classes: len(classes), ClassNames: classes}
		data, err := dataset.NewMemory(info, nil, []float32{0}, []float32{0})
		if err != nil {
			t.Fatal(err)
		}
		j := job.Default()
		j.Loss = "mean_squared_error"
		if _, err := labelled(j, data); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("classes %s: got %v, want %q", names, err, want)
		}
		j.Numerics = numerics.V3
		if _, err := labelled(j, data); err != nil {
			t.Errorf("classes %s with numerics 3: %v", names, err)
		}
	}
}
