package cluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/net/mutualtls"
)

// RankFlag is the first argument with which this program runs RunRank.
const RankFlag = "-rank"

// rank is dlnode's side of AllReduce on one machine.
type rank struct {
	rankSpec
	tls   *tls.Config // nil without a secret
	group *rpc.Group
	seq   uint64     // of the last all-reduce
	done  chan error // receives the verdict on each all-reduce, and the end of the group

	drill *step.Drill // for the size of the last turn; nil at first
	judge bool        // the running all-reduce is the drill's, not a barrier
}

// RunRank takes turns until it is killed. spec is a rankSpec.
func RunRank(ctx context.Context, spec string) error {
	r := &rank{done: make(chan error, 2)}
	if err := json.Unmarshal([]byte(spec), &r.rankSpec); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", r.Addresses[r.Rank])
	if err != nil {
		return err
	}
	if r.Secret != "" {
		if r.tls, err = mutualtls.Config([]byte(r.Secret)); err != nil {
			return err
		}
	}
	server := rpc.Serve(rpc.ServerConfig{Listener: listener, Local: rpc.TCP, GroupWait: time.Minute, TLS: r.tls})
	defer server.Close()
	if err := r.meet(ctx); err != nil {
		return err
	}
	r.group = rpc.StartGroup(server, r.groupConfig())
	for n := 1; ; n++ {
		var t turn
		if err := r.await(ctx, turnFile(n), &t); err != nil {
			return err
		}
		result, err := r.take(ctx, t)
		if err == nil && r.Rank == 0 {
			err = publish(filepath.Join(r.Dir, resultFile(n)), result)
		}
		if err != nil {
			return err
		}
	}
}

func (r *rank) groupConfig() rpc.GroupConfig {
	return rpc.GroupConfig{
		Group: allreduce.GroupConfig{Config: allreduce.Config{Rank: r.Rank, World: len(r.Addresses)}, Names: r.Addresses},
		Addrs: r.Addresses, SetupTimeout: time.Minute, TLS: r.tls,
		Done: func(_ uint64, headers [][]byte, total uint64, _ []float32) {
			var err error
			if r.judge {
				err = r.drill.Judge(headers, total)
			}
			r.done <- err
		},
		Down: func(note allreduce.ClosingNote) { r.done <- fmt.Errorf("%s ended the group: %s", note.By, note.Reason) },
	}
}

// meet returns when all ranks listen. A group ends at once if a connection is refused.
func (r *rank) meet(ctx context.Context) error {
	name := func(rank int) string { return fmt.Sprint("listening-", rank) }
	err := publish(filepath.Join(r.Dir, name(r.Rank)), true)
	for i := 0; i < len(r.Addresses) && err == nil; i++ {
		err = r.await(ctx, name(i), new(bool))
	}
	return err
}

// await reads a published value as soon as its file exists.
func (r *rank) await(ctx context.Context, name string, value any) error {
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		text, err := os.ReadFile(filepath.Join(r.Dir, name))
		if err == nil {
			return json.Unmarshal(text, value)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return context.Cause(ctx)
}

// take measures a turn, from one barrier to the next.
func (r *rank) take(ctx context.Context, t turn) (turnResult, error) {
	if err := r.prepare(t.Elements); err != nil {
		return turnResult{}, err
	}
	err := r.reduce(ctx, false)
	began, sent := time.Now(), r.group.Progress().BytesOut
	for i := 0; i < t.Ops && err == nil; i++ {
		err = r.reduce(ctx, true)
	}
	if err == nil {
		err = r.reduce(ctx, false)
	}
	return turnResult{time.Since(began).Seconds(), float64(r.group.Progress().BytesOut - sent)}, err
}

// prepare makes a drill whose gradients are those of the files, cut or repeated.
func (r *rank) prepare(elements int) error {
	var grads [][]float32
	for _, file := range r.Gradients {
		one, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		grad := pages.Float32s(elements)
		for rest := tensors.Bytes(grad); len(rest) > 0; {
			rest = rest[copy(rest, one):]
		}
		grads = append(grads, grad)
	}
	if r.drill != nil {
		r.drill.Close()
	}
	r.drill = step.NewDrillOf(grads, len(r.Addresses), 1)
	r.drill.Round() // this and the next line touch the memory
	clear(r.drill.Mean())
	return nil
}

// reduce performs the all-reduce of the gradients, or else a barrier.
func (r *rank) reduce(ctx context.Context, gradients bool) error {
	r.seq++
	op := allreduce.Op{Seq: r.seq}
	if r.judge = gradients; gradients {
		op = r.drill.Op(r.seq)
	}
	r.group.Start(op)
	if op.Open {
		r.drill.Give(r.group.Ready, r.group.Head)
	}
	select {
	case err := <-r.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
