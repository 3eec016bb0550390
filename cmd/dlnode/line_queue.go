package main

import (
	"sync"

	"github.com/dlnode/dlnode/train/report"
)

// A lineQueue prints JSON lines without waiting for their reader. It drops only progress that a later line replaces.
// It is safe for concurrent use.
type lineQueue struct {
	out    *printer
	broken func() // called if a line cannot be written

	mu       sync.Mutex
	lines    []report.Line
	printing bool
	closed   bool
	printed  sync.WaitGroup
}

// add queues a line, unless the queue is closed. A result closes it.
func (q *lineQueue) add(l report.Line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	if last := len(q.lines) - 1; last >= 0 && l.Progress != nil && q.lines[last].Progress != nil {
		q.lines = q.lines[:last]
	}
	q.lines = append(q.lines, l)
	q.closed = l.Result != nil
	if !q.printing {
		q.printing = true
		q.printed.Go(q.print)
	}
}

func (q *lineQueue) print() {
	for lines := q.take(); lines != nil; lines = q.take() {
		for _, l := range lines {
			q.out.jsonLine(l)
		}
		if q.out.failure() != nil {
			q.broken()
		}
	}
}

func (q *lineQueue) take() (lines []report.Line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, q.lines = q.lines, nil
	q.printing = lines != nil
	return lines
}

// close returns when all lines are written.
func (q *lineQueue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.printed.Wait()
}
