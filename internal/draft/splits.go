package draft

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset"
)

// splitNotes says what fromScratch holds out of a small dataset, if it splits off both a test set and a validation set.
func splitNotes(d subject) []string {
	test := dataset.Describe(d.Spec).TestSplit
	if test == 0 || d.Held || d.Samples >= fewSamples {
		return nil
	}
	held := test + float64((1-test)*validationFor(d.Samples))
	return []string{fmt.Sprintf("%.0f%% of the samples are held out for testing and early stopping; to train on more, remove test_split from the job", 100*held)}
}
