package main

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/dlnode/dlnode/job"
)

//go:embed peers/*.py
var peerFiles embed.FS

// torchEnvironment keeps malloc's memory in huge pages, as ../training does for PyTorch.
var torchEnvironment = []string{
	"GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.mmap_threshold=4294967296:glibc.malloc.trim_threshold=8589934592",
	"OMP_NUM_THREADS=1", "GLOO_SOCKET_IFNAME=eth0",
}

// torch measures a step of PyTorch's methods with peers/speed.py, for the example that has the job's name, with the job's global
// batch. The limits are applied when all processes have warmed up. args are further arguments of the script.
func (b *bench) torch(ctx context.Context, m model, j *job.Job, python string, args []string) error {
	return withRig(ctx, m, b.dir, func(r *rig) error {
		if err := os.CopyFS(r.dir, peerFiles); err != nil {
			return err
		}
		for i := range m.machines {
			argv := append([]string{
				python, filepath.Join(r.dir, "peers", "speed.py"), j.Name, r.dir, fmt.Sprint("--batch=", j.Batch.Global), fmt.Sprint("--node=", i),
				fmt.Sprint("--nodes=", m.machines), "--address=" + address(i), "--first-address=" + address(0), fmt.Sprint("--stretch=", m.stretch()),
			}, args...)
			if err := r.start(i, torchEnvironment, argv...); err != nil {
				return err
			}
		}
		if _, err := r.awaitFile("ready"); err != nil {
			return err
		}
		if err := errors.Join(r.limit(), os.WriteFile(filepath.Join(r.dir, "limited"), nil, 0o644)); err != nil {
			return err
		}
		text, err := r.awaitFile("result.json")
		if err != nil {
			return err
		}
		var result struct {
			Version string
			Methods []struct {
				Name    string
				Steps   int
				Seconds float64
			}
		}
		if err := json.Unmarshal(text, &result); err != nil {
			return fmt.Errorf("reading the result of speed.py: %w", err)
		}
		fmt.Printf("%v\n%s: global batch %d, %s\n", m, j.Name, j.Batch.Global, result.Version)
		printHead("method", "step, measured", "steps")
		for _, method := range result.Methods {
			printRow(method.Name, short(time.Duration(method.Seconds/m.stretch()/float64(method.Steps)*1e9)), fmt.Sprint(method.Steps))
		}
		return nil
	})
}

// awaitFile returns the content of a file in the rig's directory as soon as it exists.
func (r *rig) awaitFile(name string) (text []byte, err error) {
	err = r.await(func() (bool, error) {
		var err error
		if text, err = os.ReadFile(filepath.Join(r.dir, name)); errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return true, err
	})
	return text, err
}
