package bench

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// Worker describes a worker.
type Worker struct {
	Name    string `json:"name"`
	Addr    string `json:"addr"`
	Program string `json:"program"`
	Threads int    `json:"threads"`
	CPUs    int    `json:"cpus"`
	Kernels string `json:"kernels"`

	link farAddr
}

// Conductor sends requests to workers.
type Conductor struct {
	Workers   []Worker
	client    *rpc.Client
	protected bool // the workers use TLS for everything
}

// longestAnswer bounds a request, and the silence after which a worker counts as dead.
const longestAnswer = 10 * time.Minute

// Conduct connects to workers, which must all run the same program. protection is that of the workers. The caller closes the
// conductor.
func Conduct(ctx context.Context, workers []Worker, protection *tls.Config) (*Conductor, error) {
	c := &Conductor{Workers: workers, client: rpc.NewClient(rpc.ClientConfig{CallTimeout: longestAnswer, TLS: protection}), protected: protection != nil}
	err := c.all(ctx, len(workers), func(ctx context.Context, i int) error {
		w := &c.Workers[i]
		h, err := ask[helloReply](ctx, c, i, request{Hello: &struct{}{}})
		if err == nil {
			w.Program, w.Threads, w.CPUs, w.Kernels, w.link = h.Program, h.Threads, h.CPUs, h.Kernels, h.Link
		}
		return err
	})
	for _, w := range c.Workers {
		if err == nil && w.Program != c.Workers[0].Program {
			err = fmt.Errorf("%s runs %s, but %s runs %s: all workers must run the same program", c.Workers[0].Name, c.Workers[0].Program, w.Name, w.Program)
		}
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close ends all calls. The workers release their resources when the next conductor connects.
func (c *Conductor) Close() { c.client.Close() }

// ask sends a request to a worker and returns the answer.
func ask[T any](ctx context.Context, c *Conductor, worker int, r request) (*T, error) {
	w := c.Workers[worker]
	payload, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	receipt, err := c.client.Deliver(ctx, w.Addr, wire.Envelope{From: "bench", Payload: payload})
	if err != nil {
		return nil, &workerError{w.Name, err}
	}
	reply := new(T)
	if err := json.Unmarshal(receipt, reply); err != nil {
		return nil, &workerError{w.Name, err}
	}
	return reply, nil
}

// workerError is an error of a worker, with its name.
type workerError struct {
	worker string
	err    error
}

func (e *workerError) Error() string {
	if r := (*wire.Error)(nil); errors.As(e.err, &r) && r.Kind == wire.Rejected {
		return e.worker + ": " + r.Message
	}
	return e.worker + ": " + e.err.Error()
}

func (e *workerError) Unwrap() error { return e.err }

// all calls f for the first n workers in parallel and waits for all. If one fails, the others are cancelled a second later.
// Of several errors it returns the cause.
func (c *Conductor) all(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if errs[i] = f(ctx, i); errs[i] != nil {
				time.AfterFunc(time.Second, cancel)
			}
		})
	}
	wg.Wait()
	return cause(errs)
}

// cause returns the error that explains the others; errs is by rank. A worker that dies may still report an error itself,
// while its neighbors report that they have lost it.
func cause(errs []error) (first error) {
	for _, kind := range []func(rank int) bool{
		func(rank int) bool { return wire.KindOf(errs[rank]) == wire.Unreachable },
		func(rank int) bool { return wire.KindOf(errs[rank]) == wire.Timeout },
		func(rank int) bool {
			return slices.ContainsFunc(errs, func(err error) bool { return blames(err, rank) })
		},
		func(rank int) bool { return wire.KindOf(errs[rank]) != rpc.Canceled },
		func(int) bool { return true },
	} {
		for rank, err := range errs {
			if err != nil && kind(rank) {
				return err
			}
		}
	}
	return nil
}

// blames reports whether a worker's error is a lostError about a rank.
func blames(err error, rank int) bool {
	return err != nil && strings.Contains(err.Error(), " lost "+rankName(rank)+":")
}

// World is a group of the first workers of a conductor, as ranks.
type World struct {
	c    *Conductor
	size int
}

// Open connects the first size workers.
func (c *Conductor) Open(ctx context.Context, size int, secure, unix bool, local rpc.Transport) (*World, error) {
	var secret []byte
	if secure {
		secret = make([]byte, 32)
		_, _ = rand.Read(secret) // never fails
	}
	fence := make([]byte, len(allreduce.Fence{}))
	_, _ = rand.Read(fence) // never fails
	ranks := make([]addresses, size)
	err := c.all(ctx, size, func(ctx context.Context, i int) error {
		a, err := ask[addresses](ctx, c, i, request{Open: &openRequest{World: size, Rank: i, Fence: fence, Unix: unix, Secret: secret, Local: local}})
		if err == nil {
			ranks[i] = *a
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	w := &World{c, size}
	return w, c.all(ctx, size, func(ctx context.Context, i int) error {
		_, err := ask[struct{}](ctx, c, i, request{Join: &joinRequest{Ranks: ranks}})
		return err
	})
}

// measure runs the same measurement on all ranks and returns the result of each.
func (w *World) measure(ctx context.Context, m measureRequest) ([]measured, error) {
	all := make([]measured, w.size)
	err := w.c.all(ctx, w.size, func(ctx context.Context, i int) error {
		r, err := ask[measured](ctx, w.c, i, request{Measure: &m})
		if err == nil {
			all[i] = *r
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s, %d bytes: %w", m.Kind, 4*m.Elements, err)
	}
	for rank, r := range all {
		if r.Digest != all[0].Digest {
			return nil, fmt.Errorf("%s, %d bytes: %s and %s have different results", m.Kind, 4*m.Elements, w.c.Workers[0].Name, w.c.Workers[rank].Name)
		}
	}
	return all, nil
}

// Close makes the workers leave the world.
func (w *World) Close(ctx context.Context) error {
	return w.c.all(ctx, w.size, func(ctx context.Context, i int) error {
		_, err := ask[struct{}](ctx, w.c, i, request{Close: &struct{}{}})
		return err
	})
}
