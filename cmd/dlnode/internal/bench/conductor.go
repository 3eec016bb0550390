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
	Name string `json:"name"`
	Addr string `json:"addr"`
	about

	link farAddr
}

// about is what a worker reports about itself.
type about struct {
	Program string `json:"program"`
	Threads int    `json:"threads"`
	CPUs    int    `json:"cpus"`
	Kernels string `json:"kernels"`
}

// Conductor sends requests to workers.
type Conductor struct {
	Workers   []Worker
	client    *rpc.Client
	protected bool // the workers use TLS for everything
}

// longestAnswer bounds a request, and the silence after which a worker counts as dead.
const longestAnswer = 10 * time.Minute

// Conduct connects to workers, which must all run the same program, and calls do. protection is that of the workers. They release
// their resources when the next conductor connects.
func Conduct(ctx context.Context, workers []Worker, protection *tls.Config, do func(context.Context, *Conductor) error) error {
	c := &Conductor{Workers: workers, client: rpc.NewClient(rpc.ClientConfig{CallTimeout: longestAnswer, TLS: protection}), protected: protection != nil}
	defer c.client.Close()
	replies, err := askAll[helloReply](ctx, c, len(workers), same(request{Hello: &struct{}{}}))
	if err != nil {
		return err
	}
	for i, h := range replies {
		w := &c.Workers[i]
		w.about, w.link = h.about, h.Link
		if w.Program != workers[0].Program {
			return fmt.Errorf("%s runs %s, but %s runs %s: all workers must run the same program", workers[0].Name, workers[0].Program, w.Name, w.Program)
		}
	}
	return do(ctx, c)
}

// ask sends a request to a worker and returns the answer.
func ask[T any](ctx context.Context, c *Conductor, worker int, r request) (reply T, err error) {
	payload, err := json.Marshal(r)
	if err != nil {
		return reply, err
	}
	w := c.Workers[worker]
	receipt, err := c.client.Deliver(ctx, w.Addr, wire.Envelope{From: "bench", Payload: payload})
	if err == nil {
		err = json.Unmarshal(receipt, &reply)
	}
	if err != nil {
		return reply, &workerError{w.Name, err}
	}
	return reply, nil
}

// workerError is an error of a worker, with its name.
type workerError struct {
	worker string
	err    error
}

func (e *workerError) Error() string {
	if r, ok := errors.AsType[*wire.Error](e.err); ok && r.Kind == wire.Rejected {
		return e.worker + ": " + r.Message
	}
	return e.worker + ": " + e.err.Error()
}

func (e *workerError) Unwrap() error { return e.err }

// askAll sends a request to each of the first n workers in parallel, and returns their answers. If one fails, the others are cancelled a
// second later. Of several errors it returns the cause.
func askAll[T any](ctx context.Context, c *Conductor, n int, requestFor func(rank int) request) ([]T, error) {
	caller := ctx
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	replies, errs := make([]T, n), make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if replies[i], errs[i] = ask[T](ctx, c, i, requestFor(i)); errs[i] != nil {
				time.AfterFunc(time.Second, cancel)
			}
		})
	}
	wg.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return wire.KindOf(err) == wire.Canceled }); i >= 0 && caller.Err() != nil {
		return replies, errs[i] // other workers may have noticed the interruption first, as the end of their group
	}
	return replies, cause(errs)
}

// same returns a function that gives all ranks the same request.
func same(r request) func(int) request { return func(int) request { return r } }

// cause returns the error that explains the others; errs is by rank. A worker that dies may still report an error itself,
// while its neighbors report that they have lost it.
func cause(errs []error) (first error) {
	for _, kind := range []func(rank int) bool{
		func(rank int) bool { return wire.KindOf(errs[rank]) == wire.Unreachable },
		func(rank int) bool { return wire.KindOf(errs[rank]) == wire.Timeout },
		func(rank int) bool {
			return slices.ContainsFunc(errs, func(err error) bool { return blames(err, rank) })
		},
		func(rank int) bool { return wire.KindOf(errs[rank]) != wire.Canceled },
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

// blames reports whether a worker's error says that it has lost a rank; see noteError.
func blames(err error, rank int) bool {
	return err != nil && strings.Contains(err.Error(), " lost "+rankName(rank)+":")
}

// open connects the first workers as the ranks of a world.
func (c *Conductor) open(ctx context.Context, s *Sweep, world int) error {
	var secret []byte
	if s.TLS {
		secret = randomBytes(32)
	}
	fence := randomBytes(len(allreduce.Fence{}))
	ranks, err := askAll[addresses](ctx, c, world, func(rank int) request {
		return request{Open: &openRequest{World: world, Rank: rank, Fence: fence, Unix: slices.Contains(s.Kinds, Unix), Secret: secret, Local: s.Local}}
	})
	if err == nil {
		_, err = askAll[struct{}](ctx, c, world, same(request{Join: &joinRequest{Ranks: ranks}}))
	}
	return err
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// measure runs the same measurement on all ranks and returns the result of each.
func (c *Conductor) measure(ctx context.Context, world int, m measureRequest) ([]measured, error) {
	all, err := askAll[measured](ctx, c, world, same(request{Measure: &m}))
	if err != nil {
		return nil, fmt.Errorf("%s, %d bytes: %w", m.Kind, 4*m.Elements, err)
	}
	for rank, r := range all {
		if r.Digest != all[0].Digest {
			return nil, fmt.Errorf("%s, %d bytes: %s and %s have different results", m.Kind, 4*m.Elements, c.Workers[0].Name, c.Workers[rank].Name)
		}
	}
	return all, nil
}
