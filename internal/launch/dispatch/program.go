package dispatch

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/launch/builds"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// addPrograms reads the files of --program.
func (h *hosts) addPrograms(paths []string) error {
	for _, path := range paths {
		if !files.Exists(path) {
			return run.Invalid("--program: %s does not exist", path)
		}
	}
	if err := h.finder.Add(paths...); err != nil {
		return run.Invalid("--program: %w", err)
	}
	return nil
}

// recallPrograms adds the files that an earlier command was given, if they still exist. They are read on first use.
func (h *hosts) recallPrograms(paths []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	gone := func(path string) bool { return !files.Exists(path) }
	h.recalled = append(h.recalled, slices.DeleteFunc(slices.Clone(paths), gone)...)
}

// program returns the build to send to the host at which p runs the script, or nil if that host has this release.
func (h *hosts) program(ctx context.Context, p *process, platform builds.Platform) (*builds.Build, error) {
	h.mu.Lock()
	err := h.finder.Add(h.recalled...)
	h.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if b, err := h.finder.Find(platform); b != nil || err != nil {
		return b, err
	}
	_, _ = fmt.Fprintln(p.in, "find", h.version) // expect reports a process that has ended
	if answer, err := p.expect(host.Greeting, greetingLimit); answer == "found" || err != nil {
		return nil, err
	}
	return h.finder.Compile(ctx, platform)
}
