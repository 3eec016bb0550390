package harness

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// Program is the path of the program dlnode.
type Program string

// Flag defines the flag -dlnode.
func (p *Program) Flag(flags *flag.FlagSet) {
	flags.StringVar((*string)(p), "dlnode", "", "the `program` to measure (default: build this checkout)")
}

// Build builds the program, unless it has a path already. flags are further ones of go build. The program is kept under its name in the
// user's cache, so that it is linked only after a change.
func (p *Program) Build(ctx context.Context, name string, flags ...string) error {
	if *p != "" {
		return nil
	}
	root, err := Sources(ctx)
	if err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	*p = Program(filepath.Join(cache, "dlnode-bench", root, name))
	cmd := exec.CommandContext(ctx, "go", slices.Concat([]string{"build", "-buildvcs=false", "-o", string(*p)}, flags, []string{"./cmd/dlnode"})...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = root, os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("building dlnode: %w", err)
	}
	return nil
}

// Command returns a command of the program.
func (p Program) Command(args ...string) rig.Command {
	return rig.Command{Name: "dlnode " + args[0], Argv: append([]string{string(p)}, args...)}
}

// OnLoopback starts a node on a free port of the loopback interface, and returns its gossip address when it is ready. The process is added
// to open.
func OnLoopback(ctx context.Context, n rig.Node, open *Closers) (p *rig.Process, gossip string, err error) {
	if p, err = n.Start(); err != nil {
		return nil, "", err
	}
	*open = append(*open, p)
	if err := p.Await(ctx, func(o rig.Output) bool { return o.Ready != nil }); err != nil {
		return nil, "", err
	}
	return p, p.Output().Ready.Gossip, nil
}

// Sources returns the root of dlnode's sources.
func Sources(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/dlnode/dlnode").Output()
	if err != nil {
		return "", fmt.Errorf("finding dlnode's sources (run the command in bench/): %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// Python returns the command that runs the text of a script.
func Python(interpreter, name, script string, args ...string) rig.Command {
	return rig.Command{Name: name, Argv: append([]string{interpreter, "-W", "ignore", "-c", script}, args...)}
}

// TorchEnv returns the environment in which PyTorch is fastest: malloc keeps freed memory and uses huge pages, and the libraries have so
// many threads.
func TorchEnv(threads int) []string {
	return []string{
		"GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.mmap_threshold=4294967296:glibc.malloc.trim_threshold=8589934592:glibc.malloc.top_pad=268435456",
		fmt.Sprint("OMP_NUM_THREADS=", threads), fmt.Sprint("OPENBLAS_NUM_THREADS=", threads), fmt.Sprint("MKL_NUM_THREADS=", threads),
	}
}
