package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// checkLogging checks the flags that choose the reporter.
func (f *nodeFlags) checkLogging() error {
	if err := f.level.UnmarshalText([]byte(f.logLevel)); err != nil {
		return usage("--log-level: %q is not allowed (want debug, info, warn or error)", f.logLevel)
	}
	if f.logFormat != "text" && f.logFormat != "json" {
		return usage("--log-format: %q is not allowed (want text or json)", f.logFormat)
	}
	return nil
}

// newReporter returns the reporter that the flags choose: for a person, for a log, or with JSON lines on standard output.
func (f *nodeFlags) newReporter() runner.Reporter {
	if f.stream != nil {
		return f.stream
	}
	solo := f.node.Mode == runner.Solo
	if f.isWatched() {
		r := &personReporter{stderr: f.stderr, display: f.stderr.display(), loaded: f.meter.loading(), solo: solo || f.joins, resume: f.resumeCommand()}
		r.log = slog.New(ui.Handler{Level: f.level, Func: r.show})
		r.alone.Store(solo && f.group == nil)
		return r
	}
	log := f.newLog(f.stderr)
	f.stderr.formatNotices(func(w io.Writer, text string) { f.newLog(w).Warn(text) })
	if f.events {
		f.stdout.formatNotices(func(w io.Writer, text string) {
			f.newPrinter(w).jsonLine(train.Line{Event: &train.Event{Time: time.Now(), Kind: string(report.EventDropped), Text: text}})
		})
		return eventReporter{logReporter{log: log}, f.stdout}
	}
	return logReporter{log, plainDisplay(&logLines{log: log})}
}

// isWatched reports whether a person reads the output.
func (f *nodeFlags) isWatched() bool {
	return (f.node.Mode == runner.Solo || f.stderr.interactive()) && !f.events && !f.logFormatSet
}

func (f *nodeFlags) newLog(w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: f.level}
	if f.logFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// messages returns the printer for messages: standard error or, if standard error is a log, a printer that writes each
// line as a log record.
func (f *nodeFlags) messages() *printer {
	if f.isWatched() {
		return f.stderr
	}
	return f.newPrinter(&logLines{log: f.newLog(f.stderr)})
}

// personReporter prints plain messages, and on a terminal a progress bar, as launch does.
type personReporter struct {
	stderr  *printer
	log     *slog.Logger
	display *ui.Display
	loaded  func()      // ends the line that shows the time of loading
	alone   atomic.Bool // it omits what concerns a cluster, until there is one

	nonfinite atomic.Int64 // counts the events about results that are not finite

	solo   bool
	resume advice.Command // as in outcome
}

func (r *personReporter) Log() *slog.Logger { return r.log }
func (r *personReporter) Interactive() bool { return true }

// Pause lets ssh ask a question: see ui.Display.Pause.
func (r *personReporter) Pause() (resume func()) {
	r.loaded()
	return r.display.Pause()
}

// nonfiniteShown limits the events about results that are not finite. A run that has diverged has two in every step.
const nonfiniteShown = 6

// show prints a log record as launch prints an event: without time and level, but marked if it is a warning or an error.
func (r *personReporter) show(record slog.Record) {
	text, kind := ui.RecordText(record)
	switch {
	case kind == report.EventViewRejected, kind == report.EventView && r.alone.Load(): // normal parts of the protocol
	case kind == diag.Detail: // dlnode data show prints the details
	case kind == report.EventEarlyStop: // the outcome reports it
	case kind == report.EventNonfinite, kind == report.EventSkipped:
		if n := r.nonfinite.Add(1); n <= nonfiniteShown {
			r.display.Event(text)
		} else if n == nonfiniteShown+1 {
			r.display.Event("further results that are not finite are not shown")
		}
	default:
		r.display.Event(text)
	}
}

func (r *personReporter) Line(l train.Line) {
	r.loaded()
	if l.Progress != nil && l.Progress.World > 1 {
		r.alone.Store(false)
	}
	showLine(r.display, l, r.alone.Load())
}

func (r *personReporter) Close() error {
	r.loaded()
	return r.display.Close()
}

func (r *personReporter) Result(result runner.Result) {
	o := outcome{solo: r.solo, scored: result.HasScores(), job: result.Job, data: result.Data, model: result.Dir, dir: result.Dir, resume: r.resume}
	o.Finished, o.Result, o.Took, o.Nodes = result.Finished, result.Result, result.Took, map[string]*train.Result{result.Name: &result.Result}
	if result.Checkpoints != rundir.Dir(result.Dir).Checkpoints() {
		o.model = cmp.Or(result.Checkpoint, result.Checkpoints)
	}
	o.print(r.stderr)
}

// showLine shows the progress or the end of an epoch, without the number of nodes if the node is alone.
func showLine(d *ui.Display, l train.Line, alone bool) {
	switch {
	case l.Progress != nil:
		p := ui.ProgressOf(l.Progress)
		if alone {
			p.World = 0
		}
		d.Progress(p)
	case l.Epoch != nil:
		d.EndEpoch(*l.Epoch)
	}
}

// logReporter writes everything as log records.
type logReporter struct {
	log     *slog.Logger
	display *ui.Display // writes to log
}

func (r logReporter) Log() *slog.Logger { return r.log }
func (r logReporter) Interactive() bool { return false }
func (r logReporter) Line(l train.Line) { showLine(r.display, l, false) }
func (r logReporter) Close() error      { return r.display.Close() }

func (r logReporter) Result(result runner.Result) {
	if best := ui.BestEpoch(result.Job, result.Result); best != "" {
		r.log.Info("best epoch: " + best)
	}
	if why := ui.StoppedEarly(result.Job, result.Result); why != "" {
		r.log.Info("stopped early " + why)
	}
	if result.Speedup != nil {
		r.log.Info("speedup: " + result.Speedup.Summary())
		if advice := result.Speedup.Advice(); advice != "" {
			r.log.Info("advice: " + advice)
		}
	}
	r.log.Info(result.Reason, "step", result.Step, "model_sha256", result.ModelSHA256, "waited_for_data", percent(result.Phases.Waiting()))
}

// logLines turns each line that is not empty into a log record.
type logLines struct {
	log  *slog.Logger
	rest []byte // an incomplete line
}

func (l *logLines) Write(b []byte) (int, error) {
	text := append(l.rest, b...)
	end := bytes.LastIndexByte(text, '\n') + 1
	for line := range strings.Lines(string(text[:end])) {
		if line = strings.TrimRight(line, " \n"); line != "" {
			l.log.Info(line)
		}
	}
	l.rest = text[end:]
	return len(b), nil
}

// eventReporter is like logReporter, but prints the reports of the node as JSON lines.
type eventReporter struct {
	logReporter // without a display
	stdout      *printer
}

func (r eventReporter) Line(l train.Line) { r.stdout.jsonLine(l) }

func (r eventReporter) Close() error {
	if err := r.stdout.failure(); err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	return nil
}

// whileLeading returns a copy of m whose output is plain, and is dropped while its node is not the leader of the group.
// Events are never dropped.
func (m Main) whileLeading(g *runner.Group, events bool) *Main {
	m.meter = &progressMeter{}
	m.stderr = m.newPrinter(leaderWriter{m.stderr, g})
	m.meter.out = m.stderr
	if !events {
		m.stdout = m.newPrinter(leaderWriter{m.stdout, g})
	}
	return &m
}

type leaderWriter struct {
	to    io.Writer
	group *runner.Group
}

func (w leaderWriter) Write(b []byte) (int, error) {
	if !w.group.Leads() {
		return len(b), nil
	}
	return w.to.Write(b)
}
