package builds

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// MissingError reports that there is no program for a platform, and how to get one.
type MissingError struct {
	Platform Platform
	Remedy   string
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("there is no dlnode for %s, %s", e.Platform, e.Remedy)
}

// Compile builds the program for a platform, if Go and the source of the running program are at hand. Otherwise it
// returns a *MissingError.
func (f *Finder) Compile(ctx context.Context, p Platform) (*Build, error) {
	f.compiling.Lock()
	defer f.compiling.Unlock()
	if b, err := f.Find(p); b != nil || err != nil { // it may have been compiled for another host
		return b, err
	}
	if wheelTags[p] == "" {
		return nil, &MissingError{p, "since hosts need Linux or macOS on amd64 or arm64"}
	}
	if err := f.failures[p]; err != nil {
		return nil, err
	}
	own, err := f.running()
	if err != nil {
		return nil, err
	}
	out := f.compiledPath(own, p)
	checkout, err := f.source(ctx, own)
	if errors.Is(err, errEdited) {
		return nil, &MissingError{p, advice.To(
			"and the source has changed since this program was built. Run in "+checkout+", and start again",
			advice.Program("make", "build"))}
	} else if err != nil {
		return nil, &MissingError{p, advice.To(
			fmt.Sprintf("and %v. To make it, run in the source of dlnode %s, with Go", err, f.release),
			f.command(p, out)) +
			"\nInstead, you can install that release on the host, or give its archive or wheel to --program"}
	}
	purpose := fmt.Sprintf("building dlnode for %s in %s, which takes some minutes the first time", p, checkout)
	f.Log.Info(advice.To(purpose, f.command(p, out)))
	if err := f.compile(ctx, own, checkout, p, out); ctx.Err() != nil {
		return nil, context.Cause(ctx)
	} else if err != nil {
		f.failures[p] = &MissingError{p, advice.To("and building it has failed. The command was", f.command(p, out)) +
			"\n" + err.Error()}
		return nil, f.failures[p]
	}
	f.prune(filepath.Dir(filepath.Dir(out)))
	return f.Find(p)
}

// compiledPath returns where the program for a platform is kept once it is compiled. The path depends on the running
// program's content, since not every release names one state of the source.
func (f *Finder) compiledPath(own *Build, p Platform) string {
	cache, err := f.cache()
	if err != nil { // the user has no home directory
		cache = filepath.Join(filepath.Dir(own.path), ".cache")
	}
	return filepath.Join(cache, "dlnode", "programs", own.Name, programName+"_"+p.inName())
}

// command returns the command that compiles the program in a checkout, with the settings of a release.
func (f *Finder) command(p Platform, out string) advice.Command {
	return advice.Program("go", "run", builderPackage, "-platform", string(p), "-o", out, "--",
		"-trimpath", "-buildvcs=false", "-tags=grpcnotrace", "-gcflags=all=-dwarf=false",
		"-ldflags=-s -w -X main.version="+f.release)
}

// compile runs the command. The program appears whole or not at all, since another process may be looking for it.
func (f *Finder) compile(ctx context.Context, own *Build, checkout string, p Platform, out string) (err error) {
	if err := os.MkdirAll(filepath.Dir(out), 0o700); err != nil {
		return err
	}
	partial, release, err := files.Temp(out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	command := f.command(p, partial)
	cmd := exec.CommandContext(ctx, command.Words()[0], command.Words()[1:]...)
	cmd.Dir = checkout
	// These replace whatever the user has set for this computer.
	anyHost := []string{"CGO_ENABLED=0", "GOAMD64=v1", "GOARM64=v8.0"}
	cmd.Env = slices.Concat(cmd.Environ(), anyHost, []string{"GOOS=", "GOARCH="}) // the builder runs here
	cmd.WaitDelay = time.Second                                                   // compilers may keep the output open
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s (%w)", strings.TrimSpace(string(text)), err)
	}
	if still, err := f.source(ctx, own); err != nil || still != checkout { // the user may have kept working
		return errEdited
	}
	return files.Rename(partial, out)
}

// prune removes the programs that were compiled for other builds long ago. A developer gets new ones with each edit.
func (f *Finder) prune(programs string) {
	const keepFor = 7 * 24 * time.Hour
	entries, err := os.ReadDir(programs)
	for _, entry := range entries {
		if info, gone := entry.Info(); gone == nil && time.Since(info.ModTime()) > keepFor {
			err = errors.Join(err, files.RemoveAll(filepath.Join(programs, entry.Name())))
		}
	}
	if err != nil {
		f.Log.Warn("cannot remove old programs from the cache", "error", err)
	}
}
