// Package parallel runs work concurrently and delivers the results in order, so that the outcome does not depend on the number of
// CPUs.
package parallel

import (
	"context"
	"errors"
	"runtime"
	"runtime/debug"
	"sync"
)

// Ordered calls produce concurrently for 0 to n-1, and use for each result in order while later ones are produced. It stops at the
// first error in that order. produce runs inside [Guard].
func Ordered[T any](ctx context.Context, n int, produce func(i int) (T, error), use func(i int, v T) error) error {
	workers := runtime.GOMAXPROCS(0)
	return ordered(ctx, n, workers, min(64, max(16, 4*workers)), produce, use)
}

// Ahead is like [Ordered] for work that waits, such as requests. At most window results are produced or in use at once.
func Ahead[T any](ctx context.Context, n, window int, produce func(i int) (T, error), use func(int, T) error) error {
	return ordered(ctx, n, window, window, produce, use)
}

func ordered[T any](
	ctx context.Context, n, workers, window int, produce func(i int) (T, error), use func(i int, v T) error,
) error {
	type result struct {
		v   T
		err error
	}
	// A result can be megabytes, so only a window of them is in memory. A slot gets its next index once its result has been used, so a
	// worker never blocks on delivery.
	slots := make([]chan result, min(n, window))
	todo := make(chan int, len(slots))
	for k := range slots {
		slots[k] = make(chan result, 1)
		todo <- k
	}
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer close(todo)
	defer cancel()
	for range min(n, workers) {
		all.Go(func() {
			for i := range todo {
				var r result
				r.err = Guard(func() (err error) {
					if err = ctx.Err(); err == nil {
						r.v, err = produce(i)
					}
					return err
				})
				slots[i%len(slots)] <- r
			}
		})
	}
	for i := range n {
		r := <-slots[i%len(slots)]
		if r.err != nil {
			return r.err
		}
		if err := use(i, r.v); err != nil {
			return err
		}
		if next := i + len(slots); next < n {
			todo <- next
		}
	}
	return nil
}

// Chunks splits rows into chunks of the given size. It calls produce for them concurrently, and use for each result in order.
func Chunks[E, T any](ctx context.Context, rows []E, size int, produce func(rows []E) (T, error), use func(T) error) error {
	n := (len(rows) + size - 1) / size
	return Ordered(ctx, n, func(i int) (T, error) {
		return produce(rows[i*size : min(len(rows), (i+1)*size)])
	}, func(_ int, v T) error { return use(v) })
}

// Guard calls use, and returns an error if it reads a part of a memory-mapped table that cannot be paged in.
func Guard(use func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch r := recover().(type) {
		case nil:
		case interface { // a memory fault, as opposed to a nil dereference
			runtime.Error
			Addr() uintptr
		}:
			err = errors.New("cannot read part of a table (the file may have been modified, or the disk may be failing)")
		default:
			panic(r)
		}
	}()
	return use()
}
