package parallel

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
)

// Each even result is ready only after the next one, if there are two workers.
func TestResultsAreUsedInOrderWhicheverIsReadyFirst(t *testing.T) {
	const n = 200
	var produced [n]chan struct{}
	for i := range produced {
		produced[i] = make(chan struct{})
	}
	produce := func(i int) (int, error) {
		defer close(produced[i])
		if i%2 == 0 && runtime.GOMAXPROCS(0) > 1 {
			<-produced[i+1]
		}
		return i * i, nil
	}
	used := 0
	err := Ordered(t.Context(), n, produce, func(i, square int) error {
		if i != used || square != i*i {
			t.Errorf("use number %d gets the result %d of index %d", used, square, i)
		}
		used++
		return nil
	})
	if err != nil || used != n {
		t.Errorf("%d of %d results are used: %v", used, n, err)
	}
}

func TestTheFirstErrorInOrderEndsTheWork(t *testing.T) {
	const n, firstBad, window = 1000, 7, 64
	var calls atomic.Int64
	err := Ordered(t.Context(), n, func(i int) (int, error) {
		calls.Add(1)
		if i >= firstBad {
			return 0, fmt.Errorf("index %d", i)
		}
		return i, nil
	}, func(int, int) error { return nil })
	if err == nil || err.Error() != "index 7" || calls.Load() > firstBad+window {
		t.Errorf("got %v after %d calls", err, calls.Load())
	}
}

func TestACanceledContextEndsTheWork(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := Ordered(ctx, 1000, func(i int) (int, error) { return i, nil }, func(int, int) error {
		cancel()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestChunksCoverAllRowsOnce(t *testing.T) {
	var got []string
	join := func(rows []byte) (string, error) { return string(rows), nil }
	err := Chunks(t.Context(), []byte("abcdefg"), 3, join, func(chunk string) error {
		got = append(got, chunk)
		return nil
	})
	if want := []string{"abc", "def", "g"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}
