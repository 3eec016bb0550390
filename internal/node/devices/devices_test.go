package devices

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/card"
	"github.com/dlnode/dlnode/job"
)

func TestOnlyTheChoicesAreValid(t *testing.T) {
	t.Parallel()
	for c, want := range map[Choice]bool{
		"": true, "cpu": true, "cuda": true, "auto": true, "cuda:0": true, "cuda:12": true,
		"gpu": false, "3": false, "cuda:": false, "cuda:-1": false, "cuda:+1": false, "cuda:0,1": false, "CUDA": false,
	} {
		if got := c.IsValid(); got != want {
			t.Errorf("%q: got %v", c, got)
		}
	}
}

func TestFind(t *testing.T) {
	t.Parallel()
	traced := &job.Job{Maths: job.Maths{Program: new(job.Program)}}
	const old = `cuda:0 \(X\) has compute capability 7.5, below 8.0`
	for _, c := range []struct {
		choice       Choice
		share        Share
		capabilities []int  // nil if the driver fails
		want         string // a pattern for the numbers, the notes and the error
	}{
		{CPU, Share{}, nil, `^\[\] \[\] <nil>$`},
		{CUDA, Share{}, []int{80, 90}, `^\[0 1\] \[\] <nil>$`},
		{"cuda:1", Share{}, []int{75, 90}, `^\[1\] \[\] <nil>$`},
		{CUDA, Share{}, []int{75, 90}, `^\[1\] \[` + old + `, so it is not used\] <nil>$`},
		{CUDA, Share{1, 2}, []int{80, 80, 80, 80, 80}, `^\[1 3\] `},
		{CUDA, Share{3, 4}, []int{80, 80}, `^\[1\] `},
		{"cuda:0", Share{1, 2}, []int{80, 80}, `^\[0\] `},
		{"cuda:0", Share{}, []int{75, 90}, `^\[\] \[\] .+ cannot use cuda:0: ` + old + `; use a card`},
		{"cuda:2", Share{}, []int{80, 80}, `^\[\] \[\] .+ no cuda:2, and the last card is cuda:1`},
		{CUDA, Share{}, []int{}, `^\[\] \[\] .+ finds none; check`},
		{CUDA, Share{}, nil, `^\[\] \[\] .+ has no usable GPU: no driver. With the device auto, `},
		{Auto, Share{}, nil, `^\[\] \[training on the CPU, since .+ has no usable GPU: no driver\] <nil>$`},
		{Auto, Share{}, []int{75}, `^\[\] \[training on the CPU, since .+` + old + `.*\] <nil>$`},
		{"gpu", Share{}, []int{80}, `^\[\] \[\] device "gpu" is not allowed`},
	} {
		found, err := find(c.choice, c.share, traced, func() (all []card.Info, err error) {
			if c.capabilities == nil {
				return nil, errors.New("no driver")
			}
			for i, capability := range c.capabilities {
				all = append(all, card.Info{Number: i, Model: "X", Capability: capability})
			}
			return all, nil
		})
		var numbers []int
		for _, card := range found.Cards {
			numbers = append(numbers, card.Number)
		}
		if got := fmt.Sprint(numbers, found.Notes, err); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%+v: got %s", c, got)
		}
		if err != nil && !errors.As(err, new(*run.ConfigError)) {
			t.Errorf("%+v: the error allows another try", c)
		}
	}
}

func TestOnlyLongCompilationsAreReported(t *testing.T) {
	t.Parallel()
	var second int
	var reported []int
	c := &compilation{say: func(string) { reported = append(reported, second) }}
	compile := func(from, seconds int) {
		for i := range seconds {
			second = from + i
			c.advance(time.Unix(int64(second), 0), i+1, seconds)
		}
	}
	compile(0, 3)
	compile(100, 15)
	compile(200, 3) // these two count as one
	compile(220, 3)
	if want := []int{103, 106, 112, 221}; !slices.Equal(reported, want) {
		t.Errorf("reported after %v s, want %v", reported, want)
	}
}
