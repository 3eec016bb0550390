package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/logbook"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/observe/samples"
	"github.com/dlnode/dlnode/internal/observe/web"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/observe"
)

// viewCommand is dlnode view.
type viewCommand struct {
	*Main
	http   access.Page
	access access.Credentials

	program programFlags
}

func newViewCommand(m *Main) *cobra.Command {
	cmd := &viewCommand{Main: m}
	c := &cobra.Command{
		Use:   "view RUN...",
		Short: "Show runs or a search in a browser",
		Long: "Serve a dashboard with the curves, nodes and results of one run, or of several overlaid, until\n" +
			"Ctrl-C. Runs in progress are updated live. For a search (dlnode tune), it shows the trials.\n" +
			"For the dir= of a Python script, it shows each fit or cluster as one run.\n\n" +
			runHelp,
		RunE: untilCtrlC(func(ctx context.Context, dirs []string) error {
			return cmd.program.serve(ctx, m, func(ctx context.Context, _ *Main) error { return cmd.run(ctx, dirs) })
		}),
	}
	m.addAccessFlags(c, &cmd.access)
	c.Flags().StringVar(&cmd.http.Addr, "http", "", "`host:port` of the page (default a free port on loopback)")
	c.Flags().StringVar(&cmd.http.Advertise, "advertise-http", "", advertiseHTTPUsage)
	c.Flags().BoolVar(&cmd.access.Insecure, "insecure", false, "serve the page without a token and without TLS, unless a secret is given")
	cmd.program.addLifeline(c.Flags())
	return c
}

func (cmd *viewCommand) run(ctx context.Context, dirs []string) error {
	log := slog.New(slog.NewTextHandler(cmd.stderr, nil))
	source, err := openViews(dirs, log)
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		cmd.noteOtherRuns(dir)
	}
	cmd.http.Addr = cmp.Or(cmd.http.Addr, loopbackPage())
	s, err := cmd.access.ServePage(cmd.http, web.Config{Source: source, Log: log})
	if err != nil {
		return err
	}
	link, err := cmd.access.Link(s.URL(cmp.Or(cmd.http.Advertise, reachable(s.Addr()))))
	if err != nil {
		return errors.Join(err, s.Close())
	}
	cmd.stdout.printf("%s\n", link)
	<-ctx.Done()
	return s.Close()
}

// reachable replaces a wildcard host with the address that other machines probably use.
func reachable(addr string) string {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || !at.Addr().IsUnspecified() {
		return addr
	}
	ip, err := cluster.Config{Name: "view", Incarnation: 1, Bind: netip.AddrPortFrom(cluster.AnyIP(), 0).String(), Insecure: true}.AdvertiseIP()
	if err != nil {
		return addr
	}
	return netip.AddrPortFrom(ip, at.Port()).String()
}

// openViews opens runs, and at most one search.
func openViews(dirs []string, log *slog.Logger) (*web.Files, error) {
	source := &web.Files{Log: log}
	names := map[string]int{}
	for _, dir := range dirs {
		names[dirName(dir)]++
	}
	for _, dir := range dirs {
		search, err := tuner.OpenView(tuner.Dir(dir))
		switch {
		case err == nil && source.Search != nil:
			return nil, usage("view: cannot show %s: only one search can be shown at a time", dir)
		case err == nil:
			source.Search = search.Read
			continue
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
		name := dirName(dir)
		if names[name] > 1 {
			name = dir
		}
		runs := logbook.RunsIn(rundir.Dir(dir))
		for _, run := range runs {
			r, err := openRunView(string(run), log)
			if err != nil {
				return nil, err
			}
			switch {
			case len(runs) > 1:
				r.About.Name = filepath.Join(name, filepath.Base(string(run)))
			case len(dirs) > 1 || string(run) != dir: // otherwise a client may know a better name
				r.About.Name = name
			}
			source.Runs = append(source.Runs, r)
		}
	}
	return source, nil
}

// dirName returns the last element of a directory's absolute path.
func dirName(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return filepath.Base(dir)
}

// openRunView opens a run directory, or the fit or cluster whose logbook it has.
func openRunView(dir string, log *slog.Logger) (*web.File, error) {
	if book, err := logbook.Open(rundir.Dir(dir)); err == nil {
		return &web.File{ID: filepath.Clean(dir), Shown: book.Read}, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, exit(codeData, fmt.Errorf("view: %w", err))
	}
	h, err := openHistory(dir)
	if err != nil {
		return nil, fmt.Errorf("view: %w", err)
	}
	about, err := runner.ReadAbout(rundir.Dir(dir))
	if err != nil {
		log.Warn("cannot show the settings and layers of the run", "error", err)
	}
	results := samples.NewFiles(dir)
	return &web.File{ID: filepath.Clean(dir), Dir: dir, About: about, History: h, Add: func(r *observe.Run) error {
		found, err := results.Read()
		found.AddTo(r)
		return err
	}}, nil
}
