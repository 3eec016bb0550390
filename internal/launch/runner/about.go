package runner

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/observe/web"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// describeRun returns an observer that passes on what a page shows of the job, as soon as the node has its data. It writes that to
// about.json when the node is ready, since no other process uses its directory then.
func describeRun(ctx context.Context, j *job.Job, dir string, log *slog.Logger, show func(observe.Run)) train.Observer {
	var known atomic.Pointer[observe.Run]
	return train.Observer{
		Task: func(t *train.Task) {
			settings, err := web.Settings(t.Job.Canonical())
			if err != nil {
				log.Warn("the live page will not show the settings", "error", err)
			}
			about := observe.Run{Job: j.Name, Layers: web.Layers(t.Model), Settings: settings, Given: j.Given()}
			about.Tokens = t.Train.Info().Preprocess != nil && t.Train.Info().Preprocess.Windows != nil
			if about.Legend, err = legend.OfNode(rundir.Dir(dir)); about.Legend == nil && err == nil {
				about.Legend, err = legendOf(ctx, t)
			}
			if err != nil {
				log.Warn("the live page will not rank this run", "error", err)
			}
			known.Store(&about)
			show(about)
		},
		Line: func(l train.Line) {
			if about := known.Load(); about != nil && l.Ready != nil {
				if err := files.WriteJSON(rundir.Dir(dir).About(), about); err != nil {
					log.Warn("'dlnode view' will not show the settings and layers of this run", "error", err)
				}
			}
		},
	}
}

// ReadAbout reads the description of a run that its nodes have stored for the live page. dir belongs to a launch or to
// a single node. Runs of earlier releases have no description.
func ReadAbout(dir rundir.Dir) (observe.Run, error) {
	about, err := readNodesAbout(dir)
	given, legendErr := legend.Read(dir.Legend()) // nodes on other machines do not know it
	about.Legend = cmp.Or(given, about.Legend)
	return about, errors.Join(err, legendErr)
}

func readNodesAbout(dir rundir.Dir) (observe.Run, error) {
	dirs, err := dir.WithNodes()
	for _, d := range append(dirs[1:], dirs[0]) {
		about, readErr := files.ReadOptionalJSON[*observe.Run](d.About())
		if about != nil {
			return *about, nil
		}
		err = errors.Join(err, readErr)
	}
	return observe.Run{}, err
}
