package draft

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset"
)

// testSplit returns the field test_split of a dataset of labeled samples, or a variable that is 0 if there is none.
func testSplit(spec dataset.Spec) *float64 {
	switch s := spec.(type) {
	case *dataset.ImageFolder:
		return &s.TestSplit
	case *dataset.TextFolder:
		return &s.TestSplit
	case *dataset.CSV:
		return &s.TestSplit
	case *dataset.TextCSV:
		return &s.TestSplit
	}
	return new(float64)
}

// splitNotes says what fromScratch holds out of a small dataset, if it splits off both a test set and a validation set.
func splitNotes(d subject) []string {
	test := *testSplit(d.Spec)
	if test == 0 || d.Held || d.Samples >= fewSamples {
		return nil
	}
	held := test + float64((1-test)*validationFor(d.Samples))
	return []string{fmt.Sprintf("%.0f%% of the samples are held out for testing and early stopping; to train on more, remove test_split from the job", 100*held)}
}
