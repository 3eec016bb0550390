package infer_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/infer"
)

func TestEachLineOfAnOpenPipeIsAnswered(t *testing.T) {
	t.Parallel()
	const house = `{"rooms": 2, "town": "Ulm"}`
	for _, c := range []struct {
		run, kind string
		requests  []string
	}{
		{"houses", "json", []string{house, "{invalid", `{"town": "Ulm", "rooms": "x"}`, house}},
		{"houses", "", []string{"rooms,town\n1,Ulm", "2,\"U\nlm\"", "3,Ulm"}},
		{"reviews", "json", []string{`{"text": "good"}`, `{"text": "bad"}`}},
		{"reviews", "lines", []string{"good", "bad"}},
		{"counting", "", []string{"1 2", "3"}},
	} {
		t.Run(c.run+" "+c.kind, func(t *testing.T) {
			t.Parallel()
			predict := func(in io.Reader, answered chan<- bool) (all []string) {
				defer close(answered)
				o := infer.FileOptions{Kind: c.kind, Stdin: in, Sampling: infer.Sampling{MaxTokens: 2}}
				for batch, err := range load(c.run).PredictFiles(t.Context(), []string{"-"}, o) {
					check(err)
					for _, p := range batch {
						all = append(all, fmt.Sprint(p.Index, p.Line, p.AppendCells(nil), p.Err))
						answered <- true
					}
				}
				return all
			}
			in, out := io.Pipe()
			defer in.Close()
			defer time.AfterFunc(2*time.Minute, func() { out.CloseWithError(errors.New("no answer")) }).Stop()
			answered := make(chan bool, 8)
			go func() {
				defer out.Close()
				for _, request := range c.requests {
					fmt.Fprintln(out, request)
					<-answered
				}
			}()
			got := predict(in, answered)
			want := predict(strings.NewReader(strings.Join(c.requests, "\n")), make(chan bool, 8))
			if len(got) != len(c.requests) || !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
