package recipe

import (
	"testing"

	"github.com/dlnode/dlnode/dataset"
)

func TestTheBatchAndTheRateFollowTheRunAndTheModel(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		samples, epochs, width int
		padded                 bool
		batch, micro           int
		rate                   string
	}{
		{0, 0, 576, true, 8, 2, "0.0004"}, // a job without data
		{48, 0, 576, true, 4, 2, "0.0012"},
		{1000, 0, 576, true, 8, 2, "0.0012"},
		{1000, 10, 576, true, 16, 1, "0.00099"},
		{1700, 0, 576, true, 16, 1, "0.0012"},
		{7473, 0, 576, true, 32, 2, "0.00087"},
		{7473, 0, 576, false, 32, 1, "0.00087"},
		{1700, 0, 2048, true, 16, 1, "0.00064"},
		{1_000_000, 0, 2048, true, 32, 2, "0.0004"},
	} {
		base := &Base{Width: c.width, Epochs: c.epochs, Optimizer: AdamW}
		m := languageTuning(Chat, Data{Samples: c.samples, Info: dataset.Info{Padded: c.padded}}, base, nil).Method
		if m.Batch != c.batch || m.Micro != c.micro || m.Rate != c.rate || m.Quantized != (m.Batch >= DealtUnits) {
			t.Errorf("%+v: got %+v", c, m)
		}
	}
}
