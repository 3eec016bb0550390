package journal

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/train/report"
)

func TestTheValuesOfAValidationHaveAPrefix(t *testing.T) {
	got := EpochValues([]string{"loss"}, report.Epoch{Train: []report.Number{1}, Validation: []report.Number{2}})
	if want := []report.Value{{Name: "loss", Value: 1}, {Name: "val_loss", Value: 2}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
