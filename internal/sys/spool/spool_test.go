package spool

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func count(lines int) []byte { return fmt.Appendf(nil, "dropped %d\n", lines) }

func TestAStalledReaderLosesTheOldestLinesAndGetsTheirNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines = 30_000
		r, stream := io.Pipe()
		w, began := New(stream, count), time.Now()
		for i := range lines {
			fmt.Fprintf(w, "%099d\n", i)
		}
		fmt.Fprintln(w, "result")
		if took := time.Since(began); took > patience {
			t.Errorf("writing took %s", took)
		}
		go func() { stream.CloseWithError(w.Flush(0)) }()
		text, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		got, dropped := strings.Split(strings.TrimSpace(string(text)), "\n"), 0
		if _, err := fmt.Sscanf(got[1], "dropped %d", &dropped); err != nil {
			t.Fatalf("the second line is %q: %v", got[1], err)
		}
		if kept := len(got) - 2; kept+dropped != lines || got[2] != fmt.Sprintf("%099d", dropped+1) || got[len(got)-1] != "result" {
			t.Errorf("%d lines were kept and %d dropped, from %q to %q", kept, dropped, got[2], got[len(got)-1])
		}
	})
}

func TestAnErrorOfTheStreamIsReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, stream := io.Pipe()
		w := New(stream, count)
		if _, err := fmt.Fprintln(w, "unread"); err != nil || w.Flush(time.Second) != nil {
			t.Fatalf("a stalled stream has the error %v", err)
		}
		r.Close()
		if err := w.Flush(0); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("Flush returns %v", err)
		}
		if _, err := fmt.Fprintln(w, "next"); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("Write returns %v", err)
		}
	})
}
