package recipe

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
)

func TestTheLengthOfChatsFollowsTheDataAndTheModel(t *testing.T) {
	t.Parallel()
	chats := func(n, length int, more ...int) []int { return append(slices.Repeat([]int{length}, n), more...) }
	for name, c := range map[string]struct {
		lengths     []int
		asked, want int
		advice      string
	}{
		"short":            {chats(12, 40), 0, 256, ""},
		"long":             {chats(12, 1500), 0, 2048, ""},
		"a longer one":     {chats(99, 40, 800), 0, 1024, ""},
		"a huge one":       {chats(11, 40, 3000), 0, 256, "--max-length 3072"},
		"a tenth is long":  {chats(18, 40, 2000, 2000), 0, 2560, ""},
		"beyond the model": {chats(12, 5000), 0, 4096, "another model"},
		"asked":            {chats(12, 1500), 100, 100, "--max-length 1536"},
	} {
		b, spec := &Base{Input: Language, Length: 4096, MaxLength: c.asked, ChatLengths: c.lengths}, &dataset.Chats{}
		if !Adapt(spec, b) || spec.SequenceLength != c.want {
			t.Errorf("%s: the length is %d, want %d", name, spec.SequenceLength, c.want)
		}
		if got := b.LengthAdvice(); !strings.Contains(got, c.advice) || c.advice == "" && got != "" {
			t.Errorf("%s: the advice is %q, want %q", name, got, c.advice)
		}
	}
}

func TestAbout200SequencesAreHeldOut(t *testing.T) {
	t.Parallel()
	for samples, want := range map[int]float64{100: 0.1, 2000: 0.1, 3000: 0.066, 300_000: 0.00066, 20_000_000: 0.00001} {
		if got := languageTuning(Chat, Data{Samples: samples}, &Base{}, nil).Method.Validation; got != want {
			t.Errorf("%d samples: the split is %v, want %v", samples, got, want)
		}
	}
}
