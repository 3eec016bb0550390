package ui

import (
	"testing"

	"github.com/dlnode/dlnode/train/report"
)

func TestAccuracyOverTokensIsLabeled(t *testing.T) {
	t.Parallel()
	e := report.EpochEnd{Epoch: 1, Epochs: 2, Tokens: true, Values: []report.Value{{Name: "loss", Value: 2}, {Name: "val_accuracy", Value: 0.5}}}
	if got, want := EpochText(e, 0, 0, 0), "epoch 1/2  loss 2.0000  val_token_accuracy 0.5000"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
