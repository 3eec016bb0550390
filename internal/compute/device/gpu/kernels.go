package gpu

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/ptx"
	"github.com/dlnode/dlnode/internal/sys/card"
)

// kernels has the loaded kernels of a card, which its plans share. Each is a module of its own, so the driver's cache
// serves it to any later graph that has it. It is safe for concurrent use.
type kernels struct {
	card   card.Device
	mutex  sync.Mutex
	byHash map[[sha256.Size]byte]*loadedKernel
}

type loadedKernel struct {
	hash  [sha256.Size]byte
	users int

	loading  sync.Once
	handle   card.Kernel
	err      error
	isLoaded bool
}

// load returns a kernel for each text. It calls loaded with the number of those that are ready.
func (k *kernels) load(ctx context.Context, texts []string, loaded func(int)) ([]*loadedKernel, error) {
	all, order := make([]*loadedKernel, len(texts)), firstAxes(len(texts))
	for i, text := range texts {
		all[i] = k.use(sha256.Sum256([]byte(text)))
	}
	slices.SortFunc(order, func(a, b int) int { return len(texts[b]) - len(texts[a]) }) // the slowest begin first

	var done atomic.Int64
	compilers, ctx := errgroup.WithContext(ctx)
	compilers.SetLimit(runtime.GOMAXPROCS(0))
	for _, i := range order {
		compilers.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			own := all[i]
			own.loading.Do(func() {
				own.handle, own.err = k.card.Load(ptx.Module(texts[i]))
				own.isLoaded = own.err == nil
			})
			if own.err != nil {
				return &device.Failure{Device: k.card.Info().String(), Err: own.err}
			}
			loaded(int(done.Add(1)))
			return nil
		})
	}
	if err := compilers.Wait(); err != nil {
		return nil, cmp.Or(err, k.release(all))
	}
	return all, nil
}

func (k *kernels) use(hash [sha256.Size]byte) *loadedKernel {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	if k.byHash == nil {
		k.byHash = map[[sha256.Size]byte]*loadedKernel{}
	}
	if k.byHash[hash] == nil {
		k.byHash[hash] = &loadedKernel{hash: hash}
	}
	k.byHash[hash].users++
	return k.byHash[hash]
}

// release unloads those results of load that have no other user.
func (k *kernels) release(all []*loadedKernel) (err error) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	for _, own := range all {
		if own.users--; own.users > 0 {
			continue
		}
		delete(k.byHash, own.hash)
		if own.isLoaded {
			err = errors.Join(err, k.card.Unload(own.handle))
		}
	}
	return err
}

// A fixed kernel is a graph of one launch, with the buffers that belong to it.
type fixed struct {
	device  *Device
	kernel  []*loadedKernel
	graph   []card.Graph // empty if there is nothing to launch
	buffers []device.Buffer
}

// record lets the graph launch a kernel on all buffers.
func (s *fixed) record(k *ptx.Kernel, blocks int) (err error) {
	if blocks == 0 {
		return nil
	}
	d := s.device
	if s.kernel, err = d.kernels.load(context.Background(), []string{k.Text()}, func(int) {}); err != nil {
		return err
	}
	launch := card.Launch{Kernel: s.kernel[0].handle, Blocks: blocks, Threads: k.Threads()}
	launch.SharedBytes = k.SharedBytes()
	for _, b := range s.buffers {
		launch.Args = append(launch.Args, card.Address(b.Address))
	}
	graph, err := d.card.Record([]card.Launch{launch})
	if err != nil {
		return d.refusal(err)
	}
	s.graph = []card.Graph{graph}
	return nil
}

// add adds a buffer with some data.
func (s *fixed) add(data []byte) error {
	b, err := s.device.upload(data)
	s.buffers = append(s.buffers, b)
	return err
}

func (s *fixed) launch() {
	for _, graph := range s.graph {
		s.device.launch(graph, 0)
	}
}

func (s *fixed) Close() {
	d := s.device
	d.forget(s.graph)
	d.afterQueue(func() error { return d.kernels.release(s.kernel) })
	for _, b := range s.buffers {
		d.Free(b)
	}
}
