package agent

import (
	"sync"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

// queue holds functions for one goroutine to execute. It is unbounded, since callbacks of gossip and of groups must never block.
type queue struct {
	mu     sync.Mutex
	todo   []func()
	closed bool
	silent bool          // a goroutine is in drain, and needs no token
	filled notify.Signal // holds a token while todo is not empty
}

func newQueue() *queue { return &queue{filled: notify.NewSignal()} }

// post appends f. After close it does nothing.
func (q *queue) post(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.todo = append(q.todo, f)
	if !q.silent {
		q.filled.Send()
	}
}

// take empties the queue and returns its contents in order. It reuses the memory of last, the result of the previous call.
func (q *queue) take(last []func()) []func() {
	clear(last)
	q.mu.Lock()
	defer q.mu.Unlock()
	todo := q.todo
	q.todo = last[:0]
	return todo
}

// drain executes the queue's functions, then first, and then those that are posted meanwhile, without waking the queue's goroutine. The caller
// must keep that goroutine from executing any.
func (q *queue) drain(first func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.todo, q.silent = append(q.todo, first), true
	for len(q.todo) > 0 {
		todo := q.todo
		q.todo = nil
		q.mu.Unlock()
		for _, f := range todo {
			f()
		}
		q.mu.Lock()
	}
	q.silent = false
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.todo)
}

func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed, q.todo = true, nil
}

// background executes the functions in its queue on a goroutine of its own.
type background struct {
	queue *queue
	done  chan struct{} // closed when the goroutine has ended
}

func newBackground() *background {
	b := &background{queue: newQueue(), done: make(chan struct{})}
	go b.run()
	return b
}

func (b *background) run() {
	defer close(b.done)
	var todo []func()
	for range b.queue.filled {
		todo = b.queue.take(todo)
		for _, f := range todo {
			if f == nil {
				return
			}
			f()
		}
	}
}

// close returns when all functions that were posted before have returned.
func (b *background) close() {
	b.queue.post(nil)
	<-b.done
}
