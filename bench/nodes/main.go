//go:build linux

// Nodes measures what a step costs each node as a cluster grows. It starts real nodes, one in each network namespace, on a model so
// small that only the overhead of the cluster remains. Then it kills a quarter of them at once, and compares the final model with
// that of a single node. It needs root.
//
//	sudo go run ./nodes -dlnode ../bin/dlnode -n 16,32,64,128
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// jobText has 128 units of work, so that every node trains. The arguments are the number of epochs of 50 steps, and the sync section.
const jobText = `name: nodes
data: {synthetic: {samples: 6400, features: 16, classes: 4}}
model:
  - dense: {units: 32, activation: relu}
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.001}}
batch: {global: 128, microbatch: 1}
epochs: %d
%s
`

// schemes are the jobs to measure. A round of local steps is one update.
var schemes = []struct {
	name, sync string
	epochs     int
}{
	{"exact", "", 3},
	{"local", "sync: {virtual_workers: 128, local_steps: 4}", 12},
}

func main() {
	program := flag.String("dlnode", "dlnode", "the `program` to measure")
	sizes := flag.String("n", "16,32,64,128", "numbers of `nodes`")
	only := flag.String("scheme", "", "exact or local (default both)")
	keep := flag.String("keep", "", "`directory` in which to keep the logs and journals")
	flag.Parse()
	log.SetFlags(0)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := table(ctx, *program, *sizes, *only, *keep); err != nil {
		log.Fatal(err)
	}
}

func table(ctx context.Context, program, sizes, only, dir string) (err error) {
	if dir == "" {
		if dir, err = os.MkdirTemp("", "nodes"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	} else if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	fmt.Println("| steps | nodes | time to form | update | CPU time | messages | bytes | pause, a quarter killed | healthy nodes lost | SHA-256 |")
	fmt.Println("|---|--:|--:|--:|--:|--:|--:|--:|--:|---|")
	for _, s := range schemes {
		if only != "" && only != s.name {
			continue
		}
		job := filepath.Join(dir, s.name+".yaml")
		if err := os.WriteFile(job, fmt.Appendf(nil, jobText, s.epochs, s.sync), 0o644); err != nil {
			return err
		}
		want := ""
		for size := range strings.SplitSeq("1,"+sizes, ",") {
			n, err := strconv.Atoi(size)
			if err != nil || n < 1 || n > 128 {
				return fmt.Errorf("-n: %q is not a number from 1 to 128", size)
			}
			r, err := measure(ctx, program, job, filepath.Join(dir, s.name+"-"+size), n)
			switch {
			case err != nil:
				return fmt.Errorf("%s steps on %d nodes: %w", s.name, n, err)
			case want == "":
				want = r.hash
				continue
			case r.hash != want:
				return fmt.Errorf("%s steps on %d nodes: the model is %s, but that of one node is %s", s.name, n, r.hash, want)
			}
			fmt.Printf("| %s | %d | %.1f s | %.1f ms | %.2f ms | %.1f | %.1f kB | %.2f s | %d | %.8s |\n", s.name, n,
				r.form.Seconds(), millis(r.update), millis(r.cpu), r.messages, r.bytes/1e3, r.pause.Seconds(), r.lost, r.hash)
		}
	}
	return nil
}

func millis(d time.Duration) float64 { return 1e3 * d.Seconds() }
