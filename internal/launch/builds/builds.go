// Package builds finds the program that a host runs: a build of this dlnode for the host's platform. It takes the
// first of these:
//
//	a file that the user has named      a program, or an archive or a wheel of a release
//	the running program
//	a file of the same release          beside the running program, or in dist of the checkout that contains it
//	an earlier result of Compile        in the user's cache
//
// If there is none, the client asks whether the host has the release, and otherwise calls [Finder.Compile].
package builds

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// A Platform is GOOS/GOARCH.
type Platform string

// PlatformOf returns the platform for the output of "uname -sm".
func PlatformOf(uname string) Platform {
	names := strings.NewReplacer(" x86_64", "/amd64", " aarch64", "/arm64", " ", "/")
	return Platform(names.Replace(strings.ToLower(uname)))
}

// wheelTags has the platforms that hosts can have, each with a pattern for the tags in the name of its wheel.
var wheelTags = map[Platform]string{
	"linux/amd64":  "*linux*_x86_64",
	"linux/arm64":  "*linux*_aarch64",
	"darwin/amd64": "macosx_*_x86_64",
	"darwin/arm64": "macosx_*_arm64",
}

// inName returns the platform as the name of a file has it.
func (p Platform) inName() string { return strings.ReplaceAll(string(p), "/", "_") }

// A Finder finds the builds of one command. Its methods are safe for concurrent use.
type Finder struct {
	Log *slog.Logger // may be replaced while no method runs

	release string
	running func() (*Build, error)
	cache   func() (string, error) // the user's cache directory
	workDir string

	mu    sync.Mutex
	named map[string]bool // the paths that Add has read
	found map[Platform]*Build

	compiling sync.Mutex
	failures  map[Platform]error // of the compiler, which is not tried again; guarded by compiling
}

// NewFinder returns a finder for the running program, which has the given release.
func NewFinder(release string, log *slog.Logger) *Finder {
	return &Finder{
		release:  release,
		Log:      log,
		running:  sync.OnceValues(readRunning),
		cache:    os.UserCacheDir,
		workDir:  ".",
		named:    map[string]bool{},
		found:    map[Platform]*Build{},
		failures: map[Platform]error{},
	}
}

// ReadRunning reads the running program now, instead of on first use. Only on Linux can it still be read after an
// upgrade has replaced its file.
func (f *Finder) ReadRunning() error {
	_, err := f.running()
	return err
}

// Add reads files that the user has named. Of several for one platform, the last one of the first call counts.
func (f *Finder) Add(paths ...string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, path := range slices.Backward(paths) {
		if f.named[path] {
			continue
		}
		b, err := read(path)
		if err != nil {
			return err
		}
		f.named[path] = true
		f.use(b)
	}
	return nil
}

// Use is Add for a build that is in memory.
func (f *Finder) Use(b *Build) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.use(b)
}

func (f *Finder) use(b *Build) { f.found[b.Platform] = cmp.Or(f.found[b.Platform], b) }

// Find returns a build that exists on this computer, or nil. It looks again if an earlier call has found none.
func (f *Finder) Find(p Platform) (*Build, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if b := f.found[p]; b != nil {
		return b, nil
	}
	own, err := f.running()
	if err != nil {
		return nil, err
	}
	if own.Platform == p {
		return own, nil
	}
	if wheelTags[p] == "" { // the host has chosen this text, so it must not become a path
		return nil, nil
	}
	for _, path := range append(f.released(own, p), f.compiledPath(own, p)) {
		b, err := read(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		} else if b.Platform != p {
			return nil, fmt.Errorf("%s is a build for %s, not for %s", path, b.Platform, p)
		}
		f.Log.Info(fmt.Sprintf("hosts with %s get the program in %s", p, path))
		f.found[p] = b
		return b, nil
	}
	return nil, nil
}

// released returns the files of this release for a platform that are near the running program, as make dist names them.
func (f *Finder) released(own *Build, p Platform) (paths []string) {
	dirs := []string{filepath.Dir(own.path)}
	if strings.HasPrefix(filepath.Base(dirs[0]), "dlnode_") { // an extracted archive
		dirs = append(dirs, filepath.Dir(dirs[0]))
	}
	if checkout := checkoutAbove(dirs[0]); checkout != "" {
		dirs = append(dirs, filepath.Join(checkout, "dist"))
	}
	archive := "dlnode_" + f.release + "_" + p.inName()
	wheel := "dlnode-" + strings.ReplaceAll(f.release, "-", "") + "-py3-none-" + wheelTags[p] + ".whl"
	for _, dir := range dirs {
		wheels, _ := fs.Glob(os.DirFS(dir), wheel) // a release that is no valid pattern has no wheels
		for _, name := range append([]string{filepath.Join(archive, programName), archive + ".tar.gz"}, wheels...) {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool {
		if commitOf(f.release) != "" {
			return false
		}
		// All edits of a commit have the same release, so an older file may lack some.
		info, err := os.Stat(path)
		return err != nil || info.ModTime().Before(own.modified)
	})
}
