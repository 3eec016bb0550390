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
		{"a small batch of the user", 450, Base{Batch: 8}, 8, "0.00075", false},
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

func TestLargeStepsAreTheDefaultWhereTheyWereMeasured(t *testing.T) {
	t.Parallel()
	chats := func(n int) Data { return Data{Samples: n, Info: dataset.Info{Padded: true}} }
	for _, c := range []struct {
		name  string
		data  Data
		base  Base
		large bool
		notes int
	}{
		{"about 800 samples", chats(450), Base{}, true, 0},
		{"a long run", chats(1900), Base{}, true, 0},
		{"one epoch of few chats", chats(450), Base{Epochs: 1}, false, 0},
		{"many epochs of fewer chats", chats(200), Base{}, false, 0},
		{"many epochs of the user", chats(450), Base{Epochs: 10}, false, 1},
		{"15,000 samples", chats(7473), Base{}, true, 0},
		{"a very long run", chats(30_000), Base{}, false, 0},
		{"the width of SmolLM2-1.7B", chats(450), Base{Width: 2048}, true, 0},
		{"a wide model", chats(450), Base{Width: 4096}, false, 0},
		{"a corpus", Data{Samples: 450}, Base{}, false, 0},
		{"a placeholder", chats(0), Base{}, false, 0},
		{"the user chooses AdamW", chats(450), Base{Optimizer: AdamW}, false, 0},
		{"a flag needs AdamW", chats(450), Base{NeedsAdamW: "a flag"}, false, 1},
		{"that flag changes nothing", chats(200), Base{NeedsAdamW: "a flag"}, false, 0},
		{"a slow link in a run with rounds", chats(1900), Base{SlowLink: true}, false, 1},
		{"a slow link in a shorter run", chats(450), Base{SlowLink: true}, true, 0},
		{"the user overrides it", chats(450), Base{NeedsAdamW: "a flag", Optimizer: WhitenedMuon}, true, 0},
	} {
		p := languageTuning(Chat, c.data, &c.base, nil)
		if large := p.Method.Optimizer == WhitenedMuon; large != c.large || len(p.Notes) != c.notes {
			t.Errorf("%s: got the optimizer %q and the notes %q", c.name, p.Method.Optimizer, p.Notes)
		}
	}
}

func TestLargeMicrobatchesEnlargeTheBatchOfALongRun(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ batch, microbatch, samples, epochs, want int }{
		{32, 8, 432, 2, 32},     // a larger batch would leave 14 steps
		{32, 8, 800, 2, 64},     // eight microbatches in 25 steps
		{32, 8, 100_000, 2, 64}, // more than eight are not needed
		{64, 2, 100_000, 2, 64},
		{128, 32, 3686, 2, 256},
		{32, 32, 100, 100, 64}, // no batch is larger than the data
	} {
		if got := LargeBatch(c.batch, c.microbatch, c.samples, c.epochs); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestOnlyShortChatsGetLargerMicrobatches(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ chats, length, usersBatch, width, want int }{
		{450, 256, 0, 576, 2},
		{1900, 256, 0, 576, 4},
		{1900, 512, 0, 576, 2},
		{1900, 256, 32, 576, 2},
		{1900, 256, 0, 2048, 2},
	} {
		data := Data{Samples: c.chats, Info: dataset.Info{Padded: true, Input: []int{c.length}}}
		base := &Base{Optimizer: WhitenedMuon, Batch: c.usersBatch, Width: c.width}
		if m := languageTuning(Chat, data, base, nil).Method; m.Micro != c.want || !m.Quantized {
			t.Errorf("%+v: got %+v", c, m)
		}
	}
}
