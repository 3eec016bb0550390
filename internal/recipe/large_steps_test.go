package recipe

import (
	"testing"

	"github.com/dlnode/dlnode/dataset"
)

func TestLargeStepsFollowTheRunTheModelAndTheBatch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		chats     int
		base      Base
		batch     int
		rate      string
		quantized bool
	}{
		{"a tiny run", 10, Base{}, 4, "0.00053", false},
		{"a short run", 200, Base{Epochs: 2}, 8, "0.00075", false},
		{"about 800 samples", 450, Base{}, 32, "0.0015", true},
		{"a long run", 1900, Base{}, 64, "0.0015", true},
		{"a very long run", 7473, Base{}, 128, "0.0011", true},
		{"a wide model", 450, Base{Width: 2304}, 32, "0.00075", true},
		{"a small batch of the user", 450, Base{Batch: 8}, 32, "0.00075", true}, // package draft writes that batch
	} {
		data := Data{Samples: c.chats, Info: dataset.Info{Padded: true}}
		c.base.Optimizer = AdamW
		small := languageTuning(Chat, data, &c.base, nil).Method
		c.base.Optimizer = WhitenedMuon
		large := languageTuning(Chat, data, &c.base, nil).Method
		if large.Batch != c.batch || large.Rate != c.rate || large.Quantized != c.quantized {
			t.Errorf("%s: got %+v, want %+v", c.name, large, c)
		}
		if large.Epochs != small.Epochs || large.Validation != small.Validation || large.Fields != small.Fields {
			t.Errorf("%s: the optimizer changes the epochs, the split or the adapters:\n%+v\n%+v", c.name, small, large)
		}
	}
}
